//! What an undo does to each object. It decides on one view, and writes nothing.

use super::cascade::is_derived;
use super::pending::can_be_cancelled;
use super::revive::{reason_to_stay_gone, stays_as_it_is};
use super::subjects::{Later, Subject, Undo};
use super::switch::take_back_switch;
use super::{Sees, type_name};
use crate::json::items;
use crate::limits::{OWNER_LEVELS, UNDO_BYTES, UNDO_OBJECTS};
use crate::{Catalogue, fields, services};
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment, ReplicaSet, StatefulSet};
use k8s_openapi::api::batch::v1::{CronJob, Job};
use k8s_openapi::api::core::v1::{ConfigMap, Namespace, Pod, ReplicationController, Secret};
use pontoon_api::Resource as _;
use pontoon_api::schema::Schema;
use pontoon_api::volume::CLAIMS;
use pontoon_custom::definitions::RESOURCE as DEFINITIONS;
use pontoon_state::journal::Action;
use pontoon_state::{Key, Object, Stored, View};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// Resources whose objects start pods, or make claims.
const WORKLOADS: [&str; 8] = [
    Pod::RESOURCE,
    ReplicationController::RESOURCE,
    ReplicaSet::RESOURCE,
    Deployment::RESOURCE,
    StatefulSet::RESOURCE,
    DaemonSet::RESOURCE,
    Job::RESOURCE,
    CronJob::RESOURCE,
];

/// What to do with objects that people have changed since.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Conflicts {
    /// Undo nothing.
    Refuse,
    /// Leave them, and undo the rest.
    Skip,
    /// Take the change back all the same.
    Overwrite,
}

/// What an undo does to an object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Deed {
    /// Nothing.
    Keep,
    /// It is created again.
    Create,
    /// The fields that the change set get their old values.
    Change,
    /// It is deleted.
    Delete,
    /// It is deleted, and the next transaction creates the old one.
    Replace,
}

/// One object of an undo.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Step {
    /// Which object.
    pub key: Key,
    /// What is done.
    pub deed: Deed,
    /// Why it cannot simply be taken back.
    pub conflict: Option<String>,
    /// What the caller should know.
    pub notes: Vec<String>,
    /// An object that must change or go first.
    pub awaits: Option<Key>,
    /// It is left to a further transaction.
    pub is_deferred: bool,
    /// The volume that a PVC gets back. The caller of [`Reversal`](super::Reversal) begins that.
    #[doc(hidden)]
    pub returns_to: Option<String>,
}

impl Step {
    /// Whether it is a part of the next transaction.
    #[must_use]
    pub fn is_due(&self) -> bool {
        self.deed != Deed::Keep && !self.is_deferred
    }

    pub(super) fn keep(&mut self, why: &str) {
        self.deed = Deed::Keep;
        self.notes.push(why.to_owned());
    }
}

impl Undo {
    /// What holds for the whole undo, in words.
    #[must_use]
    pub fn warnings(&self) -> Vec<String> {
        let cut = "the history has dropped changes of this user and tool from just before this one. \
                   If they belonged to it, they are not taken back";
        let partial = "more objects went with this deletion than the history could keep. \
                       The others do not come back: restore them from a backup";
        let is_partial = self.run.entries.iter().any(|entry| entry.is_partial);
        let warnings = [(self.run.may_be_cut(), cut), (is_partial, partial)];
        let warnings = warnings.into_iter().filter(|(holds, _)| *holds);
        warnings.map(|(_, text)| text.to_owned()).collect()
    }

    /// The steps, with namespaces, definitions and owners before what needs them.
    #[must_use]
    pub fn steps(&self, view: &View, conflicts: Conflicts, sees: Sees<'_>) -> Vec<Step> {
        let subjects = self.subjects.iter();
        let subjects = subjects.filter(|(_, it)| it.existed || it.uid.is_some());
        let mut steps: Vec<Step> = subjects
            .map(|(key, subject)| self.step(view, key, subject, conflicts, sees))
            .collect();
        let old = self.subjects.values().filter_map(|it| it.before.as_ref());
        let by_uid: BTreeMap<&str, &Object> = old.map(|it| (&*it.meta.uid, it)).collect();
        steps.sort_by_cached_key(|step| self.rank(&step.key, &by_uid));
        self.defer(view, &mut steps, &by_uid);
        steps
    }

    fn step(
        &self,
        view: &View,
        key: &Key,
        subject: &Subject,
        conflicts: Conflicts,
        sees: Sees<'_>,
    ) -> Step {
        let mut step = Step {
            key: key.clone(),
            deed: Deed::Keep,
            conflict: None,
            notes: Vec::new(),
            awaits: None,
            is_deferred: false,
            returns_to: None,
        };
        let present = view.stored(key).map(Stored::object);
        let (present, standing) = (present.as_deref(), subject.standing());
        let undone = standing.first().filter(|it| subject.is_undone_by(it));
        // An undo that replaces an object has deleted it, and has yet to create it.
        let is_halfway = subject.existed && undone.is_some_and(|it| it.action == Action::Deleted);
        if undone.is_some() && !is_halfway {
            step.keep("it was taken back already");
            return step;
        }
        match &subject.before {
            _ if subject.is_lost => {
                step.conflict = Some("its old version was too large for the history".into());
                return step;
            }
            None => take_back_creation(&mut step, present),
            Some(before) if subject.uid.is_none() || is_halfway => {
                take_back_deletion(&mut step, view, before, present);
            }
            Some(before) => take_back_change(&mut step, subject, before, present),
        }
        if let Some(present) = present.filter(|it| !it.meta.deleting && step.awaits.is_none()) {
            take_back_switch(&mut step, view, subject, present);
        }
        if step.deed != Deed::Keep && !is_halfway {
            let by_people = changed_since(subject, &standing, present)
                .or_else(|| self.changed_unseen(subject, present?))
                .or_else(|| filled_since(view, subject, sees));
            step.conflict = by_people.or(step.conflict);
        }
        let is_taken = step.deed == Deed::Replace && (subject.uid.is_none() || is_halfway);
        if is_taken && step.conflict.is_none() {
            step.keep("a controller has made it again");
        }
        if step.deed == Deed::Replace && stays_as_it_is(key) {
            step.deed = Deed::Keep;
            let why = "another one of this name exists";
            step.conflict.get_or_insert_with(|| why.to_owned());
        }
        if step.deed != Deed::Keep {
            step.conflict = self.in_another_namespace(view, key).or(step.conflict);
        }
        if step.conflict.is_some() && conflicts != Conflicts::Overwrite {
            (step.deed, step.awaits) = (Deed::Keep, None);
        }
        step
    }

    /// Secrets and volumes must not reach the next team by mistake.
    fn in_another_namespace(&self, view: &View, key: &Key) -> Option<String> {
        let present = view.get(&Key::of::<Namespace>("", &key.namespace))?;
        (!present.meta.deleting && self.namespaces.is_another(present)).then(|| {
            "its namespace was deleted, and another one has that name now: use --force only if both are the same team's".to_owned()
        })
    }

    /// Where the journal has dropped later entries, managed fields tell of later writers.
    fn changed_unseen(&self, subject: &Subject, present: &Object) -> Option<String> {
        self.extent.crowded_out.filter(|it| *it >= subject.time)?;
        let present = present.value().ok()?;
        let later = items(&present["metadata"]["managedFields"]).find(|entry| {
            let time = entry["time"].as_str();
            let time = time.and_then(|it| it.parse::<jiff::Timestamp>().ok());
            let manager = entry["manager"].as_str().unwrap_or("");
            time.is_some_and(|time| time.as_millisecond() > subject.time)
                && entry["subresource"].is_null()
                && !["kube-controller-manager", "kubelet", "pontoon-ack"].contains(&manager)
        })?;
        Some(format!(
            "the field manager {} has written it since, at a time of which the history has dropped changes",
            later["manager"]
        ))
    }

    /// Namespaces and definitions; then what pods need; then workloads, and what has owners.
    fn rank(&self, key: &Key, by_uid: &BTreeMap<&str, &Object>) -> usize {
        let mut level: Vec<&Object> = self.subjects[key].before.iter().collect();
        let mut depth = 0;
        while depth < OWNER_LEVELS {
            let owners = level.iter().flat_map(|object| &object.meta.owners);
            let uids: BTreeSet<&str> = owners.map(|owner| &*owner.uid).collect();
            level = uids
                .iter()
                .filter_map(|it| by_uid.get(it).copied())
                .collect();
            if level.is_empty() {
                break;
            }
            depth += 1;
        }
        match &*key.resource {
            Namespace::RESOURCE | DEFINITIONS => 0,
            _ if depth > 0 => 2 + depth,
            resource => 1 + usize::from(WORKLOADS.contains(&resource)),
        }
    }

    /// Leaves to a further transaction what does not fit into this one, and what needs this one.
    fn defer(&self, view: &View, steps: &mut [Step], by_uid: &BTreeMap<&str, &Object>) {
        let going = steps.iter();
        let going = going.filter(|step| matches!(step.deed, Deed::Delete | Deed::Replace));
        let going: BTreeSet<Key> = going.map(|step| step.key.clone()).collect();
        let size = |step: &Step| {
            let before = self.subjects[&step.key].before.as_ref();
            let present = || view.stored(&step.key).map_or(0, |it| it.object().weight());
            before.map_or_else(present, Object::weight)
        };
        let due = steps.iter().filter(|step| step.is_due());
        let fits =
            due.clone().count() <= UNDO_OBJECTS && due.map(size).sum::<usize>() <= UNDO_BYTES;
        let (mut bytes, mut count, mut has_basics) = (0, 0, false);
        let mut absent: BTreeSet<&str> = BTreeSet::new();
        for step in steps.iter_mut().filter(|step| step.is_due()) {
            (bytes, count) = (bytes + size(step), count + 1);
            // A StatefulSet and the claims that it owns must come in one transaction.
            let is_basic = self.rank(&step.key, by_uid) < 2;
            has_basics |= is_basic && step.deed == Deed::Create;
            step.is_deferred = (count > 1 && (bytes > UNDO_BYTES || count > UNDO_OBJECTS))
                || (!fits && has_basics && !is_basic);
            let Some(before) = &self.subjects[&step.key].before else {
                continue;
            };
            let mut owners = before.meta.owners.iter();
            step.is_deferred |= step.deed == Deed::Create
                && (owners.any(|owner| absent.contains(&*owner.uid))
                    || services::holders(view, before).any(|holder| going.contains(&holder)));
            if step.deed == Deed::Replace || (step.deed == Deed::Create && step.is_deferred) {
                absent.insert(&before.meta.uid);
            }
        }
    }
}

fn take_back_creation(step: &mut Step, present: Option<&Object>) {
    if present.is_none_or(|present| present.meta.deleting) {
        return step.keep("it is gone already");
    }
    step.deed = Deed::Delete;
    let note = match &*step.key.resource {
        Namespace::RESOURCE => "all that is in it goes too, also the PVCs that controllers made",
        DEFINITIONS => "all its objects go too",
        CLAIMS => "its volume loses its PVC",
        _ => return,
    };
    step.notes.push(note.to_owned());
}

fn take_back_deletion(step: &mut Step, view: &View, before: &Object, present: Option<&Object>) {
    if is_derived(&before.key, &before.meta) {
        return step.keep("its controller makes another when it needs one");
    }
    if present.is_some_and(|it| it.meta.uid == before.meta.uid && can_be_cancelled(view, it)) {
        step.deed = Deed::Change;
        let note = "its deletion is cancelled, and it keeps its data";
        return step.notes.push(note.to_owned());
    }
    if let Some(why) = reason_to_stay_gone(before) {
        return step.keep(why);
    }
    step.deed = Deed::Create;
    let key = &before.key;
    let definition = Key::new(DEFINITIONS, "", &key.resource);
    let holders = [
        key.clone(),
        Key::of::<Namespace>("", &key.namespace),
        definition.clone(),
    ];
    let is_going = |key: &Key| view.stored(key).is_some_and(|it| it.meta().deleting);
    let catalogue = Catalogue::of(view);
    let defined = catalogue.definition(&key.resource);
    step.awaits = holders.into_iter().find(is_going).or_else(|| {
        let is_unserved = defined.is_some_and(|it| it.storage().is_none());
        is_unserved.then_some(definition)
    });
    let Some(present) = present.filter(|_| step.awaits.is_none()) else {
        return;
    };
    if present.meta.uid == before.meta.uid {
        let mut owners = present.meta.owners.iter();
        let is_gone = |owner| super::revive::owner(view, key, owner).is_some_and(|it| it.is_none());
        if !present.meta.owners.is_empty() && owners.all(is_gone) {
            step.awaits = Some(key.clone());
        } else {
            step.keep("it is still there");
        }
        return;
    }
    step.deed = Deed::Replace;
    if &*key.resource == CLAIMS {
        let why = "another PVC of this name exists. To get the old one, stop what uses and makes \
                   that PVC, delete it, and undo with --force";
        step.conflict = Some(why.to_owned());
    }
}

fn take_back_change(step: &mut Step, subject: &Subject, before: &Object, present: Option<&Object>) {
    match present {
        // The change has cancelled a deletion.
        _ if before.meta.deleting => take_back_creation(step, present),
        Some(present) if !present.meta.deleting => {
            let is_sealed = matches!(&*step.key.resource, ConfigMap::RESOURCE | Secret::RESOURCE)
                && present.value().is_ok_and(|now| {
                    let old = before.value().unwrap_or_default();
                    let fixed = ["immutable", "data", "binaryData"];
                    now["immutable"] == true && fixed.iter().any(|it| now[it] != old[it])
                });
            let replaces = is_sealed || subject.is_replaced();
            step.deed = if replaces {
                Deed::Replace
            } else {
                Deed::Change
            };
        }
        _ if is_derived(&before.key, &before.meta) || reason_to_stay_gone(before).is_some() => {
            step.keep("it is gone");
        }
        going => {
            step.deed = Deed::Create;
            step.awaits = going.map(|object| object.key.clone());
            step.conflict = Some("it has been deleted since".into());
        }
    }
}

/// Names the last change that people made since, unless their changes add up to nothing.
fn changed_since(
    subject: &Subject,
    standing: &[&Later],
    present: Option<&Object>,
) -> Option<String> {
    let last = standing.first().copied();
    let last = last.or(subject.later.first().filter(|_| subject.is_busy))?;
    let is_void = match present {
        _ if subject.is_busy => false,
        // Another of its name has come and gone.
        None => subject.uid.is_none() && standing.last()?.action == Action::Created,
        Some(present) => adds_up_to_nothing(standing, present).unwrap_or(false),
    };
    let verb = match last.action {
        Action::Created => "created",
        Action::Changed => "changed",
        _ => "deleted",
    };
    let (user, revision) = (&last.author.user, last.revision);
    (!is_void).then(|| format!("{user} has {verb} it since, in revision {revision}"))
}

fn adds_up_to_nothing(standing: &[&Later], present: &Object) -> Option<bool> {
    let now = present.value().ok()?;
    let schema = Schema::built_in(now["apiVersion"].as_str()?, now["kind"].as_str()?);
    let (schema, mut without) = (schema.unwrap_or(Schema::Any), now.clone());
    for later in standing {
        let (before, after) = later.edit.as_ref()?;
        let [before, after] = [before, after].map(|it| serde_json::from_slice::<Value>(it).ok());
        without = fields::revert(&schema, &before?, &after?, &without);
    }
    Some(fields::same_content(&without, &now))
}

/// Deleting a namespace or a definition would take along what others have put into it.
fn filled_since(view: &View, subject: &Subject, sees: Sees<'_>) -> Option<String> {
    let mut content = subject.content.iter();
    let (key, time) =
        content.find(|(key, _)| view.stored(key).is_some_and(|it| !it.meta().deleting))?;
    Some(if sees(key, *time) {
        let name = type_name(&Catalogue::of(view), &key.resource);
        format!(
            "{name}/{} has been created in it since, and would go too",
            key.name
        )
    } else {
        "objects have been created in it since, and would go too".to_owned()
    })
}
