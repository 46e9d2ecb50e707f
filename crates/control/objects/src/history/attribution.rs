//! Whose writes the history has, and the note that asks for an entry.

use super::{Run, cascade};
use crate::limits::NOTE_BYTES;
use crate::rbac::inherent::{POD, node_of};
use crate::{Origin, Request, Target, User};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{Event, Namespace};
use pontoon_api::Resource as _;
use pontoon_api::volume::CLAIMS;
use pontoon_custom::definitions::RESOURCE as DEFINITIONS;
use pontoon_state::journal::{Author, Note};
use pontoon_state::{Key, Object, Transaction, View, level};
use serde_json::Value;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Users of the control plane's own parts.
const OF_THE_CLUSTER: [&str; 3] = [
    "system:apiserver",
    "system:kube-controller-manager",
    "system:kube-scheduler",
];

/// Signs of life and news. Nobody takes them back.
pub(super) const FLEETING: [&str; 2] = [Event::RESOURCE, Lease::RESOURCE];

/// Under whose name the history lists a request.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Attribution {
    /// What the entry says.
    pub author: Author,
    /// A program in a pod is taken for a controller, unless it is a tool that people run.
    is_operator: bool,
}

/// The writes of a draft that the history will have.
#[derive(Debug, Default)]
pub(crate) struct Recording {
    writes: Vec<u32>,
    dependents: Vec<Arc<Object>>,
    /// Whose earlier request a task of the leader completes.
    author: Option<Author>,
}

impl Attribution {
    /// `None` for nodes and for the control plane.
    #[must_use]
    pub fn of(user: &User, author: Author, is_run_by_people: bool) -> Option<Self> {
        if node_of(user).is_some() || OF_THE_CLUSTER.contains(&user.name.as_str()) {
            return None;
        }
        Some(Self {
            is_operator: user.extra.contains_key(POD) && !is_run_by_people,
            author,
        })
    }

    /// The same for the undo of a run. That is recorded whoever asks for it.
    #[must_use]
    pub fn undoing(mut self, run: &Run) -> Self {
        self.is_operator = false;
        "undo".clone_into(&mut self.author.command);
        self.author.undoes_from = run.first().revision.0;
        self.author.undoes = run.revision().0;
        self
    }
}

/// The attribution of a request whose writes to this target may be recorded.
fn attribution<'r>(request: &'r Request, target: &Target, key: &Key) -> Option<&'r Attribution> {
    let is_spec = matches!(
        target.subresource.as_str(),
        "" | "scale" | "resize" | "ephemeralcontainers"
    );
    let counts = request.origin == Origin::Client
        && !request.dry_run
        && is_spec
        && !FLEETING.contains(&&*key.resource);
    request.attribution.as_ref().filter(|_| counts)
}

impl Recording {
    /// Notes the write with this index in another's name.
    pub(crate) fn attribute(&mut self, author: Author, write: usize) {
        self.author = Some(author);
        self.writes.extend(u32::try_from(write));
    }

    /// Notes that the write with this index creates an object.
    pub(crate) fn created(&mut self, request: &Request, target: &Target, key: &Key, write: usize) {
        if attribution(request, target, key).is_some_and(|it| !it.is_operator) {
            self.writes.extend(u32::try_from(write));
        }
    }

    /// Notes that the write with this index changes an object. What happens to an object that is
    /// being deleted belongs to its deletion.
    pub(crate) fn changed(
        &mut self,
        (view, request): (&View, &Request),
        target: &Target,
        (key, old, new): (&Key, &Value, &Value),
        write: usize,
    ) {
        if attribution(request, target, key).is_some_and(|it| !it.is_operator)
            && new["metadata"]["deletionTimestamp"].is_null()
            && !crate::fields::same_content(old, new)
        {
            self.writes.extend(u32::try_from(write));
            self.dependents
                .extend(cascade::of_change(view, key, old, new));
        }
    }

    /// Notes that the write with this index deletes an object, or marks it. Deletions that can cost
    /// data are recorded for operators too.
    pub(crate) fn deleted(
        &mut self,
        (view, request): (&View, &Request),
        target: &Target,
        (object, orphans): (&Object, bool),
        write: usize,
    ) {
        let is_grave = [Namespace::RESOURCE, DEFINITIONS, CLAIMS].contains(&&*object.key.resource);
        if attribution(request, target, &object.key).is_some_and(|it| !it.is_operator || is_grave)
            && !object.meta.deleting
        {
            self.writes.extend(u32::try_from(write));
            self.dependents
                .extend(cascade::of_deletion(view, object, orphans));
        }
    }

    /// Adds the note. It must be the transaction's last write.
    pub(crate) fn write(mut self, view: &View, request: &Request, transaction: &mut Transaction) {
        let own = request.attribution.as_ref().map(|it| &it.author);
        let Some(author) = self.author.as_ref().or(own) else {
            return;
        };
        if self.writes.is_empty() || level::of(view) < level::BACKUPS {
            return;
        }
        let mut note = Note::default();
        note.author = author.clone();
        note.writes = self.writes;
        // If not all fit, claims matter most, and small objects cost least.
        self.dependents
            .sort_by_key(|object| (&*object.key.resource != CLAIMS, object.json.len()));
        let (mut named, mut bytes) = (BTreeSet::new(), 0);
        for object in self.dependents.iter().filter(|it| named.insert(&it.key)) {
            let key = object.key.encode();
            bytes += key.len();
            if bytes > NOTE_BYTES {
                note.is_partial = true;
                break;
            }
            note.dependents.push(key.into());
        }
        transaction.writes.push(note.write());
    }
}
