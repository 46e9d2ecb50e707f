//! Transfers on a link whose queue delays heartbeats for longer than an election waits.

use crate::cli::{Cli, Via};
use crate::links::{TO_PEERS, large_write, narrow};
use crate::manifests::{host, pod, pod_spec};
use crate::membership::{join_node, voters};
use pontoon_fixtures::eventually;
use pontoon_tests::Servers;

#[test]
fn a_write_that_fills_the_link_of_the_heartbeats_is_committed_without_a_row_of_elections() {
    let servers = Servers::of(3);
    voters(&servers, 1, 3);
    let follower = Via(&servers, servers.await_leader(1) % 3 + 1);
    let term = || eventually("a term is known", || servers.status(1)["term"].as_u64());
    let before = term();
    narrow(&servers, "1mbit", TO_PEERS);
    follower.must(&format!("--request-timeout=150s {}", large_write(&servers)));
    follower.must("create configmap small");
    // On a busy machine, one election may come before the link is known to be full.
    let elections = term() - before;
    assert!(elections <= 1, "{elections} elections");
}

#[test]
fn the_end_of_an_output_arrives_long_after_its_program_has_ended() {
    let servers = Servers::of(1);
    let _agent = join_node(&servers, "worker", &[]);
    let idle = host(&["sh", "-c", "echo ready; exec sleep 600"]);
    servers.submit(pod("subject", pod_spec(0, idle)));
    servers.until_prints("logs subject", "ready");
    narrow(&servers, "500kbit", "match ip dport 6443 0xffff");
    let output = servers.must("exec subject -- head -c 1500000 /dev/zero");
    assert_eq!(output.len(), 1_500_000);
}
