name: Test

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  linux:
    runs-on: ubuntu-24.04
    strategy:
      fail-fast: false
      matrix:
        include:
          - { otp: "25", elixir: "1.14" }
          - { otp: "29", elixir: "1.19" }
    steps:
      - uses: actions/checkout@v5
      - uses: erlef/setup-beam@v1
        with:
          otp-version: ${{ matrix.otp }}
          elixir-version: ${{ matrix.elixir }}
      # Root makes network namespaces for its clusters.
      - run: sudo --preserve-env=PATH,HOME,CI env "PATH=$PATH" bin/test

  others:
    runs-on: ${{ matrix.system }}
    strategy:
      fail-fast: false
      matrix:
        system: [macos-15, windows-2025]
    steps:
      - uses: actions/checkout@v5
      - uses: erlef/setup-beam@v1
        with:
          otp-version: "29"
          elixir-version: "1.19"
      - run: cargo clippy --workspace --all-targets --locked -- -D warnings
      - run: cargo test --workspace --locked
      - run: mix deps.get
      - run: mix test test/native_gossip/options_test.exs test/native_gossip/strategy/start_test.exs test/native_gossip/strategy_test.exs test/native_gossip/status_test.exs
