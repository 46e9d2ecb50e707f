//! The data plane on a kernel with WireGuard. The cases in `nodes` need one, so `make test-encryption`
//! runs `in_a_guest`, which runs them there.
#![allow(clippy::unwrap_used)]

#[allow(dead_code, reason = "the other test program uses the rest")]
#[path = "linux/isolation.rs"]
mod isolation;
#[allow(dead_code, reason = "the other test program uses the rest")]
#[path = "linux/machine.rs"]
mod machine;
#[path = "wireguard/nodes.rs"]
mod nodes;

#[test]
fn in_a_guest() {
    pontoon_test_guest::run_nodes("nodes::");
}
