//! Whether a change does its work, and what it waits for until then.

pub(crate) mod trial;

pub use trial::Trial;

use crate::{
    Snapshot, claim, fields,
    finding::Printable,
    lookup::{Look, Pass},
    pod, pulls,
    rollout::{self, Progressed},
    routing,
    verdict::{holds, is_deleted, said},
};
use jiff::Timestamp;
use serde_json::Value;

/// How far a change has come.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Progress {
    /// It does its work.
    Done,
    /// What it waits for.
    Waiting(String),
    /// Why it will not come further.
    Failed(String),
}

/// What holds a pod up.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Obstacle {
    /// A sentence that stays the same while the obstacle does.
    pub summary: String,
    /// Whether something failed. Otherwise time may be all that is needed.
    pub is_fault: bool,
}

/// What holds a pod up, as far as its own status tells.
pub fn obstacle(pod: &Value, now: Timestamp) -> Option<Obstacle> {
    if is_deleted(pod) || pod::has_ended(pod) || pod::is_ready(pod) {
        return None;
    }
    let name = fields::name(pod);
    let (summary, is_fault) = match pulls::of_pod(pod) {
        Some(pull) => (
            format!("{pull} (pod {name})"),
            pod::statuses(pod).any(|status| pulls::failure(status).is_some()),
        ),
        None => {
            let nothing = Snapshot::default();
            let pass = Pass::new(&nothing, now, None);
            let story = pod::state(&Look::new(&pass), pod);
            let has_crashed = pod::crashed(pod).is_some();
            // The reasons of a crash tell its age.
            let state = if has_crashed {
                story.headline
            } else {
                story.in_short()
            };
            let is_refused = fields::condition(pod, "PodScheduled")
                .is_some_and(|scheduled| scheduled["status"] == "False")
                && !pod::awaits_only_time(pod);
            let cannot_start = pod::statuses(pod).any(pod::cannot_start);
            (
                format!("pod {name} {}", state.trim_end_matches('.')),
                has_crashed || is_refused || cannot_start,
            )
        }
    };
    Some(Obstacle {
        summary: Printable(&summary).to_string(),
        is_fault,
    })
}

pub(crate) fn progress(look: &Look<'_>, applied: &Value, present: &Value) -> Progress {
    let waiting = |text: &str| Progress::Waiting(text.to_owned());
    if applied["metadata"]["uid"] != present["metadata"]["uid"] {
        return Progress::Failed("it was deleted and created again".to_owned());
    }
    let is_behind = fields::integer(present, "/status/observedGeneration")
        .is_some_and(|seen| Some(seen) < fields::integer(present, "/metadata/generation"));
    match fields::built_in_kind(present) {
        "Deployment" | "StatefulSet" | "DaemonSet" => workload(look, applied, present),
        "Job" => match holds(present, "Failed") {
            Some(failure) => Progress::Failed(format!("the job failed: {}", said(failure))),
            None if holds(present, "Complete").is_some() => Progress::Done,
            None if holds(present, "Suspended").is_some()
                && fields::is_true(present, "/spec/suspend") =>
            {
                Progress::Done
            }
            None => waiting("not complete"),
        },
        "ReplicaSet" | "ReplicationController" => {
            let wanted = fields::integer(present, "/spec/replicas").unwrap_or(1);
            match fields::integer(present, "/status/readyReplicas").unwrap_or(0) {
                _ if is_behind => waiting("its controller has not seen the change"),
                ready if ready >= wanted => Progress::Done,
                ready => waiting(&format!("{ready} of {wanted} replicas are ready")),
            }
        }
        "Pod" => match fields::text(present, "/status/phase") {
            "Failed" => Progress::Failed("the pod failed".to_owned()),
            "Succeeded" => Progress::Done,
            _ if is_behind => waiting("its node has not seen the change"),
            _ if pod::is_ready(present) => Progress::Done,
            _ => waiting("not ready"),
        },
        "PersistentVolumeClaim" if present["status"]["phase"] != "Bound" => {
            match claim::story(look, present) {
                story if story.is_ill() => waiting(
                    story
                        .headline
                        .trim_start_matches("waits: ")
                        .trim_end_matches('.'),
                ),
                _ => Progress::Done,
            }
        }
        "Ingress" => routing::awaited(look, present).map_or(Progress::Done, Progress::Waiting),
        _ => Progress::Done,
    }
}

fn workload(look: &Look<'_>, applied: &Value, present: &Value) -> Progress {
    // The message names the revision, so that of an earlier rollback is another one.
    if let Some(why) = rollout::rolled_back(present)
        && rollout::rolled_back(applied) != Some(why)
    {
        return Progress::Failed(why.to_owned());
    }
    let [ours, theirs] = [applied, present].map(|it| &it["spec"]["template"]["spec"]);
    if !contains(theirs, ours) {
        return Progress::Failed("somebody else has changed its pods' template since".to_owned());
    }
    if let Some(source) = rollout::config::pending(look, present) {
        return Progress::Waiting(format!("the rollout for {source} has not begun"));
    }
    match rollout::of(present) {
        Ok(Progressed::Done(_)) => Progress::Done,
        Ok(Progressed::Waiting(text)) => Progress::Waiting(rollout::gist(&text)),
        Err(why) => Progress::Failed(why),
    }
}

/// Whether a value has all that another has. An operator may add to what was applied.
fn contains(whole: &Value, part: &Value) -> bool {
    match (whole, part) {
        _ if whole == part => true,
        (Value::Object(_), Value::Object(part)) => {
            part.iter().all(|(key, value)| contains(&whole[key], value))
        }
        (Value::Array(whole), Value::Array(part)) => {
            let mut rest = whole.iter();
            part.iter().all(|item| rest.any(|it| contains(it, item)))
        }
        _ => false,
    }
}
