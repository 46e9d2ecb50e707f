//! Which pinned names and built images no object names. Pure. Nodes keep them for as long as undo can
//! bring such an object back.

use crate::limits::{IMAGE_OFFERS, IMAGE_RECORDS};
use crate::loaded::{Inventory, LoadedName, copies};
use k8s_openapi::api::apps::v1::{
    ControllerRevision, DaemonSet, Deployment, ReplicaSet, StatefulSet,
};
use k8s_openapi::api::batch::v1::{CronJob, Job};
use k8s_openapi::api::core::v1::{Pod, ReplicationController};
use pontoon_api::Resource as _;
use pontoon_objects::internal::image_name::repository;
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

/// Begins the names that compose gives to its builds.
const BUILT: &str = "compose.invalid/";

/// The digits of pinned names, and the paths of built images, that occur anywhere in [`USERS`].
#[derive(Default)]
struct Named(BTreeSet<String>);

impl Named {
    fn add(&mut self, text: &str) {
        let ends = |it: char| !it.is_ascii_alphanumeric() && !"/:._-".contains(it);
        let paths = text
            .split(BUILT)
            .skip(1)
            .filter_map(|it| it.split(ends).next());
        self.0.extend(digits(text).chain(paths).map(str::to_owned));
    }

    fn has(&self, name: &str) -> bool {
        match name.strip_prefix(BUILT) {
            // A name with a digest in place of its tag may mean any build.
            Some(path) => self.0.contains(path) || self.0.contains(repository(path)),
            None => digits(name).any(|it| self.0.contains(it)),
        }
    }
}

/// A pin of what its first name still means takes no space, and an apply may be about to use it.
pub(crate) fn is_unused(view: &View, name: &str) -> bool {
    if let Some(first) = unpinned_name(name) {
        let own = BTreeSet::from_iter(copies(view, name).into_iter().map(|it| it.1));
        if copies(view, first).iter().any(|it| own.contains(&it.1)) {
            return false;
        }
    } else if !is_built(name) {
        return false;
    }
    let named = view.derived(&USERS, |view, _| {
        let mut all = Named::default();
        for object in USERS.into_iter().flat_map(|it| view.list(it, None)) {
            all.add(&String::from_utf8_lossy(&object.json));
        }
        all
    });
    !named.has(name)
}

/// All of them, because a node counts for how long each has been in the answer.
pub(crate) fn unused_on(view: &View, node: &str) -> Vec<String> {
    unused(view, Inventory::RESOURCE, IMAGE_RECORDS, |name| {
        copies(view, name).iter().any(|it| it.0 == node)
    })
}

/// Those of which only the record of sharing is left.
pub(crate) fn gone(view: &View) -> Vec<String> {
    unused(view, LoadedName::RESOURCE, IMAGE_OFFERS, |name| {
        copies(view, name).is_empty()
    })
}

fn unused(
    view: &View,
    resource: &str,
    most: usize,
    is_meant: impl Fn(&str) -> bool,
) -> Vec<String> {
    view.list(resource, None)
        .map(|it| it.key.name.to_string())
        .filter(|it| is_unused(view, it) && is_meant(it))
        .take(most)
        .collect()
}

fn digits(text: &str) -> impl Iterator<Item = &str> {
    text.split(PINNED).skip(1).filter_map(|it| it.get(..16))
}

/// On a node that also builds, `latest` is the last build of the person's own Docker.
fn is_built(name: &str) -> bool {
    name.starts_with(BUILT) && !name.ends_with(":latest") && !name.contains('@')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_object_keeps_only_the_builds_and_pins_that_it_names() {
        let mut named = Named::default();
        named.add(r#"["compose.invalid/shop/web:1a","compose.invalid/shop/job@sha256:b"]"#);
        named.add(r#"{"image":"db:1-pinned-0123456789abcdef"}"#);
        for (name, is_named) in [
            ("compose.invalid/shop/web:1a", true),
            ("compose.invalid/shop/web:2b", false),
            ("compose.invalid/shop/job:3c", true),
            ("docker.io/library/db:1-pinned-0123456789abcdef", true),
            ("docker.io/library/db:1-pinned-fedcba9876543210", false),
        ] {
            assert_eq!(named.has(name), is_named, "{name}");
        }
    }
}
