//! Resource claims through admission, the controllers and the scheduler. Nothing here runs a full
//! pass of the scheduler, so each waiting pod must be woken by a change.

mod access;
mod choice;
mod life;
mod races;

use super::*;
use pontoon_controllers::scheduling::Scheduling;

const VERSION: &str = "resource.k8s.io/v1";
const CLAIMS: &str = "resourceclaims.resource.k8s.io";
const SLICES: &str = "resourceslices.resource.k8s.io";

/// The nodes `a` and `b`, each with one processor and in a rack of its name, and the class `gpu`.
struct Rack {
    cluster: Cluster,
    scheduling: Scheduling,
    seen: Arc<View>,
    reasons: BTreeMap<String, String>,
}

impl Rack {
    fn new() -> Self {
        let mut cluster = Cluster::start();
        for name in ["a", "b"] {
            let node = json!({
                "apiVersion": "v1", "kind": "Node", "metadata": {"name": name, "uid": name, "labels": {"rack": name}},
                "status": {"allocatable": {"cpu": "1", "pods": "200"}, "conditions": [{"type": "Ready", "status": "True"}]},
            });
            cluster.put(Key::new("nodes", "", name), &node);
        }
        let spec = json!({"selectors": selectors("device.driver == 'd.test'"), "config": [config("class")]});
        cluster.add_spec(VERSION, "DeviceClass", "gpu", spec);
        Self {
            scheduling: Scheduling::new(&cluster.view, 0),
            seen: cluster.view.clone(),
            cluster,
            reasons: BTreeMap::new(),
        }
    }

    /// Unless `spec` says otherwise, the slice is the whole pool of its name.
    fn slice(&mut self, name: &str, mut spec: Value) {
        spec["driver"] = json!("d.test");
        if spec["pool"].is_null() {
            spec["pool"] = json!({"name": name, "resourceSliceCount": 1});
        }
        self.cluster.add_spec(VERSION, "ResourceSlice", name, spec);
    }

    fn offer(&mut self, node: &str, devices: Value) {
        self.slice(node, json!({"nodeName": node, "devices": devices}));
    }

    fn claim(&mut self, name: &str, devices: Value) {
        let claim = json!({"spec": {"devices": devices}});
        self.cluster
            .add(VERSION, "ResourceClaim", &format!("default/{name}"), claim);
    }

    fn pod(&mut self, name: &str, claim: &str, more: Value) {
        let mut spec = json!({
            "containers": [{"name": "c", "image": "i"}],
            "resourceClaims": [{"name": "e", "resourceClaimName": claim}],
        });
        spec.as_object_mut()
            .unwrap()
            .extend(more.as_object().unwrap().clone());
        self.cluster
            .add_spec("v1", "Pod", &format!("default/{name}"), spec);
    }

    /// The fate of a pod with a claim of its name.
    fn ask(&mut self, name: &str, devices: Value) -> String {
        self.claim(name, devices);
        self.pod(name, name, json!({}));
        self.fate(name)
    }

    /// The node of a pod with the devices of the claim of its name, or why it waits.
    fn fate(&mut self, name: &str) -> String {
        self.run();
        let pod = self.cluster.view.find("pods", "default", name).unwrap();
        let Some(node) = &pod.meta.node else {
            return self.reasons[name].clone();
        };
        let results = results(&self.stored(name));
        let devices = results.iter().map(|it| it["device"].as_str().unwrap());
        [&**node]
            .into_iter()
            .chain(devices)
            .collect::<Vec<_>>()
            .join(" ")
    }

    fn stored(&self, claim: &str) -> Value {
        self.cluster
            .view
            .find(CLAIMS, "default", claim)
            .map_or(Value::Null, |it| it.value().unwrap())
    }

    fn observe(&mut self) {
        let view = self.cluster.view.clone();
        for change in view.changes_since(&self.seen) {
            self.scheduling.observe_in(&view, &change);
        }
        self.seen = view;
    }

    fn round(&mut self) -> Option<Transaction> {
        self.observe();
        self.scheduling.read_claims(&self.seen);
        for placement in self.scheduling.round() {
            self.reasons.insert(
                placement.key.name.to_string(),
                placement.node.unwrap_err().to_string(),
            );
        }
        for (_, plan) in self
            .scheduling
            .preempt(&self.seen, self.cluster.world.now())
        {
            self.cluster.commit(plan.writes);
        }
        while let Some((_, writes)) = self.scheduling.reservation(&self.seen) {
            self.cluster.commit(writes);
        }
        crate::allocating::build(
            &mut self.scheduling,
            Term(1),
            &self.seen,
            &self.cluster.world,
        )
        .map(|it| it.0)
    }

    fn land(&mut self, transaction: Transaction) -> bool {
        let is_committed = self.cluster.apply(transaction);
        self.observe();
        self.scheduling.allocation_ended(is_committed);
        is_committed
    }

    fn run(&mut self) {
        for _ in 0..100 {
            self.cluster.settle();
            self.observe();
            if !self.scheduling.has_work() {
                return;
            }
            if let Some(transaction) = self.round() {
                assert!(self.land(transaction));
            }
        }
        panic!("the scheduler comes to no end");
    }
}

fn request(name: &str, mut exactly: Value) -> Value {
    exactly["deviceClassName"] = json!("gpu");
    json!({"name": name, "exactly": exactly})
}

fn one(exactly: Value) -> Value {
    json!({"requests": [request("r", exactly)]})
}

fn any_device() -> Value {
    one(json!({}))
}

fn selectors(expression: &str) -> Value {
    json!([{"cel": {"expression": expression}}])
}

fn config(from: &str) -> Value {
    json!({"opaque": {"driver": "d.test", "parameters": {"from": from}}})
}

fn results(claim: &Value) -> Vec<Value> {
    claim["status"]["allocation"]["devices"]["results"]
        .as_array()
        .cloned()
        .unwrap_or_default()
}

#[track_caller]
fn says(text: &str, words: &str) {
    assert!(text.contains(words), "{text}");
}
