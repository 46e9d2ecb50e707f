//! Which nodes are Swarm's managers: those on the machine of a server.

use k8s_openapi::api::core::v1::{Endpoints, Node};
use pontoon_operations::internal::{OperationError, Session};
use std::collections::BTreeSet;

/// Their labels `kubernetes.io/hostname`. Empty if the caller may not see them.
pub(super) async fn nodes(
    session: &Session,
    nodes: &[Node],
) -> Result<BTreeSet<String>, OperationError> {
    let mut servers = BTreeSet::<String>::new();
    if nodes.len() > 1 {
        let all = super::visible(session, "endpoints", "default", "").await?;
        let api = all
            .into_iter()
            .filter_map(|it| serde_json::from_value::<Endpoints>(it).ok())
            .find(|it| it.metadata.name.as_deref() == Some("kubernetes"));
        for subset in api.and_then(|it| it.subsets).unwrap_or_default() {
            let addresses = subset
                .addresses
                .into_iter()
                .chain(subset.not_ready_addresses);
            servers.extend(addresses.flatten().map(|it| it.ip));
        }
    }
    let name = |node: &Node| {
        let labels = node.metadata.labels.as_ref()?;
        let mut addresses = node
            .status
            .iter()
            .flat_map(|it| it.addresses.iter().flatten());
        let is_server = nodes.len() == 1
            || labels.contains_key("node-role.kubernetes.io/control-plane")
            || addresses.any(|it| servers.contains(&it.address));
        labels
            .get("kubernetes.io/hostname")
            .filter(|_| is_server)
            .cloned()
    };
    Ok(nodes.iter().filter_map(name).collect())
}
