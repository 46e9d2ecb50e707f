//! Starts the replacement of a serving pod before that pod goes, where two may run.
//!
//! Each spare is a successor as in `rebalance`. The server evicts the old pod when the spare is
//! available, or deletes the spare, also after this command has ended.

use crate::{
    console::Console,
    error::CliError,
    limits::SPARE_PLACEMENT_WAIT,
    verbs::rebalance::successor::{self, Failure, Outcome},
};
use futures::future::join_all;
use k8s_openapi::Resource;
use k8s_openapi::api::apps::v1::{Deployment, ReplicaSet};
use k8s_openapi::api::core::v1::{Pod, PodCondition, PodSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use pontoon_api::decode;
use pontoon_api::internal::surge;
use pontoon_diagnosis::{fields, wait::obstacle};
use pontoon_operations::internal::{
    Found, Session, Subject, controller_reference, diagnosis::Faults, watching,
};
use pontoon_types::internal::suggest;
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
            Err(error) => Err(Failure::from(error)),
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
        if let Some(present) = present
            && serves(&present.typed()?)
        {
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
            "--no-spares --no-prefetch evicts them all the same; `{command}` undoes the cordon",
            command = suggest!(session.program() => "uncordon {}", node)
        ),
    ))
}

/// The name of a spare once it has a node, or why there is none. One without a node is deleted.
async fn placed(session: &Session, namespace: &str, created: Outcome) -> Outcome {
    let name = created?;
    let watched = Subject::new(&session.builtin("pods"), namespace, &name);
    let decide = |spare: Option<&Value>| {
        let spare = spare.and_then(|it| decode::typed::<Pod>(it).ok());
        Ok(spare.as_ref().map_or(Some(false), has_node))
    };
    let answer =
        watching::until::<_, CliError>(session, &watched, Some(SPARE_PLACEMENT_WAIT), decide).await;
    if matches!(answer, Ok(Some(true))) {
        return Ok(name);
    }
    // If this user may not delete it, the server does when the old pod goes.
    successor::finish(session, namespace, &name, Some(Duration::ZERO), |_| {}).await?
}

/// `None` until the scheduler has decided.
fn has_node(pod: &Pod) -> Option<bool> {
    let is_bound = pod.spec.as_ref().is_some_and(names_node);
    let is_refused = conditions(pod).any(|it| it.type_ == "PodScheduled" && it.status == "False");
    (is_bound || is_refused).then_some(is_bound)
}

fn names_node(spec: &PodSpec) -> bool {
    spec.node_name.as_ref().is_some_and(|it| !it.is_empty())
}

fn serves(pod: &Pod) -> bool {
    pontoon_types::pod::is_ready(conditions(pod)) && pod.metadata.deletion_timestamp.is_none()
}

fn conditions(pod: &Pod) -> impl Iterator<Item = &PodCondition> {
    pod.status
        .iter()
        .flat_map(|it| it.conditions.iter().flatten())
}

/// The spare of a pod, if it needs and may have one. The drain has checked already whether the data
/// of emptyDirs may go.
async fn manifest(session: &Session, found: &Found) -> Result<Option<Value>, CliError> {
    // Boxed, because they would make every caller's future large.
    let pod = Box::new(found.typed::<Pod>()?);
    if !serves(&pod) || !pod.spec.as_ref().is_some_and(surge::may_run_twice) {
        return Ok(None);
    }
    let Some(owner) = controller::<ReplicaSet>(session, &pod.metadata).await? else {
        return Ok(None);
    };
    let set = Box::new(owner.typed::<ReplicaSet>()?);
    if controller_reference(&set.metadata).is_some() {
        let Some(deployment) = controller::<Deployment>(session, &set.metadata).await? else {
            return Ok(None);
        };
        if !surge::allows_spares(&deployment.typed::<Deployment>()?) {
            return Ok(None);
        }
    }
    let template = set.spec.and_then(|it| it.template?.spec);
    let may_move = template.is_some_and(|it| !names_node(&it) && surge::may_run_twice(&it));
    Ok(may_move.then(|| successor::manifest(&owner.value, &pod)))
}

/// An object's controller, if that is a `K`.
async fn controller<K: Resource>(
    session: &Session,
    object: &ObjectMeta,
) -> Result<Option<Found>, CliError> {
    let Some(owner) = controller_reference(object).filter(|it| it.kind == K::KIND) else {
        return Ok(None);
    };
    let resource = session.builtin(K::URL_PATH_SEGMENT);
    let namespace = object.namespace.as_deref().unwrap_or_default();
    let found = session.find_in(&resource, namespace, &owner.name).await?;
    Ok(found.filter(|it| fields::text(&it.value, "/metadata/uid") == owner.uid))
}
