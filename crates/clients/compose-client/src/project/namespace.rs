//! A project's namespace. An account with rights only inside it deploys all the same.

use super::stored;
use crate::error::ComposeError;
use k8s_openapi::api::core::v1::Namespace;
use pontoon_client::{api::Patch, messages::ApplySetRequest};
use pontoon_compose::Target;
use pontoon_operations::internal::{Session, metadata};
use serde_json::{Value, json};

const ENFORCED_LEVEL: &str = "pod-security.kubernetes.io/enforce";
const SHARED_NETWORKS: &str = "pontoon/shared-networks";

/// Tells the target what the namespace allows, and whether the user may write it.
pub(super) async fn note(
    session: &Session,
    name: &str,
    target: &mut Target,
) -> Result<(), ComposeError> {
    let resource = session.builtin("namespaces");
    let nothing = Patch::Merge("{}".into());
    let options = session.write_options(true);
    let tried = session
        .client
        .patch(resource.target("", name), nothing, options);
    target.omits_namespace = Box::pin(tried)
        .await
        .is_err_and(|it| it.reason() == Some("Forbidden"));
    let found = match Box::pin(stored(session, &resource, "", name)).await {
        Err(error) if error.is_forbidden() => None,
        answer => answer?,
    };
    let own = found.map(|it| metadata(&it.value)).unwrap_or_default();
    let level = own.labels.and_then(|mut it| it.remove(ENFORCED_LEVEL));
    target.forbids_host_paths = level.is_some_and(|it| it != "privileged");
    target.shares_networks = own
        .annotations
        .is_some_and(|it| it.contains_key(SHARED_NETWORKS));
    Ok(())
}

/// Creates a project's own namespace ahead of its apply, unless it exists.
pub(super) async fn create(session: &Session, project: &str) -> Result<(), ComposeError> {
    match Box::pin(session.find_in(&session.builtin("namespaces"), "", project)).await {
        Ok(None) => {}
        Err(error) if !error.is_forbidden() => return Err(error.into()),
        _ => return Ok(()),
    }
    let mut namespace = Namespace::default();
    namespace.metadata.name = Some(project.to_owned());
    Box::pin(apply(session, project, project, &json!(namespace))).await
}

/// Applies one object, as a member of `set` unless that is empty.
pub(super) async fn apply(
    session: &Session,
    namespace: &str,
    set: &str,
    object: &Value,
) -> Result<(), ComposeError> {
    let request = ApplySetRequest {
        objects: vec![object.to_string().into()],
        namespace: namespace.to_owned(),
        name: set.to_owned(),
        options: Some(session.write_options(false)),
        ..ApplySetRequest::default()
    };
    let applied = Box::pin(session.client.apply_set(request)).await;
    applied.map(drop).map_err(|it| it.error.into())
}
