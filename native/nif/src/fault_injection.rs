//! Panics on demand, for `test/native_gossip/native/panic_test.exs`. Other builds don't have the
//! feature `fault_injection`.

use native_gossip_core::NodeName;

pub(crate) fn panic_if_named(prefix: &str, node: &NodeName) {
    assert!(!node.as_str().starts_with(prefix), "a panic forced by the name {node}");
}
