//! A status that a node reports, judged without the rest of its pod.

use super::{Pods, defaults, status};
use crate::kind::{Kind as _, Part, Refusal};
use crate::kinds::reader;
use crate::kinds::typed::{Definition as _, Typed};
use crate::schema::Schema;
use crate::validation::Errors;
use k8s_openapi::api::core::v1::{Pod, PodSpec, PodStatus};
use serde_json::Value;
use std::sync::LazyLock;

static SCHEMA: LazyLock<Schema> =
    LazyLock::new(|| Typed::<Pods>::new().schema().member("status").clone());

/// Defaults and validates the status of a bound pod, from [`read_pod_status`]. The node is not held
/// to the pod's restart policy: it says what runs.
///
/// # Errors
/// See [`Refusal`].
pub fn reported_pod_status(
    new: PodStatus,
    stored: PodStatus,
    node: &str,
) -> Result<PodStatus, Refusal> {
    let (mut new, mut old) = (pod_with(new), pod_with(stored));
    old.spec = Some(PodSpec {
        node_name: Some(node.to_owned()),
        restart_policy: Some("Always".to_owned()),
        ..PodSpec::default()
    });
    Pods::prepare_update(&mut new, &old, Part::Status);
    let mistakes = |pod: &Pod| {
        let mut errors = Errors::new();
        status::validate(pod, &mut errors);
        errors
    };
    let mut errors = mistakes(&new);
    Typed::<Pods>::forgive(&mut errors, || mistakes(&old));
    status::validate_update(&new, &old, &mut errors);
    if !errors.is_empty() {
        return Err(Refusal::Invalid(errors));
    }
    Ok(new.status.unwrap_or_default())
}

/// Reads a status as the API does: without zero values, and with quantities in their canonical form.
///
/// # Errors
/// [`Refusal::Malformed`].
pub fn read_pod_status(mut status: Value) -> Result<PodStatus, Refusal> {
    SCHEMA.drop_zeros(&mut status);
    Ok(reader::read(&status).map_err(Refusal::Malformed)?.0)
}

fn pod_with(mut status: PodStatus) -> Pod {
    defaults::addresses(&mut status);
    Pod {
        status: Some(status),
        ..Pod::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_report_is_judged_as_an_update_of_the_status() {
        let container = |state: Value| json!([{"name": "c", "image": "i", "imageID": "", "ready": false, "restartCount": 0, "state": state, "allocatedResources": {"cpu": "0.5"}}]);
        let statuses = [
            json!({"phase": "Pending", "qosClass": "Burstable"}),
            json!({"phase": "Running", "podIP": "10.0.0.1", "message": "", "unknown": 1, "observedGeneration": 2}),
            json!({"qosClass": "BestEffort", "conditions": [{"type": "Ready", "status": "True", "lastProbeTime": null}]}),
            json!({"containerStatuses": container(json!({"terminated": {"exitCode": 0}}))}),
            json!({"containerStatuses": container(json!({"running": {}}))}),
            json!({"podIP": "no address"}),
            json!({"nominatedNodeName": "other"}),
            json!({"phase": 1}),
        ];
        let pod = |status: &Value| json!({"metadata": {"namespace": "n", "name": "p"}, "spec": {"nodeName": "n"}, "status": status});
        let short = |new: &Value, old: &Value| {
            let [new, old] = [new, old].map(|it| read_pod_status(it.clone()).ok());
            let mut pod = json!({"status": reported_pod_status(new?, old?, "n").ok()?});
            Schema::by_name("Pod").write_unset(&mut pod);
            Some(pod["status"].take())
        };
        for old in &statuses {
            for new in &statuses {
                let general = Typed::<Pods>::new().update(pod(new), &pod(old), Part::Status);
                let general = general.ok().map(|mut it| it.object["status"].take());
                assert_eq!(short(new, old), general, "{old} to {new}");
            }
        }
    }
}
