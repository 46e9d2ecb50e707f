//! Servers and nodes that join a cluster, and the waits until the servers work together.

use crate::cli::{Cli, Via};
use crate::expect::until_holds;
use pontoon_fixtures::eventually;
use pontoon_tests::{AgentProcess, Servers};
use serde_json::Value;
use std::collections::BTreeSet;

/// Joins a node through server 1, with more flags for its agent.
pub(crate) fn join_node(servers: &Servers, name: &str, flags: &[&str]) -> AgentProcess {
    let (url, token) = (Servers::url(1), servers.token(1, "agent"));
    let joining = ["--server", &url, "--token", &token];
    AgentProcess::start(servers, name, &[&joining, flags].concat())
}

/// The members that `via` sees, if they are `count` voters and all are up.
fn healthy_voters(servers: &Servers, via: u8, count: usize) -> Result<Vec<Value>, String> {
    let status = servers.status(via);
    let members = status["members"].as_array().cloned().unwrap_or_default();
    let is_up = |member: &Value| member["voter"] == true && member["state"] == "up";
    let is_whole = members.len() == count && members.iter().all(is_up);
    is_whole.then_some(members).ok_or(status.to_string())
}

/// Waits until `via` sees `count` voters, and all of them up.
#[track_caller]
pub(crate) fn voters(servers: &Servers, via: u8, count: usize) {
    eventually(&format!("{count} servers vote"), || {
        healthy_voters(servers, via, count)
    });
}

/// Waits until three servers vote, are up, and hold the same; gives their ids.
#[track_caller]
pub(crate) fn three_agree(servers: &Servers, via: u8) -> BTreeSet<u64> {
    eventually("three servers vote and agree", || {
        let members = healthy_voters(servers, via, 3)?;
        let digests = BTreeSet::from_iter(members.iter().filter_map(|it| it["digest"].as_str()));
        let ids = BTreeSet::from_iter(members.iter().filter_map(|it| it["id"].as_u64()));
        (digests.len() == 1)
            .then_some(ids)
            .ok_or(format!("{members:?}"))
    })
}

/// Waits until the kubeconfig of a server has each of these addresses.
#[track_caller]
pub(crate) fn kubeconfig_names(servers: &Servers, via: u8, addresses: &[String]) {
    let text = || std::fs::read_to_string(servers.kubeconfig(via)).unwrap();
    until_holds("the kubeconfig names all servers", text, |text| {
        addresses.iter().all(|address| text.contains(address))
    });
}

/// Starts a server that must end with code 1, and gives its log.
#[track_caller]
pub(crate) fn fails_to_start(servers: &mut Servers, number: u8, flags: &[&str]) -> String {
    servers.launch(number, flags);
    assert_eq!(servers.ended(number), 1);
    servers.log(number)
}

/// Creates a ConfigMap through a server.
pub(crate) fn try_create(servers: &Servers, via: u8, name: &str) -> Result<(), String> {
    let answer = Via(servers, via).ask(&format!("create configmap {name} --from-literal=a=b"));
    // A write whose answer was lost may have been done.
    let is_done = answer.code == 0 || answer.stderr.contains("already exists");
    is_done.then_some(()).ok_or(answer.stderr)
}

/// Repeats [`try_create`] until it succeeds.
#[track_caller]
pub(crate) fn create(servers: &Servers, via: u8, name: &str) {
    eventually(&format!("{name} is written"), || {
        try_create(servers, via, name)
    });
}
