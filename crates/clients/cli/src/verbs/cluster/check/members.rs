//! The servers and nodes of a cluster.

use super::{Check, Findings, admission, server, server_url};
use crate::error::CliError;
use crate::verbs::cluster::{members::Shown, trial};
use jiff::Timestamp;
use pontoon_diagnosis::{
    internal::{NodeHealth, Object},
    node::Harm,
};
use pontoon_operations::internal::{Session, servers};
use pontoon_types::internal::suggest;

pub(super) async fn check(session: &Session, now: fn() -> Timestamp) -> Result<Findings, CliError> {
    let mut findings = Findings::default();
    let status = Box::pin(pontoon_client::internal::status(&session.client)).await?;
    check_conditions(session, &mut findings).await;
    for member in &status.members {
        let (id, state) = (member.id, Shown::of(&status).state(member));
        if state == "silent" {
            findings.problem("servers", Check::member_silent(id, &member.address));
        } else if !member.voter {
            findings.warning("servers", Check::member_not_voting(id));
        }
        if !member.version.is_empty() && member.version != status.version {
            let check = Check::mixed_versions(id, &member.version, &status.version);
            findings.warning("servers", check);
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
        findings.problem("servers", Check::NoQuorum);
        return Ok(findings);
    }
    let voters = status.members.iter().filter(|member| member.voter).count();
    if voters < 3 {
        findings.warning("servers", Check::FewServers);
    }
    findings.otherwise("servers", Check::ServersReady { voters });
    let nodes = session.all("nodes", "").await?;
    let objects = Vec::from_iter(nodes.into_iter().map(|it| Object::from(&it.value)));
    let nodes = Vec::from_iter(objects.iter().filter_map(NodeHealth::of));
    if nodes.is_empty() {
        findings.warning("nodes", Check::NoNodes);
    }
    for node in &nodes {
        check_node(*node, &nodes, &mut findings);
    }
    findings.otherwise("nodes", Check::nodes_ready(nodes.len()));
    for node in &nodes {
        if let Some(version) = node.agent_version().filter(|it| *it != status.version) {
            let check = Check::node_version(node.name(), version, &status.version);
            findings.warning("nodes", check);
        }
    }
    check_paths(&nodes, &mut findings);
    super::encryption::check(session, &nodes, &mut findings).await;
    findings.otherwise("time", Check::ClocksAgree);
    admission::check(session, &mut findings).await;
    super::traffic::check(session, &mut findings).await;
    super::exposure::check(session, &mut findings).await;
    super::authorities::check(session, &mut findings).await;
    check_target(session, &mut findings).await;
    for (_, _, check) in &mut findings.0 {
        if let Check::Cordoned { command, .. }
        | Check::PublicCleartext { command, .. }
        | Check::HostImageAllowed { command, .. }
        | Check::PodSecurityPrivileged { command } = check
        {
            command.add_flags_of(session.program());
        }
    }
    Ok(findings)
}

/// A trial restore makes no backups.
async fn check_target(session: &Session, findings: &mut Findings) {
    match Box::pin(trial::notice(session)).await {
        Some(notice) => findings.warning("trial", notice),
        None => super::backups::check(session, findings).await,
    }
}

/// Adds what the servers tell an administrator of themselves.
async fn check_conditions(session: &Session, findings: &mut Findings) {
    let servers = match session.client.server_conditions().await {
        Ok(servers) => servers,
        // Servers of 0.1.0 tell nothing.
        Err(error) if error.reason() == Some("MethodNotAllowed") => return,
        Err(error) => {
            return findings.warning("disks", Check::servers_not_checked(error.to_string()));
        }
    };
    for fault in servers::faults_of(&servers) {
        findings.problem("servers", fault.check());
    }
}

/// Says that the network works only if every node has tested it.
fn check_paths(nodes: &[NodeHealth<'_>], findings: &mut Findings) {
    let untested = nodes.iter().map(|it| it.untested());
    let untested: Vec<_> = untested.filter(|paths| !paths.is_empty()).collect();
    let mut faults = nodes.iter().flat_map(|it| it.faults());
    if let Some(paths) = untested.first() {
        let check = Check::paths_untested(untested.len(), nodes.len(), paths.clone());
        findings.warning("paths", check);
    } else if !nodes.is_empty() && !faults.any(|it| it.harm <= Harm::Network) {
        findings.ok("paths", Check::PathsWork);
    }
}

fn check_node(node: NodeHealth<'_>, all: &[NodeHealth<'_>], findings: &mut Findings) {
    let name = node.name();
    if !node.has_reported() {
        findings.warning("nodes", Check::node_not_reported(name));
    }
    for fault in node.own_faults(|peer| all.iter().any(|it| it.name() == peer && it.is_down())) {
        let check = Check::node_fault(name, fault.condition, fault.message, fault.next);
        match (fault.condition, fault.harm) {
            ("ClockSkew", _) => findings.problem("time", check),
            (_, Harm::Down | Harm::Network) => findings.problem("nodes", check),
            _ => findings.warning("nodes", check),
        }
    }
    if node.is_cordoned() {
        let command = suggest!("pontoon uncordon {}", name);
        findings.warning("nodes", Check::cordoned(name, command));
    }
}
