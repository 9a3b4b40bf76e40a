name: Package

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  tag:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v7
      - name: Check the tag
        run: |
          version=${GITHUB_REF_NAME#v}
          if ! grep -qxF "  @version \"$version\"" mix.exs || ! grep -qxF "version = \"$version\"" Cargo.toml; then
            echo "::error::The tag $GITHUB_REF_NAME isn't the version in mix.exs and Cargo.toml"
            exit 1
          fi

  test:
    needs: tag
    uses: ./.github/workflows/test.yml

  build:
    needs: tag
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/setup
      - run: mix deps.get
      - run: bin/package dist
      - run: sudo --preserve-env=HOME env "PATH=$PATH" bin/try-package dist
      - run: tar -C dist -czf "native_gossip-$GITHUB_REF_NAME.tar.gz" native_gossip
      - uses: actions/upload-artifact@v7
        with:
          name: package
          path: native_gossip-*.tar.gz

  # The systems that the build can't run the libraries of.
  load:
    needs: build
    runs-on: ${{ matrix.system }}
    timeout-minutes: 15
    strategy:
      matrix:
        system: [ubuntu-24.04-arm, macos-15, macos-15-intel, windows-2025]
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: package
      - uses: erlef/setup-beam@v1
        with:
          otp-version: "28"
          elixir-version: "1.19"
      - run: tar -xzf native_gossip-*.tar.gz
      - run: mix deps.get && mix run -e 'IO.inspect(NativeGossip.Native.loops())'
        working-directory: native_gossip
        env:
          MIX_ENV: prod

  release:
    needs: [test, load]
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: package
      - run: gh release create "$GITHUB_REF_NAME" native_gossip-*.tar.gz --repo "$GITHUB_REPOSITORY" --generate-notes
        env:
          GH_TOKEN: ${{ github.token }}
