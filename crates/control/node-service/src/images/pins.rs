//! Which pinned names of loaded images nothing needs any more. Pure.

use super::loaded::{Inventory, LoadedName, copies};
use crate::limits::IMAGE_OFFERS;
use k8s_openapi::api::apps::v1::{
    ControllerRevision, DaemonSet, Deployment, ReplicaSet, StatefulSet,
};
use k8s_openapi::api::batch::v1::{CronJob, Job};
use k8s_openapi::api::core::v1::{Pod, ReplicationController};
use pontoon_api::Resource as _;
use pontoon_state::View;
use pontoon_state::records::Record as _;
use pontoon_wire::internal::{PINNED, unpinned_name};
use std::collections::BTreeSet;

const USERS: [&str; 9] = [
    Pod::RESOURCE,
    Deployment::RESOURCE,
    ReplicaSet::RESOURCE,
    DaemonSet::RESOURCE,
    StatefulSet::RESOURCE,
    ControllerRevision::RESOURCE,
    ReplicationController::RESOURCE,
    Job::RESOURCE,
    CronJob::RESOURCE,
];

/// The digits of all pinned names that occur anywhere in [`USERS`].
struct Named(BTreeSet<String>);

/// A pin of what its first name still means takes no space, and an apply may be about to use it.
pub(super) fn is_unused(view: &View, name: &str) -> bool {
    let Some(first) = unpinned_name(name) else {
        return false;
    };
    let own = BTreeSet::from_iter(copies(view, name).into_iter().map(|it| it.1));
    if copies(view, first).iter().any(|it| own.contains(&it.1)) {
        return false;
    }
    let named = view.derived(&USERS, |view, _| {
        let mut all = BTreeSet::new();
        for object in USERS.into_iter().flat_map(|it| view.list(it, None)) {
            all.extend(digits(&String::from_utf8_lossy(&object.json)).map(str::to_owned));
        }
        Named(all)
    });
    !digits(name).any(|it| named.0.contains(it))
}

pub(super) fn unused_on(view: &View, node: &str) -> Vec<String> {
    unused(view, Inventory::RESOURCE, |name| {
        copies(view, name).iter().any(|it| it.0 == node)
    })
}

/// Those of which only the record of sharing is left.
pub(super) fn gone(view: &View) -> Vec<String> {
    unused(view, LoadedName::RESOURCE, |name| {
        copies(view, name).is_empty()
    })
}

fn unused(view: &View, resource: &str, is_meant: impl Fn(&str) -> bool) -> Vec<String> {
    view.list(resource, None)
        .map(|it| it.key.name.to_string())
        .filter(|it| it.contains(PINNED) && is_meant(it) && is_unused(view, it))
        .take(IMAGE_OFFERS)
        .collect()
}

fn digits(text: &str) -> impl Iterator<Item = &str> {
    text.split(PINNED).skip(1).filter_map(|it| it.get(..16))
}
