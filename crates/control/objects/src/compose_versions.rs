//! Whether servers and agents know the annotations of compose services. An error is for the user.

use k8s_openapi::api::core::v1::{Node, NodeStatus};
use pontoon_api::Resource as _;
use pontoon_state::{View, level};
use pontoon_types::internal::compose_feature;
use pontoon_types::internal::conditions::Conditions as _;

/// The level from which on every server knows them.
const LEVEL: u32 = level::REPLICATED_VOLUMES;

pub(crate) fn check_servers(view: &View) -> Result<(), String> {
    if level::of(view) < LEVEL {
        return Err(
            "it needs 0.3.0 or later on all servers, and the new formats: finish the upgrade"
                .to_owned(),
        );
    }
    Ok(())
}

/// Reads all nodes. One that is down holds nothing up: the scheduler keeps such pods away from it.
///
/// # Errors
/// What must be upgraded.
pub fn check_cluster(view: &View) -> Result<(), String> {
    struct OlderNode(Option<String>);
    check_servers(view)?;
    let older = view.derived(&[Node::RESOURCE], |view, _| {
        OlderNode(view.of::<Node>().list(None).find_map(|stored| {
            let node = stored.content().ok()?;
            let is_older = has_older_agent(&node.status?);
            node.metadata.name.filter(|_| is_older)
        }))
    });
    older.0.as_ref().map_or(Ok(()), |name| {
        Err(format!(
            "it needs 0.3.0 or later on all nodes: upgrade the agent of {name}"
        ))
    })
}

fn has_older_agent(status: &NodeStatus) -> bool {
    let mut features = status.declared_features.iter().flatten();
    let info = status.node_info.as_ref();
    info.is_some_and(|it| it.kubelet_version.contains("-pontoon"))
        && status.conditions.is_true("Ready")
        && !features.any(|it| it == compose_feature::NAME)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use pontoon_types::node_features::declared;
    use serde_json::json;

    #[test]
    fn only_a_ready_node_with_an_older_agent_is_in_the_way() {
        for (version, ready, features, is_older) in [
            ("v1.36.0-pontoon.0.2.0", "True", Vec::new(), true),
            ("v1.36.0-pontoon.0.2.0", "Unknown", Vec::new(), false),
            ("v1.36.0-pontoon.0.3.0", "True", declared(), false),
            ("v1.36.0", "True", Vec::new(), false),
        ] {
            let status = json!({
                "nodeInfo": {"kubeletVersion": version}, "declaredFeatures": features,
                "conditions": [{"type": "Ready", "status": ready}],
            });
            let status: NodeStatus = serde_json::from_value(status).unwrap();
            assert_eq!(has_older_agent(&status), is_older, "{version} {ready}");
        }
    }
}
