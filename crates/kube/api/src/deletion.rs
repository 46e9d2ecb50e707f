//! What deleting an object means: gone at once, or marked and waiting for finalizers or a node.
//!
//! Follows Kubernetes' `rest.BeforeDelete` and the garbage collector's finalizers (API concepts:
//! "Deletion", "Finalizers", "Use cascading deletion").

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

/// The finalizer of a foreground deletion: dependents go first.
pub const FOREGROUND: &str = "foregroundDeletion";
/// The finalizer of an orphaning deletion: dependents lose their owner reference first.
pub const ORPHAN: &str = "orphan";
/// The finalizer of a CustomResourceDefinition: its objects go first.
pub const CLEANUP: &str = "customresourcecleanup.apiextensions.k8s.io";

/// Seconds a pod has to end when it does not say.
const DEFAULT_GRACE_SECONDS: i64 = 30;

/// What becomes of the objects an object owns.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Propagation {
    /// The owner goes first, dependents are collected after.
    Background,
    /// Dependents that block their owner go first.
    Foreground,
    /// Dependents stay.
    Orphan,
}

impl Propagation {
    /// Reads `propagationPolicy`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        match text {
            "Background" => Some(Self::Background),
            "Foreground" => Some(Self::Foreground),
            "Orphan" => Some(Self::Orphan),
            _ => None,
        }
    }
}

/// How an object is to be deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Options {
    /// Seconds; pods default to their own grace period, everything else to 0.
    pub grace_seconds: Option<i64>,
    /// Unset keeps the finalizers the object has.
    pub propagation: Option<Propagation>,
}

/// What a deletion comes to.
#[derive(Debug, Clone, PartialEq)]
pub enum Deletion {
    /// Nothing holds the object: remove it.
    Remove,
    /// It stays, marked, until what holds it lets go.
    Mark(Value),
    /// It is already marked just so.
    Unchanged,
}

/// Decides the deletion of `object` (of `kind`) at `now`.
#[must_use]
pub fn decide(kind: &str, object: &Value, options: Options, now: Timestamp) -> Deletion {
    let mut marked = object.clone();
    set_propagation(&mut marked, options.propagation);
    if kind == "CustomResourceDefinition" && object["metadata"]["deletionTimestamp"].is_null() {
        match &mut marked["metadata"]["finalizers"] {
            Value::Array(names) if names.contains(&CLEANUP.into()) => {}
            Value::Array(names) => names.push(CLEANUP.into()),
            none => *none = json!([CLEANUP]),
        }
    }
    let grace = if kind == "Pod" {
        pod_grace(object, options.grace_seconds)
    } else {
        0
    };
    let held = holds(kind, &marked);
    if grace == 0 && !held {
        return Deletion::Remove;
    }
    mark(kind, &mut marked, grace, now);
    if marked == *object {
        Deletion::Unchanged
    } else {
        Deletion::Mark(marked)
    }
}

/// A pod that is removed at once, marked as one whose time is over.
#[must_use]
pub fn ended(pod: &Value, now: Timestamp) -> Value {
    let mut pod = pod.clone();
    mark("Pod", &mut pod, 0, now);
    pod
}

/// Whether a marked object has nothing left that holds it, so that an update that reaches this
/// state removes it.
#[must_use]
pub fn is_released(kind: &str, object: &Value) -> bool {
    let deleting = object.pointer("/metadata/deletionTimestamp").is_some();
    let grace = object["metadata"]["deletionGracePeriodSeconds"].as_i64();
    deleting && grace.unwrap_or(0) == 0 && !holds(kind, object)
}

fn holds(kind: &str, object: &Value) -> bool {
    let any = |part: &str| object[part]["finalizers"].get(0).is_some();
    any("metadata") || (kind == "Namespace" && any("spec"))
}

fn set_propagation(object: &mut Value, propagation: Option<Propagation>) {
    let wanted = match propagation {
        None => return,
        Some(Propagation::Background) => None,
        Some(Propagation::Foreground) => Some(FOREGROUND),
        Some(Propagation::Orphan) => Some(ORPHAN),
    };
    let Some(metadata) = object.get_mut("metadata").and_then(Value::as_object_mut) else {
        return;
    };
    let mut finalizers: Vec<Value> = metadata
        .get("finalizers")
        .and_then(Value::as_array)
        .cloned()
        .unwrap_or_default();
    let wanted = wanted.map(Value::from);
    finalizers.retain(|finalizer| {
        (*finalizer != FOREGROUND && *finalizer != ORPHAN) || Some(finalizer) == wanted.as_ref()
    });
    finalizers.extend(wanted.filter(|wanted| !finalizers.contains(wanted)));
    if finalizers.is_empty() {
        metadata.remove("finalizers");
    } else {
        metadata.insert("finalizers".into(), Value::Array(finalizers));
    }
}

/// Seconds a pod gets. One that never started, or has ended, needs none. A deletion that runs can
/// be hurried, by who names a time, and not slowed.
fn pod_grace(pod: &Value, asked: Option<i64>) -> i64 {
    let text = |path: &str| pod.pointer(path).and_then(Value::as_str).unwrap_or("");
    let number = |path: &str| pod.pointer(path).and_then(Value::as_i64);
    let ended = matches!(text("/status/phase"), "Succeeded" | "Failed");
    if text("/spec/nodeName").is_empty() || ended {
        return 0;
    }
    // Kubernetes reads a negative time as one second.
    let seconds = |seconds: i64| if seconds < 0 { 1 } else { seconds };
    match (asked, number("/metadata/deletionGracePeriodSeconds")) {
        (Some(asked), Some(given)) => seconds(asked).min(given),
        (None, Some(given)) => given,
        (Some(asked), None) => seconds(asked),
        (None, None) => {
            let own = number("/spec/terminationGracePeriodSeconds");
            seconds(own.unwrap_or(DEFAULT_GRACE_SECONDS))
        }
    }
}

fn mark(kind: &str, object: &mut Value, grace: i64, now: Timestamp) {
    let Some(metadata) = object.get_mut("metadata").and_then(Value::as_object_mut) else {
        return;
    };
    let given = metadata
        .get("deletionGracePeriodSeconds")
        .and_then(Value::as_i64)
        .unwrap_or(0);
    let before = metadata
        .get("deletionTimestamp")
        .and_then(Value::as_str)
        .and_then(|time| time.parse::<Timestamp>().ok());
    let end = match before {
        None => Some((after(now, grace), grace)),
        Some(end) if grace < given => Some(hurried(end, given, grace, now)),
        Some(_) => None,
    };
    if let Some((end, grace)) = end {
        let end = end.strftime("%Y-%m-%dT%H:%M:%SZ").to_string();
        metadata.insert("deletionTimestamp".into(), json!(end));
        metadata.insert("deletionGracePeriodSeconds".into(), json!(grace));
    }
    if before.is_none()
        && let Some(generation) = metadata.get("generation").and_then(Value::as_i64)
    {
        metadata.insert("generation".into(), json!(generation + 1));
    }
    if kind == "Namespace" {
        object["status"]["phase"] = json!("Terminating");
    }
}

/// The end of a deletion that was to end at `end`, `given` seconds after its beginning, and now has
/// `grace` seconds. Where those are over it ends now, and the node still has a second to say that
/// it did.
fn hurried(end: Timestamp, given: i64, grace: i64, now: Timestamp) -> (Timestamp, i64) {
    let end = after(end, grace - given);
    if end < now {
        (now, grace.min(1))
    } else {
        (end, grace)
    }
}

fn after(time: Timestamp, seconds: i64) -> Timestamp {
    time.checked_add(SignedDuration::from_secs(seconds))
        .unwrap_or(Timestamp::MAX)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn now() -> Timestamp {
        "2026-01-01T00:00:00Z".parse().unwrap()
    }

    fn grace(seconds: i64) -> Options {
        Options {
            grace_seconds: Some(seconds),
            ..Options::default()
        }
    }

    fn delete(kind: &str, object: &Value) -> Deletion {
        decide(kind, object, Options::default(), now())
    }

    #[track_caller]
    fn marked_object(deletion: Deletion) -> Value {
        match deletion {
            Deletion::Mark(object) => object,
            other => panic!("not marked: {other:?}"),
        }
    }

    fn running_pod() -> Value {
        json!({
            "metadata": {"name": "p", "generation": 1},
            "spec": {"nodeName": "n", "terminationGracePeriodSeconds": 30}, "status": {"phase": "Running"},
        })
    }

    #[test]
    fn an_object_that_nothing_holds_goes_at_once() {
        let map = json!({"metadata": {"name": "c"}});
        assert_eq!(delete("ConfigMap", &map), Deletion::Remove);
    }

    #[test]
    fn a_running_pod_is_marked_with_its_grace_and_a_second_deletion_only_shortens_it() {
        let marked = marked_object(delete("Pod", &running_pod()));
        assert_eq!(
            marked["metadata"]["deletionTimestamp"],
            "2026-01-01T00:00:30Z"
        );
        assert_eq!(
            decide("Pod", &marked, grace(60), now()),
            Deletion::Unchanged
        );
        let again = marked_object(decide("Pod", &marked, grace(5), now()));
        assert_eq!(again["metadata"]["deletionGracePeriodSeconds"], 5);
        assert_eq!(
            again["metadata"]["deletionTimestamp"],
            "2026-01-01T00:00:05Z"
        );
        assert_eq!(again["metadata"]["generation"], 2);
        let late = "2026-01-01T00:00:20Z".parse().unwrap();
        let late = marked_object(decide("Pod", &marked, grace(5), late));
        assert_eq!(
            late["metadata"]["deletionTimestamp"],
            "2026-01-01T00:00:20Z"
        );
        assert_eq!(late["metadata"]["deletionGracePeriodSeconds"], 1);
        assert_eq!(decide("Pod", &marked, grace(0), now()), Deletion::Remove);
    }

    #[test]
    fn who_names_no_time_leaves_a_deletion_that_runs_as_it_is() {
        let marked = marked_object(decide("Pod", &running_pod(), grace(600), now()));
        let again = delete("Pod", &marked);
        assert_eq!(again, Deletion::Unchanged);
    }

    #[test]
    fn a_pod_without_a_node_or_at_its_end_goes_at_once() {
        let mut pod = running_pod();
        pod["status"]["phase"] = json!("Succeeded");
        assert_eq!(delete("Pod", &pod), Deletion::Remove);
        let unplaced = json!({"metadata": {"name": "p"}, "spec": {}});
        assert_eq!(delete("Pod", &unplaced), Deletion::Remove);
    }

    #[test]
    fn finalizers_and_policies_hold_an_object() {
        let object = json!({"metadata": {"name": "d"}});
        for (propagation, finalizer) in [
            (Propagation::Foreground, FOREGROUND),
            (Propagation::Orphan, ORPHAN),
        ] {
            let options = Options {
                propagation: Some(propagation),
                ..Options::default()
            };
            let marked = marked_object(decide("Deployment", &object, options, now()));
            assert_eq!(marked["metadata"]["finalizers"], json!([finalizer]));
            assert!(!is_released("Deployment", &marked));
        }
    }

    #[test]
    fn a_namespace_waits_for_its_content() {
        let namespace = json!({"metadata": {"name": "n"}, "spec": {"finalizers": ["kubernetes"]}, "status": {"phase": "Active"}});
        let mut marked = marked_object(delete("Namespace", &namespace));
        assert_eq!(marked["status"]["phase"], "Terminating");
        assert!(!is_released("Namespace", &marked));
        marked["spec"]["finalizers"] = json!([]);
        assert!(is_released("Namespace", &marked));
    }
}
