//! Starts the replacement of a serving pod before that pod goes, where two may run.
//!
//! Each spare is a successor as in `rebalance`. The server evicts the old pod when the spare is
//! available, or deletes the spare, also after this command has ended.

use crate::{
    console::Console,
    diagnosis::Faults,
    error::CliError,
    fields,
    limits::SPARE_PLACEMENT_WAIT,
    session::{Found, Session},
    subjects::Subject,
    verbs::rebalance::{snapshot, successor},
    watching,
};
use futures::future::join_all;
use k8s_openapi::api::core::v1::{Pod, PodSpec};
use pontoon_diagnosis::wait::obstacle;
use serde_json::Value;
use std::time::Duration;
use tokio::time::Instant;

/// Replaces those of `pods` that get a spare, and leaves the others to be evicted. The error names
/// each pod whose spare had a node and did not start.
pub(super) async fn replace(
    session: &Session,
    console: &mut Console,
    node: &str,
    pods: &[Found],
    end: Option<Instant>,
) -> Result<(), CliError> {
    let (mut wanting, mut placements) = (Vec::new(), Vec::new());
    for pod in pods {
        let created = match manifest(session, pod).await {
            Ok(None) => continue,
            Ok(Some(spare)) => successor::create(session, &spare).await?,
            Err(error) => Err(error.to_string()),
        };
        wanting.push(pod);
        placements.push(placed(session, fields::namespace(&pod.value), created));
    }
    let spares = join_all(placements).await;
    let mut staying = Vec::new();
    for (pod, spare) in wanting.into_iter().zip(spares) {
        let (namespace, name) = (fields::namespace(&pod.value), fields::name(&pod.value));
        let without = format!("pod {namespace}/{name} goes without a spare");
        let spare = match spare {
            Ok(spare) => spare,
            Err(why) => {
                console.note(&format!("{without}: {why}"));
                continue;
            }
        };
        console.note(&format!(
            "pod {namespace}/{name} serves until its spare {spare} is ready"
        ));
        let (mut faults, mut is_ready) = (Faults::default(), false);
        let tell = |spare: &Value| {
            is_ready = fields::pod_ready(spare).is_some();
            let obstacle = obstacle(spare, session.now());
            if let Some(fault) = faults.news(obstacle.as_ref()) {
                console.note(&format!("{fault} (--no-spares does not wait for it)"));
            }
        };
        let left = end.map(|end| end.saturating_duration_since(Instant::now()));
        let outcome = successor::finish(session, namespace, &spare, left, tell).await?;
        let Err(why) = outcome else { continue };
        if is_ready {
            // The eviction names the budget, if one holds the pod.
            console.note(&format!("{without}: {why}"));
            continue;
        }
        // A rollout, or the spare of an interrupted drain, may have replaced it.
        let present = session.find_in(&pod.resource, namespace, name).await?;
        if present.is_some_and(|it| serves(&it.value)) {
            staying.push(format!("\n  {namespace}/{name}: {why}"));
        }
    }
    if staying.is_empty() {
        return Ok(());
    }
    Err(CliError::hinted(
        format!(
            "unable to drain node {node:?}: pods stay because their spares did not start:{}",
            staying.concat()
        ),
        format!(
            "--no-spares --no-prefetch evicts them all the same; `{} uncordon {node}` undoes the cordon",
            session.program()
        ),
    ))
}

/// The name of a spare once it has a node, or why there is none. One without a node is deleted.
async fn placed(
    session: &Session,
    namespace: &str,
    created: Result<String, String>,
) -> Result<String, String> {
    let name = created?;
    let watched = Subject::new(&session.builtin("pods"), namespace, &name);
    let decide = |spare: Option<&Value>| Ok(spare.map_or(Some(false), has_node));
    let answer = watching::until(session, &watched, Some(SPARE_PLACEMENT_WAIT), decide).await;
    if matches!(answer, Ok(Some(true))) {
        return Ok(name);
    }
    // If this user may not delete it, the server does when the old pod goes.
    let deleted = successor::finish(session, namespace, &name, Some(Duration::ZERO), |_| {}).await;
    deleted.map_err(|error| error.to_string())?
}

/// `None` until the scheduler has decided.
fn has_node(pod: &Value) -> Option<bool> {
    let is_bound = !fields::text(pod, "/spec/nodeName").is_empty();
    let is_refused =
        fields::condition(pod, "PodScheduled").is_some_and(|it| it["status"] == "False");
    (is_bound || is_refused).then_some(is_bound)
}

fn serves(pod: &Value) -> bool {
    fields::pod_ready(pod).is_some() && pod.pointer("/metadata/deletionTimestamp").is_none()
}

/// The spare of a pod, if it needs and may have one.
async fn manifest(session: &Session, found: &Found) -> Result<Option<Value>, CliError> {
    if !serves(&found.value) || !may_run_twice(&found.value["spec"]) {
        return Ok(None);
    }
    let Some(set) = controller(session, &found.value, ("ReplicaSet", "replicasets")).await? else {
        return Ok(None);
    };
    if fields::controller(&set).is_some() {
        let deployment = controller(session, &set, ("Deployment", "deployments")).await?;
        if !deployment.as_ref().is_some_and(snapshot::surges) {
            return Ok(None);
        }
    }
    let template = &set["spec"]["template"]["spec"];
    if !fields::text(template, "/nodeName").is_empty() || !may_run_twice(template) {
        return Ok(None);
    }
    Ok(Some(successor::manifest(&set, &found.typed::<Pod>()?)))
}

/// The drain has checked already whether the data of emptyDirs may go.
fn may_run_twice(spec: &Value) -> bool {
    serde_json::from_value::<PodSpec>(spec.clone())
        .is_ok_and(|spec| snapshot::judge_spec(&spec, true).is_ok())
}

/// An object's controller, if that is of this kind.
async fn controller(
    session: &Session,
    object: &Value,
    (kind, resource): (&str, &str),
) -> Result<Option<Value>, CliError> {
    let Some(owner) = fields::controller(object).filter(|it| it["kind"] == kind) else {
        return Ok(None);
    };
    let (namespace, name) = (fields::namespace(object), fields::text(owner, "/name"));
    let found = session
        .find_in(&session.builtin(resource), namespace, name)
        .await?;
    Ok(found
        .map(|it| it.value)
        .filter(|it| it["metadata"]["uid"] == owner["uid"]))
}
