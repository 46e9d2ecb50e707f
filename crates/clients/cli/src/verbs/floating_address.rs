//! The warning for whoever cordons the node to which a provider routes a floating address.

use super::written;
use crate::console::Console;
use k8s_openapi::api::core::v1::Node;
use pontoon_operations::internal::Session;
use pontoon_types::internal::public_address::{ACTIVE_GATEWAY, HOOK_FAILED, HookReason};

/// An empty `only` means all nodes. Whoever may not list nodes is not told.
pub(super) async fn warn_of_reboot(session: &Session, console: &mut Console, only: &[String]) {
    let found = Box::pin(session.select("nodes", "", ACTIVE_GATEWAY, "")).await;
    for node in found
        .iter()
        .flatten()
        .filter_map(|it| it.typed::<Node>().ok())
    {
        if only.is_empty()
            || node
                .metadata
                .name
                .as_ref()
                .is_some_and(|it| only.contains(it))
        {
            written::warn(console, warning(&node).as_slice());
        }
    }
}

pub(super) fn warning(node: &Node) -> Option<String> {
    let name = node.metadata.name.as_ref()?;
    let is_active = node.metadata.labels.as_ref()?.contains_key(ACTIVE_GATEWAY);
    let mut conditions = node.status.as_ref()?.conditions.iter().flatten();
    let hook = conditions.find(|it| it.type_ == HOOK_FAILED)?;
    let has_hook = HookReason::of(hook.reason.as_deref()) != HookReason::Absent;
    (is_active && has_hook).then(|| {
        format!("node {name} is the active gateway: it serves visitors until another gateway's hook has succeeded, so the machine must run until then; the move breaks open connections")
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use serde_json::json;

    #[test]
    fn only_the_active_gateway_with_a_hook_is_warned_of() {
        for (label, reason, warns) in [
            (ACTIVE_GATEWAY, "HookSucceeded", true),
            (ACTIVE_GATEWAY, "NotRun", false),
            ("edge", "NoFailure", false),
        ] {
            let node = json!({
                "metadata": {"name": "a", "labels": {label: "true"}},
                "status": {"conditions": [{"type": HOOK_FAILED, "status": "False", "reason": reason}]},
            });
            let node: Node = serde_json::from_value(node).unwrap();
            assert_eq!(warning(&node).is_some(), warns);
        }
    }
}
