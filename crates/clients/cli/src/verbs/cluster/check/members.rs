//! The servers and nodes of a cluster.

use super::{Findings, admission, server, server_url};
use crate::verbs::cluster::{conditions, members::Shown};
use crate::{
    error::CliError,
    fields,
    session::{Found, Session},
};
use jiff::Timestamp;
use pontoon_client::Selection;
use pontoon_diagnosis::node::{self, Harm};
use serde_json::Value;

pub(super) async fn check(session: &Session, now: fn() -> Timestamp) -> Result<Findings, CliError> {
    let mut findings = Findings::default();
    let status = session.client.status().await?;
    check_conditions(session, &mut findings).await;
    for member in &status.members {
        let (id, state) = (member.id, Shown::of(&status).state(member));
        if state == "silent" {
            findings.problem(
                "servers",
                format!(
                    "The leader does not hear member {id}. Start it, or open the way to {}.",
                    member.address
                ),
            );
        } else if !member.voter {
            findings.warning("servers", format!("Member {id} does not vote yet."));
        }
        if !member.version.is_empty() && member.version != status.version {
            findings.warning(
                "servers",
                format!(
                    "Member {id} runs {}, and another {}. Finish the upgrade.",
                    member.version, status.version
                ),
            );
        }
    }
    // At once, because each server that is down takes its time.
    let urls = status
        .members
        .iter()
        .filter_map(|it| server_url(&it.api).ok());
    let reached = urls.map(async |url| {
        let mut findings = Findings::default();
        server::check(&url, now, &mut findings).await;
        findings.0
    });
    findings
        .0
        .extend(futures::future::join_all(reached).await.concat());
    if status.leader_id == 0 {
        findings.problem(
            "servers",
            "No majority of the servers answers, so nothing can be read or changed.",
        );
        return Ok(findings);
    }
    let voters = status.members.iter().filter(|member| member.voter).count();
    if voters < 3 {
        findings.warning(
            "servers",
            "With fewer than three servers, the API stops when one fails.",
        );
    }
    findings.otherwise("servers", format!("{voters} vote and are ready."));
    let (nodes, _) = session
        .list(&session.builtin("nodes"), "", &Selection::default())
        .await?;
    if nodes.is_empty() {
        findings.warning("nodes", "The cluster has no node, so no pod can run.");
    }
    for node in &nodes {
        check_node(&node.value, &nodes, &mut findings);
    }
    findings.otherwise("nodes", format!("{0} of {0} are ready.", nodes.len()));
    check_paths(&nodes, &mut findings);
    super::encryption::check(session, &nodes, &mut findings).await;
    findings.otherwise("time", "No clock of a server or a node is known to differ.");
    admission::check(session, &mut findings).await;
    super::traffic::check(session, &mut findings).await;
    super::authorities::check(session, &mut findings).await;
    super::backups::check(session, &mut findings).await;
    Ok(findings)
}

/// Adds what the servers tell an administrator of themselves.
async fn check_conditions(session: &Session, findings: &mut Findings) {
    let servers = match session.client.server_conditions().await {
        Ok(servers) => servers,
        // Servers of 0.1.0 tell nothing.
        Err(error) if error.reason() == Some("MethodNotAllowed") => return,
        Err(error) => {
            let words = format!("Not checked: the servers' disks and their backups ({error}).");
            return findings.warning("disks", words);
        }
    };
    for fault in conditions::faults_of(&servers) {
        findings.problem("servers", fault.to_string());
    }
}

/// Says that the network works only if every node has tested it.
fn check_paths(nodes: &[Found], findings: &mut Findings) {
    let untested = nodes.iter().map(|it| node::untested(&it.value));
    let untested: Vec<_> = untested.filter(|paths| !paths.is_empty()).collect();
    let mut faults = nodes.iter().flat_map(|it| node::faults(&it.value));
    if let Some(paths) = untested.first() {
        let (some, all, paths) = (untested.len(), nodes.len(), paths.join(", "));
        let words =
            format!("Not checked: {some} of {all} nodes report no test of the way to {paths}.");
        findings.warning("paths", words);
    } else if !nodes.is_empty() && !faults.any(|it| it.harm <= Harm::Network) {
        findings.ok(
            "paths",
            "Every node reaches other nodes' pods, services and DNS.",
        );
    }
}

fn check_node(node: &Value, all: &[Found], findings: &mut Findings) {
    let name = fields::name(node);
    if fields::condition(node, "Ready").is_none() {
        findings.warning(
            "nodes",
            format!("Node {name} has not reported its state yet."),
        );
    }
    let find = |name: &str| {
        all.iter()
            .map(|it| &it.value)
            .find(|it| fields::name(it) == name)
    };
    for fault in node::own_faults(node, find) {
        let message = fault.message.trim_end_matches('.');
        let mut words = match fault.condition {
            "Ready" => format!("Node {name} is not ready: {message}."),
            "AgentSilent" => format!("{message}."),
            "ClockSkew" => format!("Node {name}: {message}."),
            kind => format!("Node {name} has {kind}: {message}."),
        };
        if !fault.next.is_empty() {
            words += &format!(" Next: {}", fault.next);
        }
        match (fault.condition, fault.harm) {
            ("ClockSkew", _) => findings.problem("time", words),
            (_, Harm::Down | Harm::Network) => findings.problem("nodes", words),
            _ => findings.warning("nodes", words),
        }
    }
    if fields::is_true(node, "/spec/unschedulable") {
        findings.warning(
            "nodes",
            format!("Node {name} gets no new pods until `pontoon uncordon {name}`."),
        );
    }
}
