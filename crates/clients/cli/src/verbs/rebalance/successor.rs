//! One move: creates the new pod, and waits until the server has put it in the place of the old.

use super::snapshot::Movable;
use crate::{console::Console, error::CliError, progress::Progress};
use k8s_openapi::api::core::v1::Pod;
use pontoon_api::pod_metadata::SUCCESSOR;
use pontoon_client::{ClientError, DeleteOptions};
use pontoon_diagnosis::fields;
use pontoon_operations::internal::{Session, Subject, found, metadata, watching};
use serde_json::{Value, json};
use std::time::Duration;

/// The name of the new pod, or why the old one stays.
pub(crate) type Outcome = Result<String, Failure>;

/// Why a pod has no successor.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Failure {
    #[error(transparent)]
    Request(Box<CliError>),
    #[error("its successor was deleted")]
    Deleted,
    #[error("{name} was not placed ({message}), and was deleted")]
    Unschedulable { name: String, message: String },
    #[error(
        "{0} was ready, but minReadySeconds, a disruption budget or a server of an older version held it, and was deleted"
    )]
    Held(String),
    #[error("{0} was not ready in time, and was deleted")]
    NotReady(String),
}

impl From<CliError> for Failure {
    fn from(error: CliError) -> Self {
        Self::Request(Box::new(error))
    }
}

pub(super) async fn replace(
    session: &Session,
    console: &Console,
    old: &Movable<'_>,
    node: &str,
    timeout: Option<Duration>,
) -> Result<Outcome, CliError> {
    let name = match create(session, &pinned(manifest(old.set, old.pod), node)).await? {
        Ok(name) => name,
        refused => return Ok(refused),
    };
    let namespace = fields::namespace(old.set);
    let waiting = format!("waiting until pod {namespace}/{name} is ready on {node}");
    let _progress = Progress::new(console, waiting);
    finish(session, namespace, &name, timeout, |_| {}).await
}

pub(crate) async fn create(session: &Session, manifest: &Value) -> Result<Outcome, CliError> {
    let (pods, namespace) = (session.builtin("pods"), fields::namespace(manifest));
    let body = manifest.to_string().into();
    let creating = session.client.create(
        pods.target(namespace, ""),
        body,
        session.write_options(false),
    );
    let created = match creating.await {
        Ok(created) => created.object.unwrap_or_default(),
        // A quota or a policy of one namespace must not hold up the others.
        Err(error @ ClientError::Status(_)) => return Ok(Err(CliError::Server(error).into())),
        Err(error) => return Err(error.into()),
    };
    Ok(Ok(fields::name(&found(&pods, &created)?.value).to_owned()))
}

/// Waits until a successor has its place, or deletes it after `timeout`. `observe` gets its states.
pub(crate) async fn finish(
    session: &Session,
    namespace: &str,
    name: &str,
    timeout: Option<Duration>,
    mut observe: impl FnMut(&Value),
) -> Result<Outcome, CliError> {
    let pods = session.builtin("pods");
    let watched = Subject::new(&pods, namespace, name);
    let decide = |pod: Option<&Value>| {
        if let Some(pod) = pod {
            observe(pod);
        }
        Ok(outcome(pod))
    };
    if let Some(outcome) =
        watching::until::<_, CliError>(session, &watched, timeout, decide).await?
    {
        return Ok(outcome);
    }
    // It is deleted only as it was seen: the server may give it the place at this moment.
    loop {
        let pod = session
            .find_in(&pods, namespace, name)
            .await?
            .map(|pod| pod.value);
        if let Some(outcome) = outcome(pod.as_ref()) {
            return Ok(outcome);
        }
        let pod = pod.unwrap_or_default();
        observe(&pod);
        let options = DeleteOptions {
            revision: metadata(&pod)
                .resource_version
                .unwrap_or_default()
                .parse()
                .unwrap_or(1),
            ..DeleteOptions::default()
        };
        match session
            .client
            .delete(pods.target(namespace, name), options)
            .await
        {
            Ok(_) => return Ok(Err(obstacle(&pod))),
            Err(error) if error.is_conflict() || error.is_not_found() => {}
            Err(error) => return Err(error.into()),
        }
    }
}

/// `None` while the move goes on.
fn outcome(pod: Option<&Value>) -> Option<Outcome> {
    let Some(pod) = pod.filter(|pod| metadata(pod).deletion_timestamp.is_none()) else {
        return Some(Err(Failure::Deleted));
    };
    let is_done = !metadata(pod)
        .labels
        .unwrap_or_default()
        .contains_key(SUCCESSOR);
    is_done.then(|| Ok(fields::name(pod).to_owned()))
}

fn obstacle(pod: &Value) -> Failure {
    let name = fields::name(pod).to_owned();
    let condition = |kind| fields::condition(pod, kind).unwrap_or(&Value::Null);
    if condition("PodScheduled")["status"] == "False" {
        let message = fields::text(condition("PodScheduled"), "/message").to_owned();
        Failure::Unschedulable { name, message }
    } else if fields::pod_ready(pod).is_some() {
        Failure::Held(name)
    } else {
        Failure::NotReady(name)
    }
}

/// A pod of the set's template that the old pod controls.
pub(crate) fn manifest(set: &Value, old: &Pod) -> Value {
    let (template, owner) = (&set["spec"]["template"], &old.metadata);
    let mut pod = json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {
            "generateName": format!("{}-", fields::name(set)),
            "namespace": fields::namespace(set),
            "ownerReferences": [{"apiVersion": "v1", "kind": "Pod", "name": owner.name, "uid": owner.uid, "controller": true}],
        },
        "spec": template["spec"],
    });
    for member in ["labels", "annotations", "finalizers"] {
        if let Some(value) = template["metadata"].get(member) {
            pod["metadata"][member] = value.clone();
        }
    }
    pod["metadata"]["labels"][SUCCESSOR] = "true".into();
    pod
}

/// Like the pod of a DaemonSet it names its node by affinity, so that the scheduler still checks
/// that it fits.
fn pinned(mut pod: Value, node: &str) -> Value {
    let required = &mut pod["spec"]["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"];
    let mut terms = fields::list(required, "/nodeSelectorTerms").to_vec();
    if terms.is_empty() {
        terms.push(json!({}));
    }
    for term in &mut terms {
        let mut names = fields::list(term, "/matchFields").to_vec();
        names.push(json!({"key": "metadata.name", "operator": "In", "values": [node]}));
        term["matchFields"] = names.into();
    }
    required["nodeSelectorTerms"] = terms.into();
    pod
}
