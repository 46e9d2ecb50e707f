//! The pods with Docker's life cycle that a drain leaves alone. An eviction would cost a container
//! its files, though it has exited or no other node can take it.

use crate::error::CliError;
use pontoon_api::volume::{VOLUMES, local};
use pontoon_compose::internal::ServiceState;
use pontoon_diagnosis::{fields, internal::replication::is_replicated};
use pontoon_operations::internal::{Found, Session};
use pontoon_types::internal::restart::RESTART;
use serde_json::Value;

/// What ties pods to the node.
#[derive(Default)]
struct Ties {
    is_only_node: bool,
    /// The `claimRef` of each of its local volumes.
    claims: Vec<Value>,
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
    if !pods.iter().any(|it| is_concerned(&it.value)) {
        return Ok(warnings);
    }
    let volumes = visible(session, VOLUMES, &format!("{}={node}", local::NODE)).await?;
    let bound = volumes.iter().filter(|it| {
        it.value["status"]["phase"] == "Bound"
            && !it.typed().is_ok_and(|volume| is_replicated(&volume))
    });
    let claims = bound
        .map(|it| it.value["spec"]["claimRef"].clone())
        .collect();
    let is_only_node = visible(session, "nodes", "").await?.len() == 1;
    let ties = Ties {
        is_only_node,
        claims,
        moves_volumes,
    };
    pods.retain(|pod| {
        let Some(why) = ties.keep(&pod.value) else {
            return true;
        };
        let (namespace, name) = (fields::namespace(&pod.value), fields::name(&pod.value));
        warnings.push(format!("pod {namespace}/{name} {why} (--force evicts it)"));
        false
    });
    Ok(warnings)
}

pub(super) async fn visible(
    session: &Session,
    kind: &str,
    labels: &str,
) -> Result<Vec<Found>, CliError> {
    match Box::pin(session.select(kind, "", labels, "")).await {
        Err(error) if error.is_forbidden() => Ok(Vec::new()),
        answer => Ok(answer?),
    }
}

fn is_concerned(pod: &Value) -> bool {
    pod["metadata"]["annotations"][RESTART].is_string()
        && pod["metadata"]["deletionTimestamp"].is_null()
        && pod["status"]["phase"] == "Running"
        && fields::controller(pod).is_none_or(|it| it["kind"] != "DaemonSet")
}

impl Ties {
    /// Why a pod stays, if it does.
    fn keep(&self, pod: &Value) -> Option<&'static str> {
        let has_volume = fields::list(pod, "/spec/volumes").iter().any(|volume| {
            self.claims.iter().any(|it| {
                it["namespace"] == pod["metadata"]["namespace"]
                    && it["name"] == volume["persistentVolumeClaim"]["claimName"]
            })
        });
        // A volume moves only with all its pods.
        if !is_concerned(pod) || (has_volume && self.moves_volumes) {
            None
        } else if matches!(ServiceState::of(pod), ServiceState::Exited(_)) {
            Some("stays: it has exited, and a replacement would lack its files and log")
        } else if self.is_only_node
            || pod["spec"]["nodeSelector"]["kubernetes.io/hostname"].is_string()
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
            let claims = vec![json!({"namespace": "n", "name": "data"})];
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
