//! The pods with Docker's life cycle that a drain leaves alone. An eviction would cost a container
//! its files, though it has exited or no other node can take it.

use crate::error::CliError;
use k8s_openapi::api::core::v1::{ObjectReference, PersistentVolume, Pod};
use pontoon_api::internal::lenient;
use pontoon_api::volume::{VOLUMES, annotation, local};
use pontoon_compose::internal::ServiceState;
use pontoon_diagnosis::internal::replication::is_replicated;
use pontoon_operations::internal::{Found, Session, controller_reference};
use pontoon_types::internal::restart::RESTART;
use serde_json::Value;

/// What ties pods to the node.
#[derive(Default)]
struct Ties {
    is_only_node: bool,
    /// The `claimRef` of each of its local volumes.
    claims: Vec<ObjectReference>,
    moves_volumes: bool,
}

/// Takes them out of `pods`, and gives a warning for each.
pub(super) async fn leave_out(
    session: &Session,
    node: &str,
    pods: &mut Vec<Found>,
    moves_volumes: bool,
) -> Result<Vec<String>, CliError> {
    let mut warnings = Vec::new();
    if !pods.iter().any(|it| is_concerned(&lenient(&it.value))) {
        return Ok(warnings);
    }
    let on_node = format!("{}={node}", local::NODE);
    let volumes = session.visible(VOLUMES, "", &on_node, "").await?;
    let volumes = volumes
        .iter()
        .map(|it| lenient::<PersistentVolume>(&it.value));
    let bound = volumes.filter(|it| {
        it.status.as_ref().and_then(|it| it.phase.as_deref()) == Some("Bound") && !is_replicated(it)
    });
    let claims = bound.filter_map(|it| it.spec?.claim_ref).collect();
    let is_only_node = session.visible("nodes", "", "", "").await?.len() == 1;
    let ties = Ties {
        is_only_node,
        claims,
        moves_volumes,
    };
    pods.retain(|pod| {
        let Some(why) = ties.keep(&pod.value) else {
            return true;
        };
        let name = pod.namespaced_name();
        warnings.push(format!("pod {name} {why} (--force evicts it)"));
        false
    });
    Ok(warnings)
}

fn is_concerned(pod: &Pod) -> bool {
    annotation(&pod.metadata, RESTART).is_some()
        && pod.metadata.deletion_timestamp.is_none()
        && pod.status.as_ref().and_then(|it| it.phase.as_deref()) == Some("Running")
        && controller_reference(&pod.metadata).is_none_or(|it| it.kind != "DaemonSet")
}

impl Ties {
    /// Why a pod stays, if it does.
    fn keep(&self, json: &Value) -> Option<&'static str> {
        let pod: Pod = lenient(json);
        let spec = pod.spec.as_ref();
        let volumes = spec.iter().flat_map(|it| it.volumes.iter().flatten());
        let mut claims = volumes.filter_map(|it| it.persistent_volume_claim.as_ref());
        let has_volume = claims.any(|claim| {
            self.claims.iter().any(|it| {
                it.namespace == pod.metadata.namespace
                    && it.name.as_ref() == Some(&claim.claim_name)
            })
        });
        let selector = spec.and_then(|it| it.node_selector.as_ref());
        // A volume moves only with all its pods.
        if !is_concerned(&pod) || (has_volume && self.moves_volumes) {
            None
        } else if matches!(ServiceState::of(json), ServiceState::Exited(_)) {
            Some("stays: it has exited, and a replacement would lack its files and log")
        } else if self.is_only_node
            || selector.is_some_and(|it| it.contains_key("kubernetes.io/hostname"))
        {
            Some("keeps running: no other node can take it")
        } else {
            has_volume.then_some("keeps running: only --move-volumes takes its volume along")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_service_stays_if_it_has_exited_or_cannot_move() {
        let data = json!({"volumes": [{"persistentVolumeClaim": {"claimName": "data"}}]});
        let pinned = json!({"nodeSelector": {"kubernetes.io/hostname": "a"}});
        for (spec, reason, moves_volumes, stays) in [
            (&Value::Null, "", false, false),
            (&Value::Null, "ContainersCompleted", true, true),
            (&pinned, "", false, true),
            (&data, "", false, true),
            (&data, "ContainersFailed", true, false),
        ] {
            let claims = vec![lenient(&json!({"namespace": "n", "name": "data"}))];
            let ties = Ties {
                claims,
                moves_volumes,
                ..Ties::default()
            };
            let mut pod = json!({
                "metadata": {"namespace": "n"}, "spec": spec,
                "status": {"phase": "Running", "conditions": [{"type": "Ready", "reason": reason}]},
            });
            assert_eq!(ties.keep(&pod), None);
            pod["metadata"]["annotations"][RESTART] = json!("no");
            assert_eq!(ties.keep(&pod).is_some(), stays, "{pod}");
        }
    }
}
