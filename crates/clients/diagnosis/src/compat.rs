//! The released interface, which takes JSON and gives words, and what older programs report.
#![allow(deprecated)]

pub(crate) mod node;
pub(crate) mod reports;
pub(crate) mod rollout;
pub(crate) mod text;

use crate::{
    Finding, Listener, Query, Sample, Survey, Unchecked,
    alerts::{Key, Timers},
    events::Times,
    finding,
    object::Object,
    snapshot,
    survey::amend,
    wait,
    wait::progress,
    wording::Unavailable,
};
use jiff::{SignedDuration, Timestamp};
use serde::Deserialize as _;
use serde_json::Value;
use std::collections::BTreeSet;

/// What a query gave.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
#[deprecated(note = "use `pontoon why -o json`")]
pub enum Answer {
    /// Objects with their `apiVersion` and `kind`.
    Objects(Vec<Value>),
    /// Text.
    Log(String),
    /// Sockets.
    Listeners(Vec<Listener>),
    /// Why there is no answer, such as a refusal or a node that is not connected.
    Unavailable(String),
}

/// Answers. Each judgement gives its result, or the queries that it still needs answers to. It needs
/// a few rounds at most, and asks nothing twice.
#[derive(Debug, Default)]
#[deprecated(note = "use `pontoon why -o json`")]
pub struct Snapshot(pub(crate) snapshot::Snapshot);

/// How far a change has come.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
#[deprecated(note = "use `pontoon apply --wait`")]
pub enum Progress {
    /// It does its work.
    Done,
    /// What it waits for.
    Waiting(String),
    /// Why it will not come further.
    Failed(String),
}

/// Something to tell.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
#[deprecated(note = "use the alerts that servers send")]
pub struct Alert {
    /// What it is about.
    pub key: Key,
    /// The cause, or none if the fault has ended.
    pub fault: Option<Finding>,
}

impl Snapshot {
    /// Adds an answer.
    pub fn insert(&mut self, query: Query, answer: Answer) {
        let decode = |value| match &query {
            Query::Object {
                api_version, kind, ..
            }
            | Query::List {
                api_version, kind, ..
            } => Object::decode_value((api_version, kind), &completed(value)),
            _ => Object::from(&value),
        };
        let answer = match answer {
            Answer::Objects(all) => {
                snapshot::Answer::Objects(all.into_iter().map(decode).collect())
            }
            Answer::Log(text) => snapshot::Answer::Log(text),
            Answer::Listeners(all) => snapshot::Answer::Listeners(all),
            Answer::Unavailable(why) => snapshot::Answer::Unavailable(Unavailable::failed(why)),
        };
        self.0.insert(query, answer);
    }

    /// Judges one object.
    pub fn diagnose(&self, object: &Value, now: Timestamp) -> Result<Finding, Vec<Query>> {
        Ok((&self.0.diagnose(&(&completed(object.clone())).into(), now)?).into())
    }

    /// Finds all that is ill among the nodes and in a namespace, or in all if it is empty. It lists
    /// each kind once.
    pub fn survey(&self, namespace: &str, now: Timestamp) -> Result<Survey, Vec<Query>> {
        Ok((&self.0.survey(namespace, now)?).into())
    }

    /// Whether a change does its work. `applied` is the object as the write left it, and `present`
    /// as it is now.
    pub fn progress(
        &self,
        applied: &Value,
        present: &Value,
        now: Timestamp,
    ) -> Result<Progress, Vec<Query>> {
        let present = &completed(present.clone());
        Ok(match self.0.progress(applied, present, now)? {
            progress::Progress::Done => Progress::Done,
            progress::Progress::Waiting(what) => Progress::Waiting(what.to_string()),
            progress::Progress::Failed(why) => Progress::Failed(why.to_string()),
        })
    }

    /// What is still to be seen of an object whose [`Snapshot::progress`] is done.
    pub fn trial(
        &self,
        present: &Value,
        now: Timestamp,
    ) -> Result<Option<wait::Trial>, Vec<Query>> {
        self.0.trial(&present.into(), now)
    }

    /// The kind and name of each ConfigMap and Secret whose change rolls a workload's pods.
    pub fn config_sources(
        &self,
        workload: &Value,
        now: Timestamp,
    ) -> Result<Vec<(&'static str, String)>, Vec<Query>> {
        self.0.config_sources(&workload.into(), now)
    }

    /// The ConfigMap or Secret whose change will roll a workload's pods, and has not begun to.
    pub fn pending_config(
        &self,
        workload: &Value,
        now: Timestamp,
    ) -> Result<Option<String>, Vec<Query>> {
        Ok(self
            .0
            .pending_config(&workload.into(), now)?
            .map(|it| it.to_string()))
    }
}

/// When an Event first happened, and how often since.
#[deprecated(note = "use `events::age`")]
pub fn first_seen(event: &Value) -> (Option<Timestamp>, i64) {
    let times = Times::deserialize(event).unwrap_or_default();
    (times.first(), times.count())
}

/// Callers may leave out the time of a Service's condition, which its type demands and no rule reads.
fn completed(mut object: Value) -> Value {
    if object["kind"] == "Service"
        && let Some(Value::Array(all)) = object.pointer_mut("/status/conditions")
    {
        for condition in all.iter_mut().filter_map(Value::as_object_mut) {
            let time = Timestamp::UNIX_EPOCH.to_string();
            condition.entry("lastTransitionTime").or_insert(time.into());
        }
    }
    object
}

impl Survey {
    /// Puts the fault of a server first. The subject's kind is `Server`, which the API does not serve.
    #[deprecated(note = "push a `Finding`")]
    pub fn add_server_fault(&mut self, member: u64, message: &str) {
        let finding = finding::Finding::of_server(member, "", message);
        self.causes.insert(0, ((&finding).into(), Vec::new()));
    }

    /// Replaces what is said of one namespace with a newer survey of that namespace.
    #[deprecated(note = "use `pontoon why -o json`")]
    pub fn renew(&mut self, namespace: &str, newer: &Self) {
        let is_inside = |it: &&Unchecked| it.what.contains(&format!("pod {namespace}/"));
        self.unchecked.retain(|it| !is_inside(&it));
        self.unchecked
            .extend(newer.unchecked.iter().filter(is_inside).cloned());
        amend::renew(&mut self.causes, namespace, &newer.causes, |it| &it.subject);
    }
}

impl Sample {
    /// What was left out, if anything was.
    #[must_use]
    #[deprecated(note = "use `pontoon why -o json`")]
    pub fn unchecked(&self) -> Option<Unchecked> {
        self.skipped().as_ref().map(Unchecked::from)
    }
}

impl Timers {
    /// What has differed from `open`, the faults that were told, for the time `after`. An alert
    /// stays due until the caller has changed `open`.
    #[deprecated(note = "use the alerts that servers send")]
    pub fn due(
        &mut self,
        survey: &Survey,
        open: &BTreeSet<Key>,
        after: SignedDuration,
        now: Timestamp,
    ) -> Vec<Alert> {
        let describe = |it: &Finding| (Key::of(&it.subject, &it.workload), !it.is_on_trial);
        let due = self
            .advance(&survey.causes, describe, open, after, now)
            .into_iter();
        due.map(|(key, fault)| Alert {
            key,
            fault: fault.cloned(),
        })
        .collect()
    }
}
