//! A machine has one name, which its server and its node share.

use crate::{console::Console, error::CliError};
use k8s_openapi::api::core::v1::Node;
use pontoon_client::internal::{messages::Member, status};
use pontoon_client::{ClientError, api::Patch};
use pontoon_diagnosis::internal::{NodeHealth, Object};
use pontoon_operations::internal::Session;
use serde_json::{Value, json};
use std::net::{IpAddr, SocketAddr};

/// The label of a node whose machine is a server too. kubeadm and k3s set it as well.
const SERVER_LABEL: &str = "node-role.kubernetes.io/control-plane";

/// The server on a machine. One that has another name than the node is known by its address.
pub(super) fn server_on<'a>(
    members: &'a [Member],
    name: &str,
    node: Option<&Node>,
) -> Result<Option<&'a Member>, CliError> {
    let mut found = Vec::from_iter(members.iter().filter(|it| it.name == name));
    if found.len() != 1 {
        let by_address = Vec::from_iter(
            members
                .iter()
                .filter(|it| node.is_some_and(|node| shares_address(it, node))),
        );
        if !by_address.is_empty() {
            found = by_address;
        }
    }
    match found[..] {
        [] => Ok(None),
        [only] => Ok(Some(only)),
        _ => Err(CliError::hinted(
            format!("{} servers belong to the name {name}", found.len()),
            "give the id that `pontoon cluster status` shows",
        )),
    }
}

fn shares_address(member: &Member, node: &Node) -> bool {
    let Ok(server) = member.address.parse::<SocketAddr>() else {
        return false;
    };
    let mut own = node.status.iter().flat_map(|it| &it.addresses).flatten();
    // Machines behind one NAT share their external address.
    !server.ip().is_loopback()
        && own.any(|it| it.type_ == "InternalIP" && it.address.parse::<IpAddr>() == Ok(server.ip()))
}

/// Whether the servers do not hear from a node, or never have.
pub(super) fn is_silent(node: &Value) -> bool {
    NodeHealth::of(&Object::from(node)).is_some_and(|it| it.is_silent() || !it.has_reported())
}

/// Shows in `get nodes` whether the machine is a server.
pub(super) async fn mark_server(
    session: &Session,
    node: &str,
    is_server: bool,
) -> Result<(), ClientError> {
    let patch = json!({"metadata": {"labels": {SERVER_LABEL: is_server.then_some("true")}}});
    let nodes = session.client.cluster_wide::<Node>();
    Box::pin(nodes.patch(node, Patch::Merge(patch.to_string().into())))
        .await
        .map(drop)
}

async fn id_of(machine: &str, session: &Session) -> Result<u64, CliError> {
    if let Ok(id) = machine.parse() {
        return Ok(id);
    }
    let members = Box::pin(status(&session.client)).await?.members;
    let found = server_on(&members, machine, None)?.map(|it| it.id);
    found.ok_or_else(|| {
        CliError::hinted(
            format!("there is no server {machine:?}"),
            "`pontoon cluster status` lists them",
        )
    })
}

pub(super) async fn promote(
    machine: &str,
    session: &Session,
    console: &mut Console,
) -> Result<(), CliError> {
    let id = id_of(machine, session).await?;
    session.client.promote(id).await?;
    Ok(console.line(&format!("member/{id} votes"))?)
}

pub(super) async fn transfer(
    machine: Option<&str>,
    session: &Session,
    console: &mut Console,
) -> Result<(), CliError> {
    let id = match machine {
        Some(machine) => id_of(machine, session).await?,
        None => 0,
    };
    let answer = session.client.transfer(id).await?;
    Ok(console.line(&format!("member/{} leads", answer.leader_id))?)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_server_is_found_by_its_name_or_else_by_the_address_of_the_node() {
        let members = [(1, "a"), (2, "debian"), (3, "debian"), (4, "")].map(|(id, name)| Member {
            id,
            name: name.to_owned(),
            address: format!("10.0.0.{id}:6444"),
            ..Member::default()
        });
        let found = |name: &str, host: u8| {
            let addresses = json!([{"type": "InternalIP", "address": format!("10.0.0.{host}")}]);
            let node = serde_json::from_value(json!({"status": {"addresses": addresses}})).unwrap();
            server_on(&members, name, Some(&node))
                .map(|it| it.map(|it| it.id))
                .ok()
        };
        assert_eq!(found("a", 9), Some(Some(1)));
        assert_eq!(found("debian", 3), Some(Some(3)));
        assert_eq!(found("old", 4), Some(Some(4)));
        assert_eq!(found("worker", 9), Some(None));
        assert_eq!(found("debian", 9), None, "it could be either");
    }
}
