//! A store, the leader's plans, and nodes that report what a test tells them to.

use crate::replicas::images::PullResults;
use crate::replicas::workload::Capacity;
use crate::replicas::{assignment, notes, plan, request};
use futures::FutureExt as _;
use pontoon_api::kinds;
use pontoon_api::volume::VOLUMES;
use pontoon_objects::internal::replication::{ReplicatedVolume, distrust};
use pontoon_objects::internal::restored::batches;
use pontoon_objects::{Draft, Stop};
use pontoon_replication::internal::{
    Activity, Config, Incarnation, NODE_REPLICATES, Note, Position, Progress, Proposal,
    ReplicaNote, ReplicaState, Report, SUMMARY, Summary,
};
use pontoon_state::{Key, Replica as _, Solo, Transaction};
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
        let stage = Self {
            store: Solo::new(),
            now: Cell::new(1_800_000_000),
        };
        stage.put(json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "n"}}));
        for name in nodes.chars() {
            stage.put(json!({
                "apiVersion": "v1", "kind": "Node",
                "metadata": {"name": name, "labels": {NODE_REPLICATES: "true"}},
                "status": {
                    "allocatable": {"pods": "9", "cpu": "1"},
                    "capacity": {"pontoon/volume-space": "3Gi"},
                    "conditions": [{"type": "Ready", "status": "True"}],
                },
            }));
        }
        stage
    }

    /// With the healthy volume `x` and its pod on node `a`.
    pub(super) fn serving(nodes: &str) -> Self {
        let stage = Self::new(nodes);
        stage.pod("x", Some("a"));
        stage.replicate("x");
        stage
    }

    pub(super) fn local_volume(&self, name: &str) {
        self.put(json!({
            "apiVersion": "v1", "kind": "PersistentVolumeClaim",
            "metadata": {"name": name, "namespace": "n"}, "spec": {"volumeName": name},
        }));
        self.put(json!({
            "apiVersion": "v1", "kind": "PersistentVolume",
            "metadata": {
                "name": name, "labels": {"pontoon/node": "a"}, "finalizers": ["pontoon/local-data"],
                "annotations": {"pontoon/bytes": "1073741824"},
            },
            "spec": {
                "capacity": {"storage": "1Gi"}, "persistentVolumeReclaimPolicy": "Delete",
                "claimRef": {"namespace": "n", "name": name, "uid": name},
                "csi": {"driver": "local.pontoon", "volumeHandle": name},
            },
        }));
    }

    pub(super) fn replicate(&self, name: &str) {
        self.local_volume(name);
        self.annotate(name, "pontoon/replicas", "3");
        self.report(name, "a", Activity::Stopped);
        self.report(name, "a", Activity::Primary(None));
        self.sync(name, &self.replicas(name));
    }

    pub(super) fn pod(&self, claims: &str, node: Option<&str>) {
        let volume = |it: char| json!({"name": it, "persistentVolumeClaim": {"claimName": it}});
        let owner = json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "db", "uid": "set", "controller": true});
        let mut spec = json!({"containers": [], "terminationGracePeriodSeconds": 30});
        spec["volumes"] = claims.chars().map(volume).collect();
        if let Some(node) = node {
            spec["nodeName"] = json!(node);
        }
        self.put(json!({
            "apiVersion": "v1", "kind": "Pod", "spec": spec, "status": {"phase": "Pending"},
            "metadata": {"name": "db", "namespace": "n", "ownerReferences": [owner]},
        }));
    }

    pub(super) fn restore(&self) {
        for transaction in batches(distrust(&self.store.view())) {
            self.commit(transaction);
        }
    }

    pub(super) fn commit(&self, transaction: Transaction) {
        let outcome = self.store.propose(transaction).now_or_never();
        outcome.unwrap().unwrap().committed().unwrap();
    }

    pub(super) fn get(&self, resource: &str, name: &str) -> Value {
        let view = self.store.view();
        let found = view
            .find(resource, "n", name)
            .or(view.find(resource, "", name));
        found.map_or(Value::Null, |it| it.value().unwrap())
    }

    pub(super) fn edit(&self, resource: &str, name: &str, change: impl FnOnce(&mut Value)) {
        let mut object = self.get(resource, name);
        change(&mut object);
        self.put(object);
        self.wait(0);
    }

    pub(super) fn annotate(&self, volume: &str, name: &str, value: &str) {
        self.edit(VOLUMES, volume, |it| {
            it["metadata"]["annotations"][name] = json!(value)
        });
    }

    pub(super) fn delete(&self, resource: &str, namespace: &str, name: &str) {
        self.commit(Transaction::default().delete(Key::new(resource, namespace, name)));
        self.wait(0);
    }

    pub(super) fn run<T>(&self, step: impl FnOnce(&mut Draft<'_>) -> Result<T, Stop>) -> T {
        let (view, mut request) = (self.store.view(), request(&World::real()));
        request.now = jiff::Timestamp::from_second(self.now.get()).unwrap();
        let mut draft = Draft::new(&view, &request);
        let result = step(&mut draft).unwrap();
        let transaction = draft.finish().unwrap();
        if !transaction.writes.is_empty() {
            self.commit(transaction);
        }
        result
    }

    /// Lets time pass, and plans until nothing is written.
    pub(super) fn wait(&self, seconds: i64) {
        self.now.set(self.now.get() + seconds);
        for _ in 0..10 {
            let before = self.store.view().revision();
            for name in ["x", "y"] {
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
        let text = |at: &str| object.pointer(at).and_then(Value::as_str).unwrap_or("");
        let kind = kinds::by_kind(text("/apiVersion"), text("/kind")).unwrap();
        let (namespace, name) = (text("/metadata/namespace"), text("/metadata/name"));
        let key = Key::new(&kind.descriptor().resource(), namespace, name);
        self.commit(Transaction::default().put(key, pontoon_state::encode(&object).unwrap()));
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
