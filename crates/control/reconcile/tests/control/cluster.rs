//! A cluster without an API, an agent or a disk.

use jiff::Timestamp;
use pontoon_api::kind::Part;
use pontoon_api::{Revision, deletion, kinds};
use pontoon_controllers::{Liveness, catalog};
use pontoon_reconcile::Reconciler;
use pontoon_state::{
    Change, Key, Precondition, Replica, Solo, Transaction, View, encode, invariant,
};
use pontoon_world::World;
use serde_json::{Value, json};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinHandle;

struct Heard;

impl Liveness for Heard {
    fn last_heard(&self, _node: &str) -> Option<Timestamp> {
        Some(Timestamp::now())
    }

    fn leading_since(&self) -> Timestamp {
        Timestamp::UNIX_EPOCH
    }
}

pub struct Cluster {
    pub replica: Arc<Solo>,
    stop: watch::Sender<bool>,
    tasks: Vec<JoinHandle<()>>,
    /// What was wrong at some revision.
    violations: Arc<Mutex<Vec<String>>>,
}

pub type Rule = Box<dyn Fn(&View) -> Option<String> + Send>;

impl Cluster {
    pub async fn start(rule: Rule) -> Self {
        let replica = Solo::new();
        let (stop, stopped) = watch::channel(false);
        let violations = Arc::new(Mutex::new(Vec::new()));
        let cluster = Self {
            replica: replica.clone(),
            stop,
            violations: violations.clone(),
            tasks: Vec::new(),
        };
        cluster
            .create(
                json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "default"}}),
            )
            .await;
        let reconciler = Reconciler::new(
            replica.clone(),
            catalog::all(),
            Arc::new(Heard),
            World::real(),
        );
        let tasks = vec![
            tokio::spawn(reconciler.run(stopped)),
            tokio::spawn(nodes(replica.clone())),
            tokio::spawn(observe(replica, rule, violations)),
        ];
        let cluster = Self { tasks, ..cluster };
        for name in ["n1", "n2"] {
            let amounts = json!({"cpu": "8", "memory": "8Gi", "pods": "100"});
            let node = json!({
                "apiVersion": "v1", "kind": "Node", "metadata": {"name": name}, "spec": {},
                "status": {"allocatable": amounts, "capacity": amounts, "conditions": [{"type": "Ready", "status": "True"}]},
            });
            cluster.put(Key::new("nodes", "", name), &node).await;
        }
        cluster
    }

    pub async fn put(&self, key: Key, object: &Value) -> Revision {
        let transaction = Transaction::default().put(key, encode(object).unwrap());
        self.replica
            .propose(transaction)
            .await
            .unwrap()
            .committed()
            .unwrap()
            .0
    }

    /// Creates an object as the API would.
    pub async fn create(&self, mut object: Value) -> Key {
        let kind = kinds::by_kind(
            object["apiVersion"].as_str().unwrap(),
            object["kind"].as_str().unwrap(),
        )
        .unwrap();
        let name = object["metadata"]["name"].as_str().unwrap().to_owned();
        object["metadata"]["uid"] = json!(World::real().entropy().uuid().to_string());
        object["metadata"]["creationTimestamp"] = json!("2026-01-01T00:00:00Z");
        let object = kind
            .create(object)
            .unwrap_or_else(|refusal| panic!("{name}: {refusal:?}"))
            .object;
        let namespace = object["metadata"]["namespace"]
            .as_str()
            .unwrap_or_default()
            .to_owned();
        let key = Key::new(&kind.descriptor().resource(), &namespace, &name);
        self.put(key.clone(), &object).await;
        key
    }

    /// Changes an object as the API would, again if it was overtaken.
    pub async fn change(&self, key: &Key, change: impl Fn(&mut Value)) {
        loop {
            let base = self.replica.view().get(key).unwrap().clone();
            let current = base.value().unwrap();
            let kind = kinds::by_kind(
                current["apiVersion"].as_str().unwrap(),
                current["kind"].as_str().unwrap(),
            )
            .unwrap();
            let mut body = current.clone();
            change(&mut body);
            let object = kind.update(body, &current, Part::Main).unwrap().object;
            let transaction = Transaction::default()
                .require(Precondition::Revision(key.clone(), base.revision))
                .put(key.clone(), encode(&object).unwrap());
            if self
                .replica
                .propose(transaction)
                .await
                .unwrap()
                .committed()
                .is_ok()
            {
                return;
            }
        }
    }

    pub async fn delete(&self, key: &Key, propagation: deletion::Propagation) {
        loop {
            let base = self.replica.view().get(key).unwrap().clone();
            let object = base.value().unwrap();
            let options = deletion::Options {
                grace_seconds: None,
                propagation: Some(propagation),
            };
            let transaction =
                Transaction::default().require(Precondition::Revision(key.clone(), base.revision));
            let transaction = match deletion::decide(
                object["kind"].as_str().unwrap(),
                &object,
                options,
                Timestamp::now(),
            ) {
                deletion::Deletion::Remove => transaction.delete(key.clone()),
                deletion::Deletion::Mark(marked) => {
                    transaction.put(key.clone(), encode(&marked).unwrap())
                }
                deletion::Deletion::Unchanged => return,
            };
            if self
                .replica
                .propose(transaction)
                .await
                .unwrap()
                .committed()
                .is_ok()
            {
                return;
            }
        }
    }

    pub async fn until(&self, what: &str, found: impl Fn(&View) -> bool) {
        let wait = async {
            loop {
                let view = self.replica.view();
                if found(&view) {
                    return;
                }
                self.replica.reached(view.revision().next()).await;
            }
        };
        if tokio::time::timeout(Duration::from_secs(30), wait)
            .await
            .is_err()
        {
            let view = self.replica.view();
            let objects: Vec<String> = view
                .iter()
                .filter(|object| &*object.key.resource != "events")
                .map(|object| format!("{} {}", object.key, String::from_utf8_lossy(&object.json)))
                .collect();
            panic!("never came: {what}\n{}", objects.join("\n"));
        }
    }

    /// Waits until nothing is written any more: a world as it should be is left alone.
    pub async fn settled(&self) {
        let mut revision = self.replica.view().revision();
        while tokio::time::timeout(
            Duration::from_millis(300),
            self.replica.reached(revision.next()),
        )
        .await
        .is_ok()
        {
            revision = self.replica.view().revision();
        }
    }

    pub async fn finish(self) {
        self.settled().await;
        assert_eq!(self.violations.lock().unwrap().as_slice(), &[] as &[String]);
        assert_eq!(
            invariant::violations(&self.replica.view()),
            Vec::<String>::new()
        );
        self.stop.send(true).unwrap();
        self.tasks.into_iter().for_each(|task| task.abort());
    }
}

/// Looks at every revision in turn.
async fn observe(replica: Arc<Solo>, rule: Rule, violations: Arc<Mutex<Vec<String>>>) {
    let mut revision = replica.view().revision();
    while let Some(view) = replica.reached(revision.next()).await {
        // A batch may jump over revisions; each jump is a state that was visible.
        revision = view.revision();
        if let Some(violation) = rule(&view) {
            violations
                .lock()
                .unwrap()
                .push(format!("at {revision}: {violation}"));
        }
    }
}

/// Agents that start a bound pod at once and end a deleted one at once.
async fn nodes(replica: Arc<Solo>) {
    let mut watch = replica.watch(Revision(0)).unwrap();
    let mut next_address = 1;
    while let Ok(sets) = watch.next().await {
        for change in sets.iter().flat_map(|set| &set.changes) {
            act(&replica, change, &mut next_address).await;
        }
    }
}

async fn act(replica: &Solo, change: &Change, next_address: &mut u32) {
    let Some(object) = change
        .after
        .as_ref()
        .filter(|object| &*object.key.resource == "pods" && object.meta.node.is_some())
    else {
        return;
    };
    let Some(present) = replica.view().get(&object.key).cloned() else {
        return;
    };
    let transaction = Transaction::default().require(Precondition::Revision(
        present.key.clone(),
        present.revision,
    ));
    let mut pod = present.value().unwrap();
    let transaction = if present.meta.deleting && !present.meta.finalizers.is_empty() {
        // Something holds it.
        return;
    } else if present.meta.deleting {
        transaction.delete(present.key.clone())
    } else if pod["status"]["phase"] == "Pending" {
        let image = pod["spec"]["containers"][0]["image"]
            .as_str()
            .unwrap()
            .to_owned();
        pod["status"]["phase"] = json!("Running");
        pod["status"]["podIP"] = json!(format!("10.244.0.{next_address}"));
        pod["status"]["podIPs"] = json!([{"ip": format!("10.244.0.{next_address}")}]);
        *next_address += 1;
        if image != "never-ready" {
            let ready = json!({"type": "Ready", "status": "True", "lastTransitionTime": "2026-01-01T00:00:00Z"});
            match pod["status"]["conditions"].as_array_mut() {
                Some(conditions) => conditions.push(ready),
                None => pod["status"]["conditions"] = json!([ready]),
            }
        }
        transaction.put(present.key.clone(), encode(&pod).unwrap())
    } else {
        return;
    };
    replica.propose(transaction).await.unwrap();
}

pub fn deployment(replicas: i64, strategy: Value) -> Value {
    json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web", "namespace": "default"},
        "spec": {
            "replicas": replicas, "strategy": strategy, "selector": {"matchLabels": {"app": "web"}},
            "template": {
                "metadata": {"labels": {"app": "web"}},
                "spec": {"containers": [{"name": "c", "image": "v1", "ports": [{"name": "http", "containerPort": 80}]}]},
            },
        },
    })
}

pub fn rolling(surge: Value, unavailable: Value) -> Value {
    json!({"type": "RollingUpdate", "rollingUpdate": {"maxSurge": surge, "maxUnavailable": unavailable}})
}

pub fn pods(view: &View) -> Vec<Value> {
    view.list("pods", Some("default"))
        .map(|pod| pod.value().unwrap())
        .collect()
}

pub fn image(pod: &Value) -> &str {
    pod["spec"]["containers"][0]["image"].as_str().unwrap()
}

pub fn is_ready(pod: &Value) -> bool {
    let conditions = pod["status"]["conditions"].as_array();
    conditions.is_some_and(|conditions| {
        conditions
            .iter()
            .any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
    }) && pod["metadata"]["deletionTimestamp"].is_null()
}

pub fn ready_with(view: &View, wanted: &str) -> usize {
    pods(view)
        .iter()
        .filter(|pod| image(pod) == wanted && is_ready(pod))
        .count()
}

pub fn web(view: &View) -> Value {
    view.get(&Key::new("deployments.apps", "default", "web"))
        .unwrap()
        .value()
        .unwrap()
}

pub fn rolled_out(view: &View, image: &str, replicas: usize) -> bool {
    let status = &web(view)["status"];
    ready_with(view, image) == replicas
        && pods(view).len() == replicas
        && status["updatedReplicas"].as_u64().unwrap_or(0) == replicas as u64
        && status["availableReplicas"].as_u64().unwrap_or(0) == replicas as u64
        && status["observedGeneration"] == web(view)["metadata"]["generation"]
}

pub fn condition<'a>(object: &'a Value, kind: &str) -> Option<&'a Value> {
    object["status"]["conditions"]
        .as_array()?
        .iter()
        .find(|condition| condition["type"] == kind)
}

pub fn nothing() -> Rule {
    Box::new(|_| None)
}

pub fn set_image(object: &mut Value, image: &str) {
    object["spec"]["template"]["spec"]["containers"][0]["image"] = json!(image);
}
