//! A property of all controllers together: the signals that wake them miss nothing.
//!
//! People change objects at random. After each change, only keys that were woken are planned, until
//! none is left. Then a full pass over all keys must find nothing to do. Time stands still, so that
//! nothing is found by looking again later.
#![allow(clippy::unwrap_used)]

mod devices;
mod endpoints;
mod error_rates;
mod name_server;
mod notes;
mod prefetch;
mod sleep;
mod start_order;
mod traffic;
mod trials;

use crate::queue::Work;
use crate::transaction;
use bytes::Bytes;
use jiff::Timestamp;
use pontoon_api::deletion::{Options, Propagation};
use pontoon_api::{Part, Term};
use pontoon_controllers::node_health::Survey;
use pontoon_controllers::{Context, Controller, Intent, Liveness, Plan, Requeue, catalog};
use pontoon_state::{
    Command, Entry, Key, Machine, MemKv, Object, Outcome, Transaction, View, encode,
};
use pontoon_world::{World, manual};
use proptest::prelude::*;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const NOW: &str = "2026-01-01T00:00:00Z";
const DEPLOYMENTS: &str = "deployments.apps";

/// More plans than any change needs: beyond them, controllers undo each other's work.
const STEPS: usize = 2_000;

/// Workloads that must not do a step twice.
const ONCE: [&str; 4] = [
    "cronjobs.batch",
    "daemonsets.apps",
    "jobs.batch",
    "statefulsets.apps",
];

struct Cluster {
    machine: Machine<MemKv>,
    view: Arc<View>,
    world: World,
    controllers: Vec<Box<dyn Controller>>,
    woken: BTreeSet<Work>,
    clock: Arc<manual::ManualClock>,
    timers: BTreeMap<Work, Timestamp>,
    origin: pontoon_objects::Origin,
}

struct Alive(Timestamp);

impl Liveness for Alive {
    fn last_heard(&self, _node: &str) -> Option<Timestamp> {
        Some(self.0)
    }

    fn leading_since(&self) -> Timestamp {
        self.0
    }
}

impl Cluster {
    fn start() -> Self {
        let (world, clock) = manual::world(NOW.parse().unwrap(), 1);
        let machine = Machine::open(Arc::new(MemKv::default())).unwrap();
        let mut cluster = Self {
            view: machine.view(),
            machine,
            world,
            controllers: catalog::of_cluster("PEM".into()),
            woken: BTreeSet::new(),
            clock,
            timers: BTreeMap::new(),
            origin: pontoon_objects::Origin::Server,
        };
        // A leader begins with all keys.
        for (index, controller) in cluster.controllers.iter().enumerate() {
            let keys = controller.keys(&cluster.view).into_iter();
            cluster.woken.extend(keys.map(|key| (index, key)));
        }
        let namespace = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "default", "uid": "default"}});
        cluster.put(Key::new("namespaces", "", "default"), &namespace);
        cluster.work();
        cluster
    }

    /// Whether it was committed: what somebody makes may be there already.
    fn apply(&mut self, transaction: Transaction) -> bool {
        let entry = Entry {
            term: Term(1),
            command: Some(Command::Transact(transaction)),
        };
        let applied = self.machine.apply(&[entry], Bytes::new()).unwrap();
        self.view = applied.view;
        let outcome = applied.outcomes.into_iter().next().flatten();
        let mut audience = crate::audience::Audience::new(&self.controllers, &self.view);
        for change in applied.changes.iter().flat_map(|set| &set.changes) {
            for &(index, controller) in audience.of(&change.object().key) {
                controller.wakes(change, &self.view, &mut |key| {
                    self.woken.insert((index, key));
                });
            }
        }
        matches!(outcome, Some(Outcome::Committed { .. }))
    }

    /// Stores an object past admission.
    fn put(&mut self, key: Key, object: &Value) {
        self.apply(Transaction::default().put(key, encode(object).unwrap()));
    }

    /// Does what somebody wants, which must be valid.
    #[track_caller]
    fn commit(&mut self, intents: impl IntoIterator<Item = Intent>) {
        assert!(self.carry_out(intents.into_iter().collect()));
    }

    /// Does what somebody wants, unless it is not valid.
    fn carry_out(&mut self, intents: Vec<Intent>) -> bool {
        let mut request = transaction::request("test", Term(1), &self.world);
        request.origin = self.origin;
        // Services get addresses only in a cluster that has a range.
        request.addresses = transaction::addresses(&intents, &self.view).unwrap_or_default();
        let built = transaction::draft(&intents, &request, &self.view);
        built.is_ok_and(|(transaction, _)| self.apply(transaction))
    }

    /// A proposal whose outcome is unknown is planned again, maybe from the same view. Only one of
    /// the two may count.
    fn carry_out_twice(&mut self, key: &Key, intents: Vec<Intent>) {
        let build =
            |intents| transaction::build(intents, Term(1), &self.view, &self.world).unwrap();
        let [first, second] = [intents.clone(), intents].map(build);
        assert!(self.apply(first), "{key}");
        assert!(!self.apply(second), "{key}");
    }

    fn plan(&self, (index, key): &Work) -> Plan {
        let now = self.world.now();
        let context = Context {
            now,
            successes: 0,
            liveness: &Alive(now),
            survey: &Survey::default(),
        };
        let plan = self.controllers[*index].plan(&self.view, key, &context);
        plan.unwrap_or_default()
    }

    /// Plans what was woken, until nothing is.
    fn work(&mut self) {
        for _ in 0..STEPS {
            let Some(work) = self.woken.pop_first() else {
                return;
            };
            let plan = self.plan(&work);
            let is_final = self.controllers[work.0].is_final(&plan);
            let Plan {
                writes, requeue, ..
            } = plan;
            if let Requeue::After(wait) = requeue {
                self.timers.insert(work.clone(), self.world.now() + wait);
            }
            if ONCE.contains(&&*work.1.resource) && !writes.is_empty() {
                self.carry_out_twice(&work.1, writes);
            } else if !writes.is_empty() && self.carry_out(writes) && is_final {
                self.woken.remove(&work);
            }
        }
        let next = self.woken.first().unwrap();
        panic!("no end: {} {:?}", next.1, self.plan(next));
    }

    /// What a full pass finds.
    fn missed(&self) -> Vec<String> {
        let mut missed = Vec::new();
        for (index, controller) in self.controllers.iter().enumerate() {
            for key in controller.keys(&self.view) {
                let writes = self.plan(&(index, key.clone())).writes;
                let built = transaction::build(writes, Term(1), &self.view, &self.world);
                // What cannot be written is tried again with back-off.
                if built.is_ok_and(|transaction| !transaction.writes.is_empty()) {
                    missed.push(format!("{} {key}", controller.name()));
                }
            }
        }
        missed
    }

    fn pick(&self, resource: &str, at: usize) -> Option<Arc<Object>> {
        let found: Vec<_> = self.view.list(resource, None).collect();
        let object = found.get(at % found.len().max(1))?;
        Some(Arc::clone(object))
    }

    fn act(&mut self, act: &Act) {
        match act {
            Act::Create(what, name, label) => {
                let object = self.made(what, *name, *label);
                self.carry_out(vec![Intent::Create(object)]);
            }
            Act::Change(resource, at, change) => {
                if let Some(base) = self.pick(resource, *at) {
                    let mut object = base.value().unwrap();
                    let part = self.change(&mut object, *change);
                    self.carry_out(vec![Intent::Update { base, object, part }]);
                }
            }
            Act::Delete(resource, at, propagation) => {
                if let Some(base) = self.pick(resource, *at) {
                    let options = Options {
                        grace_seconds: None,
                        propagation: *propagation,
                    };
                    self.carry_out(vec![Intent::Delete { base, options }]);
                }
            }
            Act::End(at) => {
                let pod = self.pick("pods", *at);
                if let Some(pod) = pod.filter(|pod| pod.meta.deleting) {
                    self.carry_out(vec![Intent::Remove(pod)]);
                }
            }
        }
    }

    fn change(&self, object: &mut Value, change: Change) -> Part {
        match change {
            Change::Label(label) => object["metadata"]["labels"] = labels(label),
            Change::Unlabel => object["metadata"]["labels"] = json!({}),
            Change::Disown => object["metadata"]["ownerReferences"] = json!([]),
            Change::Own(at) => {
                let owner = self.pick("configmaps", at).unwrap();
                object["metadata"]["ownerReferences"] = json!([{
                    "apiVersion": "v1", "kind": "ConfigMap", "name": &*owner.key.name, "uid": &*owner.meta.uid, "blockOwnerDeletion": at % 2 == 0,
                }]);
            }
            Change::Hold => object["metadata"]["finalizers"] = json!(["example.com/held"]),
            Change::Release => {
                let finalizers = object["metadata"]["finalizers"].as_array().cloned();
                let kept = finalizers.into_iter().flatten();
                let kept: Vec<_> = kept.filter(|name| name != "example.com/held").collect();
                object["metadata"]["finalizers"] = kept.into();
            }
            Change::Resize(size) => object["spec"]["replicas"] = size.into(),
            Change::Select(label) => object["spec"]["selector"] = labels(label),
            Change::Taint(taints) => {
                let taint = json!([{"key": "repair", "effect": "NoExecute"}]);
                object["spec"]["taints"] = if taints { taint } else { json!([]) };
            }
            Change::Ready(ready) => {
                let status = if ready { "True" } else { "False" };
                object["status"]["conditions"] = json!([{"type": "Ready", "status": status}]);
                object["status"]["podIP"] = json!("10.0.0.1");
                return Part::Status;
            }
            Change::Image(image) => {
                object["spec"]["template"]["spec"]["containers"][0]["image"] =
                    json!(format!("i{image}"))
            }
            Change::Suspend(suspend) => object["spec"]["suspend"] = suspend.into(),
            Change::Overdue => {
                object["status"]["lastScheduleTime"] = json!("2025-01-01T00:00:00Z");
                return Part::Status;
            }
            Change::Finish(well) => {
                object["status"]["phase"] = json!(if well { "Succeeded" } else { "Failed" });
                return Part::Status;
            }
        }
        Part::Main
    }

    fn made(&self, kind: &str, name: u8, label: bool) -> Value {
        let api_version = match kind {
            "Deployment" | "ReplicaSet" | "StatefulSet" | "DaemonSet" => "apps/v1",
            "Job" | "CronJob" => "batch/v1",
            _ => "v1",
        };
        let mut object = json!({
            "apiVersion": api_version, "kind": kind,
            "metadata": {"name": format!("o{}", name % 3), "namespace": "default", "labels": labels(label)},
        });
        let containers = json!([{"name": "c", "image": "i"}]);
        match kind {
            "Deployment" | "ReplicaSet" => {
                object["spec"] = json!({
                    "replicas": name % 3, "selector": {"matchLabels": labels(label)},
                    "template": {"metadata": {"labels": labels(label)}, "spec": {"containers": containers}},
                });
            }
            "StatefulSet" | "DaemonSet" | "ReplicationController" | "Job" | "CronJob" => {
                object["spec"] = workload(kind, name, label)
            }
            "Pod" => {
                object["spec"] =
                    json!({"nodeName": format!("o{}", name % 2), "containers": containers});
            }
            "Service" => {
                object["spec"] = json!({"selector": labels(label), "ports": [{"port": 80}]});
            }
            "Node" => {
                object["metadata"]
                    .as_object_mut()
                    .unwrap()
                    .remove("namespace");
                object["status"] = json!({"conditions": [{"type": "Ready", "status": "True"}]});
            }
            _ => {}
        }
        object
    }
}

fn update(base: &Arc<Object>, part: Part, change: impl FnOnce(&mut Value)) -> Intent {
    let (base, mut object) = (base.clone(), base.value().unwrap());
    change(&mut object);
    Intent::Update { base, object, part }
}

fn deletion(base: Arc<Object>) -> Intent {
    let options = Options::default();
    Intent::Delete { base, options }
}

/// The spec of a workload. The bits of `choice` select its options.
fn workload(kind: &str, choice: u8, label: bool) -> Value {
    let either = |bit: u8, options: [&'static str; 2]| options[usize::from((choice >> bit) & 1)];
    let mut template = json!({"metadata": {"labels": labels(label)}, "spec": {"containers": [{"name": "c", "image": "i"}]}});
    let selector = json!({"matchLabels": labels(label)});
    match kind {
        "ReplicationController" => json!({"template": template}),
        "DaemonSet" => {
            template["spec"]["nodeSelector"] = labels(label);
            json!({"template": template, "selector": selector})
        }
        "StatefulSet" => json!({
            "template": template, "selector": selector, "replicas": 2,
            "podManagementPolicy": either(2, ["Parallel", "OrderedReady"]),
            "persistentVolumeClaimRetentionPolicy": {
                "whenScaled": either(3, ["Delete", "Retain"]), "whenDeleted": either(4, ["Delete", "Retain"]),
            },
            "volumeClaimTemplates": [{
                "metadata": {"name": "data"},
                "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}},
            }],
        }),
        "CronJob" => {
            json!({"schedule": "@hourly", "jobTemplate": {"spec": workload("Job", choice, label)}})
        }
        _ => {
            template["spec"]["restartPolicy"] = json!("Never");
            json!({
                "template": template, "completions": 2, "parallelism": 1 + (choice >> 7), "backoffLimit": choice % 3,
                "completionMode": either(2, ["NonIndexed", "Indexed"]),
                "backoffLimitPerIndex": (choice & 0b1100 == 0b1100).then_some(1),
                "podReplacementPolicy": either(4, ["Failed", "TerminatingOrFailed"]),
            })
        }
    }
}

fn labels(label: bool) -> Value {
    json!({"app": if label { "a" } else { "b" }})
}

#[derive(Debug, Clone)]
enum Act {
    Create(&'static str, u8, bool),
    Change(&'static str, usize, Change),
    Delete(&'static str, usize, Option<Propagation>),
    /// A node has ended a pod.
    End(usize),
}

#[derive(Debug, Clone, Copy)]
enum Change {
    Label(bool),
    Unlabel,
    Own(usize),
    Disown,
    Hold,
    Release,
    Resize(u8),
    Select(bool),
    Taint(bool),
    Ready(bool),
    Finish(bool),
    Image(u8),
    Suspend(bool),
    Overdue,
}

const RESOURCES: [&str; 15] = [
    "controllerrevisions.apps",
    "cronjobs.batch",
    "daemonsets.apps",
    "jobs.batch",
    "persistentvolumeclaims",
    "replicationcontrollers",
    "statefulsets.apps",
    "configmaps",
    "deployments.apps",
    "endpoints",
    "endpointslices.discovery.k8s.io",
    "nodes",
    "pods",
    "replicasets.apps",
    "services",
];

const KINDS: [&str; 11] = [
    "CronJob",
    "DaemonSet",
    "Job",
    "ReplicationController",
    "StatefulSet",
    "ConfigMap",
    "Deployment",
    "Node",
    "Pod",
    "ReplicaSet",
    "Service",
];

fn change() -> impl Strategy<Value = (&'static str, Change)> {
    let any_of = prop::sample::select(RESOURCES.as_slice());
    let metadata = prop_oneof![
        any::<bool>().prop_map(Change::Label),
        Just(Change::Unlabel),
        any::<usize>().prop_map(Change::Own),
        Just(Change::Disown),
        Just(Change::Hold),
        Just(Change::Release),
    ];
    let sized = prop::sample::select(vec![
        "deployments.apps",
        "replicasets.apps",
        "statefulsets.apps",
    ]);
    let rolled = prop::sample::select(vec!["daemonsets.apps", "statefulsets.apps"]);
    prop_oneof![
        6 => (any_of, metadata),
        1 => (sized, (0_u8..4).prop_map(Change::Resize)),
        1 => any::<bool>().prop_map(|label| ("services", Change::Select(label))),
        1 => any::<bool>().prop_map(|taints| ("nodes", Change::Taint(taints))),
        2 => any::<bool>().prop_map(|ready| ("pods", Change::Ready(ready))),
        2 => any::<bool>().prop_map(|well| ("pods", Change::Finish(well))),
        1 => (rolled, (0_u8..2).prop_map(Change::Image)),
        1 => any::<bool>().prop_map(|suspend| ("jobs.batch", Change::Suspend(suspend))),
        1 => Just(("cronjobs.batch", Change::Overdue)),
    ]
}

fn act() -> impl Strategy<Value = Act> {
    let propagation = prop::sample::select(vec![
        None,
        Some(Propagation::Background),
        Some(Propagation::Foreground),
        Some(Propagation::Orphan),
    ]);
    prop_oneof![
        4 => (prop::sample::select(KINDS.as_slice()), any::<u8>(), any::<bool>())
            .prop_map(|(kind, name, label)| Act::Create(kind, name, label)),
        5 => (change(), any::<usize>()).prop_map(|((resource, change), at)| Act::Change(resource, at, change)),
        2 => (prop::sample::select(RESOURCES.as_slice()), any::<usize>(), propagation)
            .prop_map(|(resource, at, propagation)| Act::Delete(resource, at, propagation)),
        1 => any::<usize>().prop_map(Act::End),
    ]
}

#[test]
fn an_owner_in_a_namespace_does_not_take_a_node_along() {
    let mut cluster = Cluster::start();
    for act in [
        Act::Create("Node", 0, false),
        Act::Change("nodes", 0, Change::Own(0)),
        Act::Delete("configmaps", 0, Some(Propagation::Foreground)),
    ] {
        cluster.act(&act);
        cluster.work();
    }
    assert_eq!(cluster.missed(), Vec::<String>::new());
    assert_eq!(cluster.view.count("nodes", None), 1);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, ..ProptestConfig::default() })]

    #[test]
    fn a_full_pass_finds_nothing_that_no_signal_told_of(acts in prop::collection::vec(act(), 1..40)) {
        let mut cluster = Cluster::start();
        for act in acts {
            cluster.act(&act);
            cluster.work();
            prop_assert_eq!(cluster.missed(), Vec::<String>::new(), "after {:?}", act);
        }
    }
}
