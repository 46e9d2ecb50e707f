//! Compares the status that the cluster has of a pod with the node's own.

use k8s_openapi::api::core::v1::{ContainerStatus, PodStatus};

/// Whether a stored status says what the node's own does. Others write parts of it too.
pub(super) fn tells(stored: &PodStatus, own: &PodStatus) -> bool {
    let is_stored = |condition| stored.conditions.iter().flatten().any(|it| it == condition);
    stored.phase == own.phase
        && stored.pod_ip == own.pod_ip
        && containers(stored) == containers(own)
        && own.conditions.iter().flatten().all(is_stored)
}

/// A server writes `lastState: {}` where the node has none, as Kubernetes does.
fn containers(status: &PodStatus) -> [Vec<ContainerStatus>; 3] {
    let lists = [
        &status.container_statuses,
        &status.init_container_statuses,
        &status.ephemeral_container_statuses,
    ];
    lists.map(|list| {
        let mut list = list.clone().unwrap_or_default();
        for container in &mut list {
            container.last_state.get_or_insert_default();
        }
        list
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use serde_json::{Value, json};

    #[test]
    fn the_fields_that_a_server_adds_are_no_difference() {
        let container = json!({"name": "c", "image": "i", "imageID": "", "ready": true, "restartCount": 0, "state": {"running": {}}});
        let ready = json!({"type": "Ready", "status": "True"});
        let own = json!({"phase": "Running", "conditions": [ready], "containerStatuses": [container], "initContainerStatuses": [container]});
        let mut stored = own.clone();
        stored["conditions"][0]["lastProbeTime"] = Value::Null;
        for list in ["containerStatuses", "initContainerStatuses"] {
            stored[list][0]["lastState"] = json!({});
        }
        let read = |it: &Value| serde_json::from_value::<PodStatus>(it.clone()).unwrap();
        assert!(tells(&read(&stored), &read(&own)));
        for (pointer, value) in [
            ("/phase", json!("Pending")),
            ("/conditions/0/status", json!("False")),
            ("/containerStatuses/0/restartCount", json!(1)),
            (
                "/initContainerStatuses/0/lastState",
                json!({"terminated": {"exitCode": 1}}),
            ),
        ] {
            let mut older = stored.clone();
            *older.pointer_mut(pointer).unwrap() = value;
            assert!(!tells(&read(&older), &read(&own)), "{pointer}");
        }
    }
}
