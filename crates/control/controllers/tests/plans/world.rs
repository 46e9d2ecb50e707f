//! A world made of JSON, and plans told in lines.

mod steps;

pub use steps::{ask, workload};

use bytes::Bytes;
use jiff::{SignedDuration, Timestamp};
use pontoon_api::Term;
use pontoon_controllers::node_health::{Reach, Survey};
use pontoon_controllers::{Context, Controller, Intent, Liveness, Plan, Requeue};
use pontoon_fixtures::{Edit as _, key_of};
use pontoon_state::{
    Command, Entry, Key, Machine, MemKv, Object, Outcome, Transaction, View, encode,
};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

/// When every test is.
pub fn now() -> Timestamp {
    "2026-01-01T12:00:00Z".parse().unwrap()
}

/// So many seconds before [`now`], as metadata has it.
pub fn ago(seconds: i64) -> String {
    (now() - SignedDuration::from_secs(seconds)).to_string()
}

/// The objects of a test, and which nodes are silent or gone for how long.
#[derive(Default)]
pub struct World {
    pub view: Arc<View>,
    silent: BTreeMap<String, Option<i64>>,
    testimony: BTreeMap<String, Vec<(String, Reach)>>,
    gone: BTreeMap<String, i64>,
    leading_since: Timestamp,
}

impl Liveness for World {
    fn last_heard(&self, node: &str) -> Option<Timestamp> {
        let seconds = self.silent.get(node).copied().unwrap_or(Some(0))?;
        Some(now() - SignedDuration::from_secs(seconds))
    }

    fn last_in_session(&self, node: &str) -> Option<Timestamp> {
        self.last_heard(node)
    }

    fn leading_since(&self) -> Timestamp {
        self.leading_since
    }

    fn testimony(&self, node: &str) -> Vec<(String, Reach)> {
        self.testimony.get(node).cloned().unwrap_or_default()
    }

    fn gone_since(&self, node: &str) -> Option<Timestamp> {
        let seconds = self.gone.get(node).copied()?;
        Some(now() - SignedDuration::from_secs(seconds))
    }
}

impl World {
    /// These objects, in the namespace `default`. Each has its name as its uid, if it has none.
    pub fn of(objects: impl IntoIterator<Item = Value>) -> Self {
        Self::with_records(Transaction::default(), objects)
    }

    /// The same, beside what a transaction writes.
    pub fn with_records(
        mut transaction: Transaction,
        objects: impl IntoIterator<Item = Value>,
    ) -> Self {
        let namespace = named("Namespace", "default");
        for mut object in std::iter::once(namespace).chain(objects) {
            if object["metadata"]["uid"].is_null() {
                object["metadata"]["uid"] = object["metadata"]["name"].clone();
            }
            transaction = transaction.put(key_of(&object), encode(&object).unwrap());
        }
        let mut machine = Machine::open(Arc::new(MemKv::default())).unwrap();
        let entry = Entry {
            term: Term(1),
            command: Some(Command::Transact(transaction)),
        };
        let applied = machine.apply(&[entry], Bytes::new()).unwrap();
        assert!(matches!(
            applied.outcomes[..],
            [Some(Outcome::Committed { .. })]
        ));
        Self {
            view: applied.view,
            ..Self::default()
        }
    }

    /// With a node that went so many seconds ago.
    pub fn gone(mut self, node: &str, seconds: i64) -> Self {
        self.gone.insert(node.to_owned(), seconds);
        self
    }

    /// With a node that was last heard of so many seconds ago.
    pub fn silent(mut self, node: &str, seconds: i64) -> Self {
        self.silent.insert(node.to_owned(), Some(seconds));
        self
    }

    /// The leader began so many seconds ago.
    pub fn led_for(mut self, seconds: i64) -> Self {
        self.leading_since = now() - SignedDuration::from_secs(seconds);
        self
    }

    /// With a node that this leader has not heard of.
    pub fn never_heard(mut self, node: &str) -> Self {
        self.silent.insert(node.to_owned(), None);
        self
    }

    /// With what a witness says of a node.
    pub fn witnessed(mut self, node: &str, witness: &str, reach: Reach) -> Self {
        let all = self.testimony.entry(node.to_owned()).or_default();
        all.push((witness.to_owned(), reach));
        self
    }

    pub fn plan(&self, controller: &dyn Controller, key: &str) -> Plan {
        let plan = self.in_context(0, |it| controller.plan(&self.view, &key_at(key), it));
        plan.unwrap()
    }

    /// What a controller plans for its first key when its write was refused with this message.
    pub fn refused(&self, controller: &dyn Controller, message: &str) -> Plan {
        let key = &controller.keys(&self.view)[0];
        self.in_context(0, |it| controller.refused(&self.view, key, it, message))
    }

    fn in_context<T>(&self, successes: u32, plan: impl FnOnce(&Context<'_>) -> T) -> T {
        plan(&Context {
            now: now(),
            successes,
            liveness: self,
            survey: &Survey::default(),
        })
    }

    /// What is stored at `resource/namespace/name`.
    pub fn stored(&self, key: &str) -> Option<Arc<Object>> {
        self.view.get(&key_at(key)).cloned()
    }

    /// What a controller writes about `resource/namespace/name`, a line for each write.
    pub fn writes(&self, controller: &dyn Controller, key: &str) -> Vec<String> {
        self.plan(controller, key).writes.iter().map(told).collect()
    }
}

fn key_at(path: &str) -> Key {
    let mut parts = path.splitn(3, '/');
    let mut next = || parts.next().unwrap();
    Key::new(next(), next(), next())
}

/// An intent in a line: what is done to what.
pub fn told(intent: &Intent) -> String {
    let at = |base: &Arc<Object>| format!("{}/{}", base.key.resource, base.key.name);
    match intent {
        Intent::Create(object) => {
            let metadata = &object["metadata"];
            let name = metadata["name"]
                .as_str()
                .or(metadata["generateName"].as_str());
            format!(
                "create {} {}",
                object["kind"].as_str().unwrap(),
                name.unwrap()
            )
        }
        Intent::Update { base, .. } => format!("update {}", at(base)),
        Intent::Condition { base, condition } => {
            let text = |member: &str| condition[member].as_str().unwrap().to_owned();
            format!("{}: {}={}", at(base), text("type"), text("status"))
        }
        Intent::Delete { base, .. } => format!("delete {}", at(base)),
        Intent::Evict { base, .. } => format!("evict {}", at(base)),
        Intent::Unchanged(base) => format!("if unchanged {}", at(base)),
        Intent::Remove(base) => format!("remove {}", at(base)),
        Intent::Bind { base, node } => format!("bind {} to {node}", at(base)),
    }
}

/// The object that a write of a plan leaves.
pub fn written(plan: &Plan, at: usize) -> &Value {
    match &plan.writes[at] {
        Intent::Create(object) | Intent::Update { object, .. } => object,
        other => panic!("{other:?} writes no object"),
    }
}

/// Seconds until a plan looks again.
pub fn looks_again(plan: &Plan) -> Option<u64> {
    match plan.requeue {
        Requeue::OnChange => None,
        Requeue::After(wait) => Some(wait.as_secs()),
    }
}

/// An object with members merged into its metadata.
pub fn object(api_version: &str, kind: &str, name: &str, metadata: Value) -> Value {
    let mut object = json!({"apiVersion": api_version, "kind": kind, "metadata": {"name": name, "namespace": "default"}});
    let members = object["metadata"].as_object_mut().unwrap();
    members.extend(metadata.as_object().unwrap().clone());
    object
}

/// An object of the cluster, of `v1`.
pub fn named(kind: &str, name: &str) -> Value {
    pontoon_fixtures::object("v1", kind, name)
}

/// An object in `default` with this spec.
pub fn with_spec(api_version: &str, kind: &str, name: &str, spec: Value) -> Value {
    object(api_version, kind, name, json!({})).set("/spec", spec)
}

/// A reference to an owner whose uid is its name.
pub fn owner(kind: &str, name: &str, blocks: bool) -> Value {
    let api_version = if matches!(kind, "ReplicaSet" | "Deployment") {
        "apps/v1"
    } else {
        "v1"
    };
    json!({
        "apiVersion": api_version, "kind": kind, "name": name, "uid": name,
        "controller": matches!(kind, "ReplicaSet" | "Deployment"), "blockOwnerDeletion": blocks,
    })
}
