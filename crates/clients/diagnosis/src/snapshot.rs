//! What is known of a cluster: the answers to the queries that judgements have asked so far.

use crate::{
    Finding, Listener, Survey,
    collection::Collection,
    diagnose,
    lookup::{Look, Pass},
    survey, wait,
};
use jiff::Timestamp;
use serde_json::Value;
use std::collections::BTreeMap;

/// Something that a judgement needs. An empty namespace means all, or that the kind has none.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
#[allow(missing_docs, reason = "the fields are those of the API's requests")]
pub enum Query {
    /// One object. The answer is [`Answer::Objects`], empty if the object does not exist.
    Object {
        api_version: String,
        kind: String,
        namespace: String,
        name: String,
    },
    /// A list with selectors. The answer is [`Answer::Objects`], empty if the kind is not served.
    List {
        api_version: String,
        kind: String,
        namespace: String,
        labels: String,
        fields: String,
    },
    /// The last lines of a container's log.
    Log {
        namespace: String,
        pod: String,
        container: String,
        previous: bool,
    },
    /// The sockets on which a pod listens.
    Listeners { namespace: String, pod: String },
}

/// What a query gave.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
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
pub struct Snapshot(pub(crate) BTreeMap<Query, Stored>);

#[derive(Debug)]
pub(crate) enum Stored {
    Objects(Collection),
    Log(String),
    Listeners(Vec<Listener>),
    Unavailable(String),
}

impl Snapshot {
    /// Adds an answer.
    pub fn insert(&mut self, query: Query, answer: Answer) {
        let stored = match answer {
            Answer::Objects(objects) => Stored::Objects(Collection::new(objects)),
            Answer::Log(text) => Stored::Log(text),
            Answer::Listeners(listeners) => Stored::Listeners(listeners),
            Answer::Unavailable(why) => Stored::Unavailable(why),
        };
        self.0.insert(query, stored);
    }

    /// Judges one object.
    pub fn diagnose(&self, object: &Value, now: Timestamp) -> Result<Finding, Vec<Query>> {
        let pass = Pass::new(self, now, None);
        let finding = diagnose::finding(&pass, object);
        pass.finish(finding)
    }

    /// Finds all that is ill among the nodes and in a namespace, or in all if it is empty. It lists
    /// each kind once.
    pub fn survey(&self, namespace: &str, now: Timestamp) -> Result<Survey, Vec<Query>> {
        let pass = Pass::new(self, now, Some(namespace));
        let survey = survey::of(&pass, namespace);
        pass.finish(survey)
    }

    /// Whether a change does its work. `applied` is the object as the write left it, and `present`
    /// as it is now.
    pub fn progress(
        &self,
        applied: &Value,
        present: &Value,
        now: Timestamp,
    ) -> Result<wait::Progress, Vec<Query>> {
        let pass = Pass::new(self, now, None);
        let progress = wait::progress(&Look::new(&pass), applied, present);
        pass.finish(progress)
    }

    /// What is still to be seen of an object whose [`Snapshot::progress`] is done.
    pub fn trial(
        &self,
        present: &Value,
        now: Timestamp,
    ) -> Result<Option<wait::Trial>, Vec<Query>> {
        let pass = Pass::new(self, now, None);
        let trial = wait::trial::of(&Look::new(&pass), present);
        pass.finish(trial)
    }

    /// The kind and name of each ConfigMap and Secret whose change rolls a workload's pods.
    pub fn config_sources(
        &self,
        workload: &Value,
        now: Timestamp,
    ) -> Result<Vec<(&'static str, String)>, Vec<Query>> {
        let pass = Pass::new(self, now, None);
        let sources = crate::rollout::config::sources(&Look::new(&pass), workload);
        pass.finish(sources)
    }

    /// The ConfigMap or Secret whose change will roll a workload's pods, and has not begun to.
    pub fn pending_config(
        &self,
        workload: &Value,
        now: Timestamp,
    ) -> Result<Option<String>, Vec<Query>> {
        let pass = Pass::new(self, now, None);
        let pending = crate::rollout::config::pending(&Look::new(&pass), workload);
        pass.finish(pending)
    }
}
