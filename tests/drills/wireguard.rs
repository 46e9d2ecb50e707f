//! A real cluster that encrypts between its nodes. The case in `cluster` needs a kernel with
//! WireGuard, so `make test-encryption` runs `in_a_guest`, which runs it there.
#![allow(clippy::unwrap_used)]

#[path = "wireguard/cluster.rs"]
mod cluster;

#[test]
fn in_a_guest() {
    pontoon_test_guest::run_nodes("cluster::");
}
