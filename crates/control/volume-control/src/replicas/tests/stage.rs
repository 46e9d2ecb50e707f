//! A store, the leader's plans, and nodes that report what a test tells them to.

use crate::replicas::images::PullResults;
use crate::replicas::workload::Capacity;
use crate::replicas::{assignment, notes, plan, request};
use crate::tests::{bound, get, store_with};
use pontoon_api::volume::VOLUMES;
use pontoon_fixtures::{Edit as _, Store as _, object, owner, pvc_volume};
use pontoon_objects::internal::replication::{ReplicatedVolume, distrust};
use pontoon_objects::internal::restored::batches;
use pontoon_objects::{Draft, Stop};
use pontoon_replication::internal::{
    Activity, Config, Incarnation, NODE_REPLICATES, Note, Position, Progress, Proposal, REPLICATE,
    ReplicaNote, ReplicaState, Report, SUMMARY, Summary,
};
use pontoon_state::{Key, Replica as _, Solo};
use pontoon_world::World;
use serde_json::{Value, json};
use std::cell::Cell;
use std::sync::Arc;

/// Names have one letter, so `"abc"` are three nodes. A PVC has the name of its volume.
pub(super) struct Stage {
    pub(super) store: Arc<Solo>,
    now: Cell<i64>,
}

impl Stage {
    pub(super) fn new(nodes: &str) -> Self {
        let more = json!({"metadata": {"labels": {NODE_REPLICATES: "true"}}, "status": {"capacity": {"pontoon/volume-space": "3Gi"}}});
        Self {
            store: store_with(nodes, |_| more.clone()),
            now: Cell::new(1_800_000_000),
        }
    }

    /// With the healthy volume `x` and its pod on node `a`.
    pub(super) fn serving(nodes: &str) -> Self {
        let stage = Self::new(nodes);
        stage.pod("x", Some("a"));
        stage.replicate("x");
        stage
    }

    /// With the local volume `x`, for which two replicas were just asked.
    pub(super) fn converting(nodes: &str) -> Self {
        let stage = Self::new(nodes);
        stage.local_volume("x");
        stage.annotate("x", REPLICATE, "2");
        stage
    }

    pub(super) fn local_volume(&self, name: &str) {
        let [claim, volume] = bound(name, name);
        let made = json!({"finalizers": ["pontoon/local-data"], "annotations": {"pontoon/bytes": "1073741824"}});
        self.put(claim);
        self.put(volume.with(json!({"metadata": made})));
    }

    pub(super) fn replicate(&self, name: &str) {
        self.replicate_with(name, "3");
    }

    pub(super) fn replicate_with(&self, name: &str, copies: &str) {
        self.local_volume(name);
        self.annotate(name, REPLICATE, copies);
        self.report(name, "a", Activity::Stopped);
        self.report(name, "a", Activity::Primary(None));
        self.sync(name, &self.replicas(name));
    }

    pub(super) fn pod(&self, claims: &str, node: Option<&str>) {
        let volumes: Value = claims
            .chars()
            .map(|it| pvc_volume(&it.to_string()))
            .collect();
        let owners = owner("StatefulSet", "db").set("/0/uid", "set");
        self.put(object("v1", "Pod", "n/db").with(json!({
    "metadata": {"ownerReferences": owners}, "status": {"phase": "Pending"},
    "spec": {"containers": [], "terminationGracePeriodSeconds": 30, "volumes": volumes, "nodeName": node},
})));
    }

    pub(super) fn restore(&self) {
        for transaction in batches(distrust(&self.store.view())) {
            self.store.commit(transaction);
        }
    }

    pub(super) fn get(&self, resource: &str, name: &str) -> Value {
        get(&self.store, resource, name)
    }

    pub(super) fn edit(&self, resource: &str, name: &str, change: impl FnOnce(&mut Value)) {
        let mut object = self.get(resource, name);
        change(&mut object);
        self.put(object);
        self.wait(0);
    }

    /// Sets the field at a JSON pointer of a stored object.
    pub(super) fn set(&self, resource: &str, name: &str, field: &str, value: impl Into<Value>) {
        self.edit(resource, name, |it| *it = it.take().set(field, value));
    }

    pub(super) fn annotate(&self, volume: &str, name: &str, value: &str) {
        self.edit(VOLUMES, volume, |it| {
            it["metadata"]["annotations"][name] = json!(value)
        });
    }

    /// Marks the volume `x` as deleted and released.
    pub(super) fn release(&self) {
        self.edit(VOLUMES, "x", |it| {
            it["metadata"]["deletionTimestamp"] = json!("2027-01-01T00:00:00Z");
            it["status"]["phase"] = json!("Released");
        });
    }

    pub(super) fn delete(&self, resource: &str, namespace: &str, name: &str) {
        self.store.remove(Key::new(resource, namespace, name));
        self.wait(0);
    }

    pub(super) fn run<T>(&self, step: impl FnOnce(&mut Draft<'_>) -> Result<T, Stop>) -> T {
        let (view, mut request) = (self.store.view(), request(&World::real()));
        request.now = jiff::Timestamp::from_second(self.now.get()).unwrap();
        let mut draft = Draft::new(&view, &request);
        let result = step(&mut draft).unwrap();
        let transaction = draft.finish().unwrap();
        if !transaction.writes.is_empty() {
            self.store.commit(transaction);
        }
        result
    }

    /// Lets time pass, and plans until nothing is written.
    pub(super) fn wait(&self, seconds: i64) {
        self.now.set(self.now.get() + seconds);
        for _ in 0..10 {
            let before = self.store.view().revision();
            for name in ["x", "y", "z"] {
                self.run(|draft| {
                    plan::plan(draft, name, &mut Capacity::default(), &PullResults::new())
                });
            }
            if self.store.view().revision() == before {
                return;
            }
        }
        panic!("the plans do not settle");
    }

    pub(super) fn tell(&self, volume: &str, node: &str, replica: ReplicaNote) {
        let note = Note {
            volume: volume.to_owned(),
            replica,
        };
        self.run(|draft| notes::take_replica_note(draft, node, &note));
        self.wait(0);
    }

    /// Each node in turn reports with the config of that moment.
    pub(super) fn report(&self, volume: &str, nodes: &str, activity: Activity) {
        for node in nodes.chars().map(String::from) {
            self.tell(
                volume,
                &node,
                running(self.config(volume), activity.clone()),
            );
        }
    }

    /// The primary makes these nodes the current set.
    pub(super) fn sync(&self, volume: &str, nodes: &str) {
        let primary = self.config(volume).primary;
        let proposal = Proposal {
            current: nodes.chars().map(String::from).collect(),
            floor: Position::default(),
        };
        self.report(volume, &primary, Activity::Primary(Some(proposal)));
        self.report(volume, &nodes.replace(&primary, ""), Activity::Connected);
        self.report(volume, &primary, Activity::Primary(None));
    }

    pub(super) fn config(&self, volume: &str) -> Config {
        ReplicatedVolume::get(&self.store.view(), volume)
            .unwrap()
            .config()
            .clone()
    }

    pub(super) fn replicas(&self, volume: &str) -> String {
        self.config(volume).replicas.into_iter().collect()
    }

    pub(super) fn is_retired(&self, node: &str) -> bool {
        assignment::assignment(&self.store.view(), node, "x")
            .unwrap()
            .is_retired
    }

    pub(super) fn summary(&self) -> Summary {
        let volume = self.get(VOLUMES, "x");
        serde_json::from_str(volume["metadata"]["annotations"][SUMMARY].as_str().unwrap()).unwrap()
    }

    pub(super) fn put(&self, mut object: Value) {
        object["metadata"]["uid"] = object["metadata"]["name"].clone();
        self.store.put(object);
    }
}

pub(super) fn running(config: Config, activity: Activity) -> ReplicaNote {
    let mut state = ReplicaState::SOURCE;
    state.config = Some(config);
    let report = Report {
        state,
        incarnation: Incarnation(1),
        is_continuous: true,
        activity,
        bytes: 1 << 30,
        fault: None,
    };
    ReplicaNote::Running(Box::new(report), Progress::default())
}
