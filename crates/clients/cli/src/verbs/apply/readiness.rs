//! `apply --wait`: until what was applied does its work.

use crate::{
    console::Console,
    error::CliError,
    exit, fields,
    progress::Progress,
    pulls,
    session::{Found, Session},
    verbs::rollout::status,
    watching::{self, Watched},
};
use serde_json::Value;
use std::{fmt, ops::ControlFlow, time::Duration};
use tokio::{sync::watch, time::Instant};

/// Waits for each in turn; all share one time limit.
pub async fn wait(
    session: &Session,
    console: &mut Console,
    applied: &[(Found, &'static str)],
    timeout: Duration,
) -> Result<u8, CliError> {
    let end = Instant::now() + timeout;
    let progress = Progress::new(console.terminal(), "waiting".to_owned());
    for (found, _) in applied {
        let name = fields::name(&found.value);
        let shown = format!("{}/{name}", found.resource.qualified_kind());
        let watched = Watched {
            resource: found.resource.clone(),
            namespace: fields::namespace(&found.value).to_owned(),
            name: name.to_owned(),
        };
        let left = end.saturating_duration_since(Instant::now());
        let awaited = watch::Sender::new(Awaited::default());
        let ready = watching::until(session, &watched, Some(left), |object| {
            let Some(object) = object else {
                return Err(CliError::usage(format!(
                    "{shown} was deleted before it was ready"
                )));
            };
            if let Some(why) = status::rolled_back(object)
                && object["spec"]["template"] != found.value["spec"]["template"]
            {
                return Err(CliError::usage(format!("{shown}: {why}")));
            }
            match readiness(fields::built_in_kind(object), object)? {
                Readiness::Ready => Ok(ControlFlow::Break(())),
                Readiness::Waiting(why) => {
                    awaited.send_modify(|awaited| awaited.state = why);
                    Ok(ControlFlow::Continue(()))
                }
            }
        });
        let ready = tokio::select! {
            ready = ready => ready?,
            never = Box::pin(show(session, found, &awaited, (&progress, &shown))) => never,
        };
        if ready.is_none() {
            let last = awaited.borrow().to_string();
            return Err(CliError::hinted(
                format!("timed out waiting for {shown}: {last}"),
                format!("`pontoon why {shown}` explains what it waits for"),
            ));
        }
        progress.pause(|| console.line(&format!("{shown} ready")))?;
    }
    Ok(exit::OK)
}

/// What an object waits for.
#[derive(Debug, Default)]
struct Awaited {
    /// What the object itself says.
    state: String,
    /// What one of its pods says of a pull.
    pull: Option<String>,
}

impl fmt::Display for Awaited {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.pull {
            Some(pull) => write!(f, "{pull}; {}", self.state),
            None => f.write_str(&self.state),
        }
    }
}

/// Shows what an object waits for, until this is dropped. Its pods are watched only if it waits.
async fn show<T>(
    session: &Session,
    found: &Found,
    awaited: &watch::Sender<Awaited>,
    (progress, shown): (&Progress, &str),
) -> T {
    let (mut changes, mut first) = (awaited.subscribe(), awaited.subscribe());
    changes.mark_changed();
    let draw = async {
        while changes.changed().await.is_ok() {
            let text = changes.borrow_and_update().to_string();
            if !text.is_empty() {
                progress.set(format!("{shown}: {text}"));
            }
        }
    };
    let follow = async {
        if first.wait_for(|now| !now.state.is_empty()).await.is_ok() {
            let tell = |pull| awaited.send_modify(|awaited| awaited.pull = pull);
            pulls::follow(session, found, tell).await;
        }
    };
    tokio::join!(draw, follow);
    std::future::pending().await
}

#[derive(Debug, PartialEq, Eq)]
enum Readiness {
    Ready,
    Waiting(String),
}

fn readiness(kind: &str, object: &Value) -> Result<Readiness, CliError> {
    Ok(match kind {
        "Deployment" | "StatefulSet" | "DaemonSet" => {
            match status::of(object).map_err(CliError::usage)? {
                status::Progressed::Done(_) => Readiness::Ready,
                status::Progressed::Waiting(text) => Readiness::Waiting(status::gist(&text)),
            }
        }
        "Job" => {
            let holds = |kind| {
                fields::condition(object, kind).filter(|condition| condition["status"] == "True")
            };
            if let Some(failure) = holds("Failed") {
                let (name, why) = (fields::name(object), fields::text(failure, "/message"));
                return Err(CliError::usage(format!("job {name:?} failed: {why}")));
            }
            match holds("Complete")
                .or(holds("Suspended").filter(|_| fields::is_true(object, "/spec/suspend")))
            {
                Some(_) => Readiness::Ready,
                None => Readiness::Waiting("not complete".to_owned()),
            }
        }
        "ReplicaSet" | "ReplicationController" => {
            let wanted = fields::integer(object, "/spec/replicas").unwrap_or(1);
            let ready = fields::integer(object, "/status/readyReplicas").unwrap_or(0);
            if ready >= wanted {
                Readiness::Ready
            } else {
                Readiness::Waiting(format!("{ready} of {wanted} replicas are ready"))
            }
        }
        "Pod" => {
            let ready = fields::condition(object, "Ready")
                .is_some_and(|condition| fields::text(condition, "/status") == "True");
            match fields::text(object, "/status/phase") {
                "Failed" => {
                    return Err(CliError::usage(format!(
                        "pod {:?} failed",
                        fields::name(object)
                    )));
                }
                "Succeeded" => Readiness::Ready,
                _ if ready => Readiness::Ready,
                _ if let Some(pull) = pulls::of_pod(object) => Readiness::Waiting(pull),
                "" => Readiness::Waiting("pending".to_owned()),
                phase => Readiness::Waiting(phase.to_lowercase()),
            }
        }
        _ => Readiness::Ready,
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use serde_json::json;

    #[test]
    fn each_kind_is_ready_in_its_own_way() {
        let ready =
            |kind: &str, object: Value| readiness(kind, &object).unwrap() == Readiness::Ready;
        assert!(ready("ConfigMap", json!({})));
        assert!(!ready("Pod", json!({"status": {"phase": "Running"}})));
        assert!(ready(
            "Pod",
            json!({"status": {"conditions": [{"type": "Ready", "status": "True"}]}})
        ));
        assert!(ready("Pod", json!({"status": {"phase": "Succeeded"}})));
        assert!(readiness("Pod", &json!({"status": {"phase": "Failed"}})).is_err());
        assert!(!ready(
            "ReplicaSet",
            json!({"spec": {"replicas": 2}, "status": {"readyReplicas": 1}})
        ));
        assert!(ready("ReplicaSet", json!({"spec": {"replicas": 0}})));
    }
}
