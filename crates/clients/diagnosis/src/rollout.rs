//! How far the rollout of a workload has come, in kubectl's words.

pub(crate) mod config;
mod sets;

use crate::fields;
use pontoon_api::rollout::{ROLLED_BACK, TRIAL};
use serde_json::Value;

/// How far it has come.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Progressed {
    /// To the end; in words.
    Done(String),
    /// Not yet; in words.
    Waiting(String),
}

/// How far a Deployment, StatefulSet or DaemonSet has come; an error when it will not come further.
pub fn of(workload: &Value) -> Result<Progressed, String> {
    match fields::text(workload, "/kind") {
        "StatefulSet" => Ok(sets::of_stateful_set(workload)),
        "DaemonSet" => Ok(sets::of_daemon_set(workload)),
        _ => of_deployment(workload),
    }
}

/// What is waited for, without the words before and after it.
pub fn gist(waiting: &str) -> String {
    let what = waiting
        .split_once("rollout to finish: ")
        .map_or(waiting, |(_, what)| what);
    what.trim_end_matches('.').replacen("Waiting", "waiting", 1)
}

/// Why the last change of a Deployment was rolled back, if it was.
pub fn rolled_back(deployment: &Value) -> Option<&str> {
    deployment["metadata"]["annotations"][ROLLED_BACK].as_str()
}

/// Whether a Deployment's canary is available, and waits for its time or for a person.
pub(crate) fn holds_canary(deployment: &Value) -> bool {
    let reason = fields::condition(deployment, TRIAL).map(|it| fields::text(it, "/reason"));
    matches!(reason, Some("CanaryWatched" | "CanaryAwaitsPromotion"))
}

/// The share of the pods that have the new revision, such as `[##........] 1 of 5 pods`.
fn bar(updated: i64, all: i64) -> String {
    let cells: String = (0..10)
        .map(|cell| {
            if all.saturating_mul(cell) < updated.saturating_mul(10) {
                '#'
            } else {
                '.'
            }
        })
        .collect();
    format!("[{cells}] {updated} of {all} pods")
}

/// How far a Deployment has come; an error when it will not come further.
pub fn of_deployment(deployment: &Value) -> Result<Progressed, String> {
    let name = fields::name(deployment);
    let number = |pointer: &str| fields::integer(deployment, pointer).unwrap_or(0);
    if number("/metadata/generation") > number("/status/observedGeneration") {
        return Ok(Progressed::Waiting(
            "Waiting for deployment spec update to be observed...".to_owned(),
        ));
    }
    if crate::sleep::is_asleep(deployment) {
        return Ok(Progressed::Done(format!(
            "deployment {name:?} successfully rolled out; it sleeps until the next request"
        )));
    }
    let stuck = fields::condition(deployment, "Progressing")
        .is_some_and(|condition| fields::text(condition, "/reason") == "ProgressDeadlineExceeded");
    let trial = fields::condition(deployment, TRIAL);
    let returns = trial.is_some()
        && deployment["metadata"]["annotations"]["rollout.pontoon/auto-rollback"] == "true";
    if stuck && !returns {
        return Err(format!(
            "deployment {name:?} exceeded its progress deadline"
        ));
    }
    let wanted = fields::integer(deployment, "/spec/replicas").unwrap_or(1);
    let updated = number("/status/updatedReplicas");
    let available = number("/status/availableReplicas");
    let old = number("/status/replicas") - updated;
    let waiting = |what: String| {
        Ok(Progressed::Waiting(format!(
            "Waiting for deployment {name:?} rollout to finish: {what}..."
        )))
    };
    if let Some(trial) = trial {
        return waiting(format!(
            "{} at {}",
            bar(updated, updated + old),
            fields::text(trial, "/message")
        ));
    }
    if updated < wanted {
        return waiting(format!(
            "{updated} out of {wanted} new replicas have been updated"
        ));
    }
    if old > 0 {
        return waiting(format!("{old} old replicas are pending termination"));
    }
    if available < updated {
        return waiting(format!(
            "{available} of {updated} updated replicas are available"
        ));
    }
    Ok(Progressed::Done(format!(
        "deployment {name:?} successfully rolled out"
    )))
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
        let waiting = |text: &str| Ok(Progressed::Waiting(text.to_owned()));
        assert_eq!(
            of_deployment(&deployment(2, [1, 1, 1, 1])),
            waiting("Waiting for deployment spec update to be observed...")
        );
        assert_eq!(
            of_deployment(&deployment(1, [3, 3, 1, 3])),
            waiting(
                "Waiting for deployment \"web\" rollout to finish: 1 out of 3 new replicas have been updated..."
            )
        );
        assert_eq!(
            of_deployment(&deployment(1, [3, 4, 3, 3])),
            waiting(
                "Waiting for deployment \"web\" rollout to finish: 1 old replicas are pending termination..."
            )
        );
        assert_eq!(
            of_deployment(&deployment(1, [3, 3, 3, 2])),
            waiting(
                "Waiting for deployment \"web\" rollout to finish: 2 of 3 updated replicas are available..."
            )
        );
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
