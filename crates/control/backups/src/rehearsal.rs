//! Rehearsals: the leader restores the latest backup of a namespace into a scratch namespace, waits
//! until its workloads stay Ready, runs a check, and removes the copy. This file has the record.
//!
//! Admission and the nodes isolate a scratch namespace by its name (`objects::internal::scratch`).
//!
//! Invariants:
//! - one rehearsal runs at a time;
//! - a scratch namespace is recorded before it is created, and until its last volume is gone;
//! - whatever ends a rehearsal only changes the record, and the cleanup follows from that.

mod cleanup;
mod readiness;
pub(crate) mod request;
mod rewrite;
pub(crate) mod status;
pub(crate) mod task;

use crate::limits::{REHEARSAL_CLEANUP_SECONDS, REHEARSAL_SECONDS};
use crate::schedule::has_passed;
use pontoon_objects::Draft;
use pontoon_objects::json::namespace_key;
use pontoon_state::View;
use pontoon_state::records::Record;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

pub(crate) const RESOURCE: &str = "backuprehearsals.pontoon";

/// The attribute of a volume with the uid of the scratch namespace that it was made for.
const MADE_FOR: &str = "rehearsal";

/// The kinds that run, as users name them, and their resources.
const WORKLOADS: [(&str, &str); 6] = [
    ("statefulset", "statefulsets.apps"),
    ("deployment", "deployments.apps"),
    ("daemonset", "daemonsets.apps"),
    ("replicaset", "replicasets.apps"),
    ("replicationcontroller", "replicationcontrollers"),
    ("pod", "pods"),
];

/// The rehearsals of the namespace with the record's name.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Rehearsals {
    /// The record says nothing about a namespace with another uid.
    namespace_uid: String,
    schedule: Option<Schedule>,
    pub(crate) running: Option<Run>,
    pub(crate) last: Option<Run>,
    passed: Option<Run>,
    /// By name.
    pub(crate) scratches: BTreeMap<String, Scratch>,
}

/// Each rehearsal with its options counts for it, also one that a person has asked for.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Schedule {
    every_seconds: i64,
    options: Options,
    /// When the last one was asked for.
    requested: i64,
    /// When the last one gave a result, or else when the schedule was made.
    since: i64,
    error: String,
}

/// As in `RehearseRequest`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Options {
    timeout_seconds: u64,
    command: Vec<String>,
    workload: String,
    container: String,
    skip: Vec<String>,
    allows_host_image: bool,
}

/// As `RehearsalRun`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Run {
    id: String,
    /// A restored cluster has another id, and does not continue it.
    cluster: String,
    options: Options,
    pub(crate) scratch: String,
    attempts: u32,
    /// Set when all objects are created.
    pub(crate) scope: Option<Scope>,
    requested: i64,
    started: i64,
    restored: i64,
    pub(crate) ready: i64,
    ended: i64,
    waiting: String,
    pub(crate) error: String,
    output: String,
}

/// What a rehearsal tests.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Scope {
    backup: String,
    workloads: u64,
    pub(crate) volumes: u64,
    bytes: u64,
    /// The workload and the container of the check.
    check: Option<(String, String)>,
    notes: Vec<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Scratch {
    uid: String,
    /// Since when it is to be removed.
    released: Option<i64>,
}

impl Record for Rehearsals {
    const RESOURCE: &'static str = RESOURCE;
    const KIND: &'static str = "BackupRehearsals";
}

impl Options {
    fn timeout(&self) -> i64 {
        match self.timeout_seconds {
            0 => REHEARSAL_SECONDS.cast_signed(),
            seconds => seconds.cast_signed(),
        }
    }
}

impl Scratch {
    fn is_overdue(&self, now: i64) -> bool {
        self.released
            .is_some_and(|it| has_passed(it, REHEARSAL_CLEANUP_SECONDS, now))
    }
}

impl Rehearsals {
    fn is_of_present(&self, view: &View, namespace: &str) -> bool {
        namespace_uid(view, namespace) == Some(self.namespace_uid.as_str())
    }

    fn is_cleaning(&self, now: i64) -> bool {
        self.scratches
            .values()
            .any(|it| it.released.is_some() && !it.is_overdue(now))
    }

    /// The options of the schedule, if it asks for a rehearsal.
    fn due(&self, now: i64) -> Option<Options> {
        let schedule = self.schedule.as_ref()?;
        // Copies that cannot be removed must not pile up.
        let is_idle = self.running.is_none() && self.scratches.is_empty();
        (is_idle && has_passed(schedule.requested, schedule.every_seconds, now))
            .then(|| schedule.options.clone())
    }

    /// Gives the id of the new rehearsal.
    fn enqueue(&mut self, draft: &Draft<'_>, cluster: &str, options: Options) -> String {
        let requested = draft.request.now.as_second();
        if let Some(schedule) = self.schedule.as_mut().filter(|it| it.options == options) {
            schedule.requested = requested;
        }
        let run = Run {
            id: format!("{:016x}", draft.request.entropy().u64()),
            cluster: cluster.to_owned(),
            options,
            requested,
            waiting: "it waits for its turn".into(),
            ..Run::default()
        };
        self.running.insert(run).id.clone()
    }

    fn release(&mut self, now: i64) {
        for scratch in self.scratches.values_mut() {
            scratch.released.get_or_insert(now);
        }
    }

    /// Ends the rehearsal without a word about the backup.
    fn abort(&mut self, error: &str, now: i64) {
        self.release(now);
        if let Some(mut run) = self.running.take() {
            (run.error, run.ended, run.waiting) = (error.to_owned(), now, String::new());
            self.last = Some(run);
        }
    }

    /// Ends it with a result. Without an error it has passed.
    fn finish(&mut self, error: &str, now: i64) {
        if let (Some(schedule), Some(run)) = (&mut self.schedule, &self.running)
            && schedule.options == run.options
        {
            (schedule.error, schedule.since) = (error.to_owned(), now);
        }
        self.abort(error, now);
        if error.is_empty() {
            self.passed.clone_from(&self.last);
        }
    }
}

fn namespace_uid<'a>(view: &'a View, name: &str) -> Option<&'a str> {
    Some(&*view.get(&namespace_key(name))?.meta.uid)
}
