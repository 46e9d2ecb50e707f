//! The servers and nodes of a cluster.

use super::{Findings, admission, server, server_url};
use crate::verbs::cluster::members::Shown;
use crate::{error::CliError, fields, session::Session};
use jiff::Timestamp;
use pontoon_client::Selection;
use serde_json::Value;

pub(super) async fn check(session: &Session, now: fn() -> Timestamp) -> Result<Findings, CliError> {
    let mut findings = Findings::default();
    let status = session.client.status().await?;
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
        if let Ok(url) = server_url(&member.api) {
            server::check(&url, now, &mut findings).await;
        }
    }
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
        check_node(&node.value, &mut findings);
    }
    findings.otherwise("nodes", format!("{0} of {0} are ready.", nodes.len()));
    findings.otherwise("time", "No clock of a server or a node is known to differ.");
    admission::check(session, &mut findings).await;
    Ok(findings)
}

fn check_node(node: &Value, findings: &mut Findings) {
    let name = fields::name(node);
    for condition in fields::list(node, "/status/conditions") {
        let message = fields::text(condition, "/message").trim_end_matches('.');
        match (
            fields::text(condition, "/type"),
            condition["status"] == "True",
        ) {
            ("Ready", false) => {
                findings.problem("nodes", format!("Node {name} is not ready: {message}."))
            }
            ("ClockSkew", true) => findings.problem("time", format!("Node {name}: {message}.")),
            ("Ready", true) | (_, false) => {}
            (kind, true) => {
                findings.warning("nodes", format!("Node {name} has {kind}: {message}."))
            }
        }
    }
    if fields::is_true(node, "/spec/unschedulable") {
        findings.warning(
            "nodes",
            format!("Node {name} gets no new pods until `pontoon uncordon {name}`."),
        );
    }
}
