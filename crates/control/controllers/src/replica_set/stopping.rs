//! A pod of a `Recreate` Deployment keeps its place until it has stopped.
//!
//! Kubernetes waits only in a rollout, so an eviction or a deletion runs such a pod twice. A lost
//! node never reports the stop, so its pods keep no place.

use crate::deployment;
use crate::node_health::NodeHealth;
use crate::pod::Summarized;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{Node, Pod};
use pontoon_api::Resource as _;
use pontoon_state::{Change, Key, Object, View};
use std::sync::Arc;

/// How many of a set's missing pods must wait.
pub(super) fn count(view: &View, set: &Object, pods: &[Summarized<'_>]) -> usize {
    let is_stopping = |pod: &&Summarized<'_>| {
        pod.stored.meta().deleting
            && !pod.summary.is_terminal()
            && pod.node.is_some_and(|it| reports(view, it.as_object()))
    };
    let count = pods.iter().filter(is_stopping).count();
    let owner = || view.get(&deployment::KIND.controller_of(set)?);
    if count > 0 && owner().is_some_and(|it| recreates(it)) {
        count
    } else {
        0
    }
}

/// Wakes the sets whose pods lose their place without a change of their own.
pub(super) fn wakes(change: &Change, view: &View, wake: &mut dyn FnMut(Key)) {
    let (Some(before), after) = (&change.before, change.after.as_ref()) else {
        return;
    };
    match &*before.key.resource {
        Node::RESOURCE if !after.is_some_and(|it| reports(view, it)) && reports(view, before) => {
            (view.of::<Pod>().on_node(&before.key.name))
                .filter(|pod| pod.meta().deleting)
                .filter_map(|pod| super::KIND.controller_of(&pod.object()))
                .for_each(wake);
        }
        deployment::RESOURCE
            if after.is_none_or(|it| it.meta.generation != before.meta.generation)
                && recreates(before) =>
        {
            (view.owned_by(&before.meta.uid))
                .filter(|set| &*set.key.resource == super::RESOURCE)
                .for_each(|set| wake(set.key.clone()));
        }
        _ => {}
    }
}

fn reports(view: &View, node: &Arc<Object>) -> bool {
    matches!(
        NodeHealth::or_unreported(view, node).ready.as_deref(),
        Some("True" | "False")
    )
}

fn recreates(deployment: &Object) -> bool {
    let strategy = deployment
        .decode::<Deployment>()
        .ok()
        .and_then(|it| it.spec?.strategy?.type_);
    strategy.as_deref() == Some("Recreate")
}
