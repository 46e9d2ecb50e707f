//! The journal as one caller may read it.

use super::Verbs;
use crate::authenticate::Identity;
use crate::limits::{HISTORY_MILLISECONDS, HISTORY_SKEW_MILLISECONDS};
use k8s_openapi::api::core::v1::Namespace;
use pontoon_api::{Resource as _, Revision};
use pontoon_objects::history::created;
use pontoon_objects::internal::namespaces::is_permanent;
use pontoon_objects::json::namespace_key;
use pontoon_objects::rbac::Request;
use pontoon_state::journal::{Action, Journal};
use pontoon_state::{Key, KvError, View};
use std::cell::{OnceCell, RefCell};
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
    /// By the name of a namespace. `None` if the journal cannot be read.
    starts: OnceCell<Option<HashMap<Arc<str>, Start>>>,
}

/// What the journal knows of the creation of a present namespace.
#[derive(Clone, Copy)]
enum Start {
    At(Revision),
    /// An earlier namespace of the name still existed at this revision.
    After(Revision),
}

#[derive(Clone, Copy)]
struct Right {
    /// Before this time, the name belonged to another namespace. It is rounded down to a second.
    since: i64,
    /// From this revision on, the name certainly belonged to the present one.
    certain_from: Revision,
    covers_all: bool,
}

/// A namespace counts as being in itself.
pub(crate) fn namespace_of(key: &Key) -> &str {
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
            starts: OnceCell::new(),
        }
    }

    /// Whether the caller may read an object as it was at a revision and a time. The roles of the
    /// present decide. A role in a namespace does not open an earlier namespace of the same name.
    pub(super) fn sees(&self, key: &Key, revision: Revision, time: i64) -> bool {
        let (resource, namespace) = (&*key.resource, namespace_of(key));
        let mut rights = self.rights.borrow_mut();
        let right = rights.entry((resource.to_owned(), namespace.to_owned()));
        let right = *right.or_insert_with(|| self.right(resource, namespace));
        time >= self.oldest.max(right.since)
            && (right.covers_all || self.may("get", resource, namespace, &key.name))
            && (revision >= right.certain_from
                || self.had_begun(namespace, revision, time.saturating_sub(right.since)))
    }

    /// Whether the caller's roles allow the write that takes an action back.
    pub(super) fn may_undo(&self, key: &Key, action: Action) -> bool {
        let (verb, name) = match action {
            Action::Created => ("delete", &*key.name),
            Action::Changed => ("update", &*key.name),
            _ => ("create", ""),
        };
        self.may(verb, &key.resource, &key.namespace, name)
    }

    /// Whether a namespace existed at a revision, `age` milliseconds after its creation timestamp. One
    /// second is enough to delete a namespace and create another.
    fn had_begun(&self, namespace: &str, revision: Revision, age: i64) -> bool {
        let Some(starts) = self.starts.get_or_init(|| self.read_starts().ok()) else {
            return false;
        };
        match starts.get(namespace) {
            Some(Start::At(start)) => revision >= *start,
            Some(Start::After(earlier)) if revision <= *earlier => false,
            _ => age >= 1000,
        }
    }

    fn read_starts(&self) -> Result<HashMap<Arc<str>, Start>, KvError> {
        let mut starts = HashMap::new();
        for entry in self.journal.entries(Revision(0)..=self.view.revision())? {
            let entry = entry?;
            for item in entry.items.iter().filter(|it| it.key.is::<Namespace>()) {
                let start = match self.view.get(&item.key) {
                    Some(present) if *present.meta.uid != *item.uid => Start::After(entry.revision),
                    Some(_) if item.action == Action::Created => Start::At(entry.first),
                    _ => continue,
                };
                starts.entry(item.key.name.clone()).or_insert(start);
            }
        }
        Ok(starts)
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
            .filter(|_| !is_permanent(namespace) && !reads(""));
        let since = found.and_then(|it| created(it)).unwrap_or(i64::MIN);
        let young = found.filter(|_| since >= self.oldest - HISTORY_SKEW_MILLISECONDS);
        Right {
            since,
            certain_from: young.map_or(Revision(0), |it| it.revision),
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
