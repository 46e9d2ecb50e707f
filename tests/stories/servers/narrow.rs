//! A large write on a link whose queue delays heartbeats for longer than an election waits.

use crate::cli::{Cli, Via};
use crate::links::{large_write, narrow};
use crate::membership::voters;
use pontoon_fixtures::eventually;
use pontoon_tests::Servers;

#[test]
fn a_write_that_fills_the_link_of_the_heartbeats_is_committed_without_a_row_of_elections() {
    let servers = Servers::of(3);
    voters(&servers, 1, 3);
    let follower = Via(&servers, servers.await_leader(1) % 3 + 1);
    let term = || eventually("a term is known", || servers.status(1)["term"].as_u64());
    let before = term();
    narrow(&servers, "1mbit", "");
    follower.must(&format!("--request-timeout=150s {}", large_write(&servers)));
    follower.must("create configmap small");
    // On a busy machine, one election may come before the link is known to be full.
    let elections = term() - before;
    assert!(elections <= 1, "{elections} elections");
}
