//! The journal as one caller may read it.

use super::Verbs;
use crate::authenticate::Identity;
use crate::limits::HISTORY_MILLISECONDS;
use k8s_openapi::api::core::v1::Namespace;
use pontoon_api::Resource as _;
use pontoon_objects::history::created;
use pontoon_objects::json::namespace_key;
use pontoon_objects::rbac::Request;
use pontoon_state::journal::Journal;
use pontoon_state::{Key, View};
use std::cell::RefCell;
use std::collections::HashMap;
use std::sync::Arc;

pub(super) struct Reader {
    pub journal: Journal,
    pub view: Arc<View>,
    /// Entries before this time have expired, even if they are not dropped yet.
    pub oldest: i64,
    verbs: Arc<Verbs>,
    identity: Identity,
    /// By resource and namespace: from when on the caller may read all its objects.
    rights: RefCell<HashMap<(String, String), Right>>,
}

#[derive(Clone, Copy)]
struct Right {
    /// Before this time, the name belonged to another namespace.
    since: i64,
    covers_all: bool,
}

/// A namespace counts as being in itself.
pub(super) fn namespace_of(key: &Key) -> &str {
    match &*key.resource {
        Namespace::RESOURCE => &key.name,
        _ => &key.namespace,
    }
}

impl Reader {
    pub(super) fn new(verbs: Arc<Verbs>, identity: Identity, view: Arc<View>) -> Self {
        Self {
            journal: verbs.replica.history().journal(),
            view,
            oldest: verbs.world.now().as_millisecond() - HISTORY_MILLISECONDS,
            verbs,
            identity,
            rights: RefCell::default(),
        }
    }

    /// Whether the caller may read an object as it was at a time. The roles of the present decide.
    /// A role in a namespace does not open an earlier namespace of the same name.
    pub(super) fn sees(&self, key: &Key, time: i64) -> bool {
        let (resource, namespace) = (&*key.resource, namespace_of(key));
        let mut rights = self.rights.borrow_mut();
        let right = rights.entry((resource.to_owned(), namespace.to_owned()));
        let right = *right.or_insert_with(|| self.right(resource, namespace));
        time >= self.oldest.max(right.since)
            && (right.covers_all || self.may("get", resource, namespace, &key.name))
    }

    fn right(&self, resource: &str, namespace: &str) -> Right {
        let reads = |namespace| {
            ["get", "list"]
                .iter()
                .any(|it| self.may(it, resource, namespace, ""))
        };
        let found = self
            .view
            .get(&namespace_key(namespace))
            .filter(|_| !reads(""));
        Right {
            since: found.and_then(|it| created(it)).unwrap_or(i64::MIN),
            covers_all: reads(namespace),
        }
    }

    fn may(&self, verb: &str, resource: &str, namespace: &str, name: &str) -> bool {
        let (resource, group) = resource.split_once('.').unwrap_or((resource, ""));
        let request = Request {
            verb,
            group,
            resource,
            namespace,
            name,
            ..Request::default()
        };
        self.verbs
            .decide(&self.view, &self.identity, &request)
            .is_ok()
    }
}
