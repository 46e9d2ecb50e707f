//! The rollout of a workload that is given as JSON, in kubectl's words.
#![allow(deprecated)]

use crate::{fields, object::Object, wording::Rollout};
use pontoon_api::rollout::ROLLED_BACK;
use serde_json::Value;

/// How far it has come.
#[derive(Debug, Clone, PartialEq, Eq)]
#[deprecated(note = "use `pontoon rollout status`")]
pub enum Progressed {
    /// To the end; in words.
    Done(String),
    /// Not yet; in words.
    Waiting(String),
}

/// How far a Deployment, StatefulSet or DaemonSet has come; an error when it will not come further.
#[deprecated(note = "use `pontoon rollout status`")]
pub fn of(workload: &Value) -> Result<Progressed, String> {
    match fields::text(workload, "/kind") {
        kind @ ("StatefulSet" | "DaemonSet") => of_kind(kind, workload),
        _ => of_deployment(workload),
    }
}

/// How far a Deployment has come; an error when it will not come further.
#[deprecated(note = "use `pontoon rollout status`")]
pub fn of_deployment(deployment: &Value) -> Result<Progressed, String> {
    of_kind("Deployment", deployment)
}

/// What is waited for, without the words before and after it.
#[deprecated(note = "use `pontoon rollout status`")]
pub fn gist(waiting: &str) -> String {
    let what = waiting
        .split_once("rollout to finish: ")
        .map_or(waiting, |(_, what)| what);
    what.trim_end_matches('.').replacen("Waiting", "waiting", 1)
}

/// Why the last change of a Deployment was rolled back, if it was.
#[deprecated(note = "use `pontoon rollout status`")]
pub fn rolled_back(deployment: &Value) -> Option<&str> {
    deployment["metadata"]["annotations"][ROLLED_BACK].as_str()
}

fn of_kind(kind: &str, workload: &Value) -> Result<Progressed, String> {
    let rollout = Rollout::of(&Object::decode_value(("apps/v1", kind), workload));
    let line = rollout.status_line(kind, fields::name(workload));
    match rollout {
        Rollout::DeadlineExceeded { .. } => Err(line),
        _ if rollout.is_waiting() => Ok(Progressed::Waiting(line)),
        _ => Ok(Progressed::Done(line)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn deployment(generation: i64, numbers: [i64; 4]) -> Value {
        let [wanted, replicas, updated, available] = numbers;
        json!({"metadata": {"name": "web", "generation": generation}, "spec": {"replicas": wanted},
               "status": {"observedGeneration": 1, "replicas": replicas, "updatedReplicas": updated,
                          "availableReplicas": available}})
    }

    #[test]
    fn progress_reads_as_kubectl_prints_it() {
        let unseen = "Waiting for deployment spec update to be observed...";
        let progress = of_deployment(&deployment(2, [1, 1, 1, 1]));
        assert_eq!(progress, Ok(Progressed::Waiting(unseen.to_owned())));
        for (numbers, what) in [
            ([3, 3, 1, 3], "1 out of 3 new replicas have been updated"),
            ([3, 4, 3, 3], "1 old replicas are pending termination"),
            ([3, 3, 3, 2], "2 of 3 updated replicas are available"),
        ] {
            let line = format!("Waiting for deployment \"web\" rollout to finish: {what}...");
            let progress = of_deployment(&deployment(1, numbers));
            assert_eq!(progress, Ok(Progressed::Waiting(line)));
        }
        assert_eq!(
            of_deployment(&deployment(1, [3, 3, 3, 3])),
            Ok(Progressed::Done(
                "deployment \"web\" successfully rolled out".to_owned()
            ))
        );
    }

    #[test]
    fn a_missed_deadline_is_an_error() {
        let mut stuck = deployment(1, [3, 3, 1, 3]);
        stuck["status"]["conditions"] =
            json!([{"type": "Progressing", "reason": "ProgressDeadlineExceeded"}]);
        assert_eq!(
            of_deployment(&stuck),
            Err("deployment \"web\" exceeded its progress deadline".to_owned())
        );
    }
}
