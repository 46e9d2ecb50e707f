//! Which pods a person means: `pod/x`, `x`, or those behind a workload or Service.

use crate::{
    error::OperationError,
    resources::Resource,
    session::{Found, Session},
};
use k8s_openapi::api::core::v1::Pod;
use pontoon_api::selector::LabelSelector;
use pontoon_compose::internal::{service_of, service_selector};
use pontoon_diagnosis::fields;
use serde_json::Value;
use std::cmp::Reverse;

/// The pods behind an object, running ones that are ready first, then the oldest. Of pods that
/// have ended, such as a Job's, the last one comes first.
pub async fn behind(
    session: &Session,
    resource: &Resource,
    name: &str,
) -> Result<Vec<Found>, OperationError> {
    let object = match session.get(resource, name).await {
        Err(error) if error.is_not_found() => {
            return Err(Box::pin(with_service_hint(session, name, error)).await);
        }
        answer => answer?,
    };
    if resource.plural == "pods" {
        return Ok(vec![object]);
    }
    let selector = selector(resource, &object.value)?;
    let (namespace, labels) = (fields::namespace(&object.value), selector.to_string());
    let mut pods = session.select("pods", namespace, &labels, "").await?;
    pods.sort_by_cached_key(|pod| rank(pod.typed().unwrap_or_default()));
    Ok(pods)
}

fn rank(pod: Pod) -> impl Ord {
    let status = pod.status.unwrap_or_default();
    let running = status.phase.as_deref() == Some("Running");
    let ended = matches!(status.phase.as_deref(), Some("Succeeded" | "Failed"));
    let mut conditions = status.conditions.iter().flatten();
    let ready = conditions.any(|it| it.type_ == "Ready" && it.status == "True");
    let going = pod.metadata.deletion_timestamp.is_some();
    let created = pod.metadata.creation_timestamp.map(|it| it.0);
    (
        going,
        !running,
        !ready,
        Reverse(created.filter(|_| ended)),
        created,
    )
}

/// Names the compose service that may have been meant.
async fn with_service_hint(session: &Session, name: &str, error: OperationError) -> OperationError {
    let labels = service_selector(name);
    for namespace in [session.namespace.as_str(), ""] {
        // Without an answer, the first error stands.
        let pods = session
            .select("pods", namespace, &labels, "")
            .await
            .unwrap_or_default();
        if let Some(Found { value, .. }) = pods.first() {
            let (namespace, pod) = (fields::namespace(value), fields::name(value));
            let object = match (fields::controller(value), service_of(value)) {
                (Some(owner), Some(service)) if owner["kind"] == "ReplicaSet" => {
                    format!("deploy/{service}")
                }
                _ => pod.to_owned(),
            };
            return OperationError::ComposeService {
                error: Box::new(error),
                service: name.to_owned(),
                namespace: namespace.to_owned(),
                object,
            };
        }
    }
    error
}

/// The one pod to talk to.
pub async fn one(
    session: &Session,
    resource: &Resource,
    name: &str,
) -> Result<Found, OperationError> {
    let mut pods = behind(session, resource, name).await?;
    if pods.is_empty() {
        return Err(OperationError::NoPods {
            kind: resource.qualified_kind(),
            name: name.to_owned(),
        });
    }
    Ok(pods.remove(0))
}

/// The label selector of an object that has pods.
pub fn selector(resource: &Resource, object: &Value) -> Result<LabelSelector, OperationError> {
    let nothing = || OperationError::NoSelector {
        kind: resource.qualified_kind(),
        name: fields::name(object).to_owned(),
    };
    LabelSelector::of_spec(object)
        .filter(|selector| !selector.is_empty())
        .ok_or_else(nothing)
}

/// The container that is meant where none is named: the one an annotation names, or else the first.
pub fn default_container(pod: &Value) -> &str {
    let annotated = pod
        .pointer("/metadata/annotations")
        .and_then(|annotations| annotations.get("kubectl.kubernetes.io/default-container"))
        .and_then(Value::as_str)
        .filter(|name| fields::find(fields::list(pod, "/spec/containers"), "name", name).is_some());
    annotated.unwrap_or_else(|| fields::text(pod, "/spec/containers/0/name"))
}

/// Every container's name, init containers first.
pub fn container_names(pod: &Value) -> Vec<&str> {
    [
        "/spec/initContainers",
        "/spec/containers",
        "/spec/ephemeralContainers",
    ]
    .iter()
    .flat_map(|pointer| fields::list(pod, pointer))
    .map(|container| fields::text(container, "/name"))
    .collect()
}
