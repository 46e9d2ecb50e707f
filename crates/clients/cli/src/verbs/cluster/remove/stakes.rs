//! What is at stake when a node is removed: its data, and its pods that must not run twice.

use crate::verbs::cluster::machines::is_silent;
use crate::{error::CliError, limits::WITNESS_PATIENCE};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{Node, Pod};
use pontoon_client::{DeleteOptions, Selection, target};
use pontoon_operations::internal::{Session, Subject, controller_reference, watching};
use pontoon_types::internal::conditions::Conditions as _;
use serde_json::Value;
use std::collections::BTreeSet;

/// What only this node has. The server warns of it when a Node is deleted.
pub(super) async fn data_on(name: &str, session: &Session) -> Result<Vec<String>, CliError> {
    let options = DeleteOptions {
        dry_run: true,
        ..DeleteOptions::default()
    };
    let node = target::named::<Node>("", name);
    Ok(Box::pin(session.client.delete_with_warnings(node, options))
        .await?
        .warnings)
}

/// Without those that have ended.
pub(super) async fn pods_on(name: &str, session: &Session) -> Result<Vec<Pod>, CliError> {
    let selection = Selection {
        fields: format!("spec.nodeName={name},status.phase!=Succeeded,status.phase!=Failed"),
        ..Selection::default()
    };
    Ok(Box::pin(session.client.list_everywhere::<Pod>(&selection))
        .await?
        .items)
}

pub(super) fn is_daemon(pod: &Pod) -> bool {
    controller_reference(&pod.metadata).is_some_and(|it| it.kind == "DaemonSet")
}

pub(super) async fn answering_nodes(session: &Session) -> Result<usize, CliError> {
    let nodes = session.all("nodes", "").await?;
    Ok(nodes.iter().filter(|it| !is_silent(&it.value)).count())
}

/// Whether the other nodes confirm that a silent one is down. Without any, nobody could.
pub(super) async fn is_confirmed_down(name: &str, session: &Session) -> Result<bool, CliError> {
    if answering_nodes(session).await? == 0 {
        return Ok(true);
    }
    let is_suspected = |node: Option<&Value>| {
        let node = node.and_then(|it| serde_json::from_value::<Node>(it.clone()).ok());
        Ok::<_, CliError>(node.filter(|it| it.is_true("Suspected")).map(drop))
    };
    let watched = Subject::new(&session.builtin("nodes"), "", name);
    let suspected = watching::until(session, &watched, Some(WITNESS_PATIENCE), is_suspected);
    Ok(Box::pin(suspected).await?.is_some())
}

/// The pods that must not run twice: all with a successor, but those of Deployments that roll without a PVC.
pub(super) async fn held_pods(name: &str, session: &Session) -> Result<Vec<String>, CliError> {
    let deployments = Box::pin(
        session
            .client
            .list_everywhere::<Deployment>(&Selection::default()),
    )
    .await?;
    let recreating = BTreeSet::from_iter(deployments.items.into_iter().filter_map(|it| {
        let is_recreate = it.spec?.strategy?.type_? == "Recreate";
        is_recreate.then_some((it.metadata.namespace?, it.metadata.name?))
    }));
    let is_held = |pod: &&Pod| {
        let Some(owner) = controller_reference(&pod.metadata).filter(|_| !is_daemon(pod)) else {
            return false;
        };
        let deployment = owner.name.rsplit_once('-').unwrap_or_default().0.to_owned();
        let mut volumes = pod.spec.iter().flat_map(|it| &it.volumes).flatten();
        owner.kind != "ReplicaSet"
            || volumes.any(|it| it.persistent_volume_claim.is_some())
            || recreating.contains(&(
                pod.metadata.namespace.clone().unwrap_or_default(),
                deployment,
            ))
    };
    Ok(pods_on(name, session)
        .await?
        .iter()
        .filter(is_held)
        .map(path)
        .collect())
}

pub(super) fn path(pod: &Pod) -> String {
    let [namespace, name] =
        [&pod.metadata.namespace, &pod.metadata.name].map(|it| it.as_deref().unwrap_or_default());
    format!("{namespace}/{name}")
}
