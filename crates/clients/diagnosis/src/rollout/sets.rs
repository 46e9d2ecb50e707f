//! How far the rollout of a StatefulSet or DaemonSet has come, in kubectl's words.

use super::Progressed;
use crate::fields;
use serde_json::Value;

fn number(set: &Value, name: &str) -> i64 {
    set["status"][name].as_i64().unwrap_or(0)
}

fn is_observed(set: &Value) -> bool {
    number(set, "observedGeneration") >= fields::integer(set, "/metadata/generation").unwrap_or(1)
}

/// With OnDelete nothing rolls, so only readiness is waited for.
fn rolls(set: &Value) -> bool {
    fields::text(set, "/spec/updateStrategy/type") != "OnDelete"
}

pub(super) fn of_stateful_set(set: &Value) -> Progressed {
    let wanted = fields::integer(set, "/spec/replicas").unwrap_or(1);
    let partition =
        fields::integer(set, "/spec/updateStrategy/rollingUpdate/partition").unwrap_or(0);
    let [all, ready, updated] =
        ["replicas", "readyReplicas", "updatedReplicas"].map(|name| number(set, name));
    Progressed::Waiting(if !is_observed(set) {
        "Waiting for statefulset spec update to be observed...".to_owned()
    } else if ready < wanted {
        format!("Waiting for {} pods to be ready...", wanted - ready)
    } else if all > wanted {
        format!("Waiting for {} pods to be deleted...", all - wanted)
    } else if rolls(set) && updated < wanted - partition {
        format!(
            "Waiting for statefulset rollout to finish: {updated} out of {} new pods have been updated...",
            wanted - partition
        )
    } else if updated < wanted {
        return Progressed::Done(format!(
            "partitioned roll out complete: {updated} new pods have been updated..."
        ));
    } else {
        let revision = fields::text(set, "/status/updateRevision");
        return Progressed::Done(format!(
            "statefulset rolling update complete {updated} pods at revision {revision}..."
        ));
    })
}

pub(super) fn of_daemon_set(set: &Value) -> Progressed {
    let name = fields::name(set);
    let [wanted, updated, available] = [
        "desiredNumberScheduled",
        "updatedNumberScheduled",
        "numberAvailable",
    ]
    .map(|name| number(set, name));
    let waiting = format!("Waiting for daemon set {name:?} rollout to finish");
    Progressed::Waiting(if !is_observed(set) {
        "Waiting for daemon set spec update to be observed...".to_owned()
    } else if rolls(set) && updated < wanted {
        format!("{waiting}: {updated} out of {wanted} new pods have been updated...")
    } else if available < wanted {
        format!("{waiting}: {available} of {wanted} updated pods are available...")
    } else {
        return Progressed::Done(format!("daemon set {name:?} successfully rolled out"));
    })
}
