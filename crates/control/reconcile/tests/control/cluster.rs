//! A cluster without an API, an agent or a disk.

use jiff::Timestamp;
use pontoon_api::kind::Part;
use pontoon_api::{Kind, Revision, deletion, kinds};
use pontoon_controllers::{Liveness, catalog};
use pontoon_fixtures::{Edit as _, Store as _, key_of, node, object};
use pontoon_reconcile::Reconciler;
use pontoon_state::{Change, Key, Replica, Solo, View, invariant};
use pontoon_world::World;
use serde_json::{Value, json};
use std::ops::Deref;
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
    replica: Arc<Solo>,
    stop: watch::Sender<bool>,
    tasks: Vec<JoinHandle<()>>,
    /// What was wrong at some revision.
    violations: Arc<Mutex<Vec<String>>>,
}

pub type Rule = Box<dyn Fn(&View) -> Option<String> + Send>;

impl Deref for Cluster {
    type Target = Solo;

    fn deref(&self) -> &Solo {
        &self.replica
    }
}

impl Cluster {
    pub fn start(rule: Rule) -> Self {
        let replica = with_nodes(&["n1", "n2"], "8");
        let (stop, stopped) = watch::channel(false);
        let violations = Arc::new(Mutex::new(Vec::new()));
        let reconciler = Reconciler::new(
            replica.clone(),
            catalog::all(),
            Arc::new(Heard),
            World::real(),
        );
        let tasks = vec![
            tokio::spawn(reconciler.run(stopped)),
            tokio::spawn(nodes(replica.clone())),
            tokio::spawn(observe(replica.clone(), rule, violations.clone())),
        ];
        Self {
            replica,
            stop,
            tasks,
            violations,
        }
    }

    /// Creates an object as the API would.
    pub fn create(&self, object: Value) -> Key {
        let uid = World::real().entropy().uuid().to_string();
        let object = created(object, &uid);
        self.put(object.clone());
        key_of(&object)
    }

    /// Changes an object as the API would.
    pub fn change(&self, key: &Key, change: impl Fn(&mut Value)) {
        self.edit(key, |current| {
            let mut body = current.clone();
            change(&mut body);
            let updated = kind_of(current).update(body, current, Part::Main);
            *current = updated.unwrap().object;
        });
    }

    pub fn set_image(&self, key: &Key, image: &str) {
        self.change(key, |object| set_image(object, image));
    }

    pub fn scale(&self, key: &Key, replicas: i64) {
        self.change(key, |object| object["spec"]["replicas"] = json!(replicas));
    }

    pub fn delete(&self, key: &Key, propagation: deletion::Propagation) {
        let object = self.value(key).unwrap();
        let options = deletion::Options {
            grace_seconds: None,
            propagation: Some(propagation),
        };
        let kind = object["kind"].as_str().unwrap();
        match deletion::decide(kind, &object, options, Timestamp::now()) {
            deletion::Deletion::Remove => _ = self.remove(key.clone()),
            deletion::Deletion::Mark(marked) => _ = self.put(marked),
            deletion::Deletion::Unchanged => {}
        }
    }

    /// The limit is for the whole wait, so that a controller must not need its fallback timer.
    pub async fn until(&self, what: &str, found: impl Fn(&View) -> bool) {
        let wait = self.replica.until(what, found);
        let ended = tokio::time::timeout(Duration::from_secs(30), wait).await;
        assert!(ended.is_ok(), "never came: {what}");
    }

    pub async fn is_gone(&self, key: &Key) {
        let what = format!("the end of {key}");
        self.until(&what, |view| view.get(key).is_none()).await;
    }

    /// Waits until `web` has only ready pods of this image, and says so.
    pub async fn rolled_out(&self, image: &str, replicas: usize) {
        let is_done = |view: &View| is_rolled_out(view, image, replicas);
        self.until(&format!("{replicas} of {image}"), is_done).await;
    }

    /// Waits until the condition `Progressing` of `web` has this reason.
    pub async fn progress_is(&self, reason: &str) {
        let has_reason = |view: &View| {
            condition(&web(view), "Progressing").is_some_and(|found| found["reason"] == reason)
        };
        self.until(reason, has_reason).await;
    }

    /// Waits until nothing is written any more: a world as it should be is left alone.
    pub async fn settled(&self) {
        let mut revision = self.view().revision();
        while tokio::time::timeout(Duration::from_millis(300), self.reached(revision.next()))
            .await
            .is_ok()
        {
            revision = self.view().revision();
        }
    }

    pub async fn finish(self) {
        self.settled().await;
        assert_eq!(self.violations.lock().unwrap().as_slice(), &[] as &[String]);
        assert_eq!(invariant::violations(&self.view()), Vec::<String>::new());
        self.stop.send(true).unwrap();
        self.tasks.into_iter().for_each(|task| task.abort());
    }
}

/// A store with the namespace `default`, and nodes of so many processors.
pub fn with_nodes(nodes: &[&str], cpu: &str) -> Arc<Solo> {
    let store = Solo::new();
    store.put(created(object("v1", "Namespace", "default"), "default"));
    let amounts = json!({"cpu": cpu, "pods": "100"});
    let size = json!({"spec": {}, "status": {"allocatable": amounts, "capacity": amounts}});
    for name in nodes {
        store.put(node(name).with(size.clone()));
    }
    store
}

/// An object as the API stores it at its creation.
pub fn created(object: Value, uid: &str) -> Value {
    let metadata = json!({"uid": uid, "creationTimestamp": "2026-01-01T00:00:00Z"});
    let (kind, key) = (kind_of(&object), key_of(&object));
    let made = kind.create(object.with(json!({"metadata": metadata})));
    made.unwrap_or_else(|why| panic!("{key}: {why:?}")).object
}

fn kind_of(object: &Value) -> &'static dyn Kind {
    let [version, kind] = ["apiVersion", "kind"].map(|it| object[it].as_str().unwrap());
    kinds::by_kind(version, kind).unwrap()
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
            act(&replica, change, &mut next_address);
        }
    }
}

fn act(replica: &Solo, change: &Change, next_address: &mut u32) {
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
    let mut pod = present.value().unwrap();
    if present.meta.deleting {
        // A finalizer holds it.
        if present.meta.finalizers.is_empty() {
            replica.remove(present.key.clone());
        }
    } else if pod["status"]["phase"] == "Pending" {
        pod["status"]["phase"] = json!("Running");
        pod["status"]["podIP"] = json!(format!("10.244.0.{next_address}"));
        pod["status"]["podIPs"] = json!([{"ip": format!("10.244.0.{next_address}")}]);
        *next_address += 1;
        if image(&pod) != "never-ready" {
            let ready = json!({"type": "Ready", "status": "True", "lastTransitionTime": "2026-01-01T00:00:00Z"});
            match pod["status"]["conditions"].as_array_mut() {
                Some(conditions) => conditions.push(ready),
                None => pod["status"]["conditions"] = json!([ready]),
            }
        }
        replica.put(pod);
    }
}

pub fn deployment(replicas: i64, strategy: Value) -> Value {
    let container =
        json!({"name": "c", "image": "v1", "ports": [{"name": "http", "containerPort": 80}]});
    pontoon_fixtures::deployment("default/web", replicas)
        .set("/spec/strategy", strategy)
        .set("/spec/template/spec/containers/0", container)
}

pub fn rolling(surge: impl Into<Value>, unavailable: impl Into<Value>) -> Value {
    json!({"type": "RollingUpdate", "rollingUpdate": {"maxSurge": surge.into(), "maxUnavailable": unavailable.into()}})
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
    condition(pod, "Ready").is_some_and(|ready| ready["status"] == "True")
        && pod["metadata"]["deletionTimestamp"].is_null()
}

pub fn ready_with(view: &View, wanted: &str) -> usize {
    pods(view)
        .iter()
        .filter(|pod| image(pod) == wanted && is_ready(pod))
        .count()
}

pub fn web(view: &View) -> Value {
    let web = view.find("deployments.apps", "default", "web");
    web.unwrap().value().unwrap()
}

fn is_rolled_out(view: &View, image: &str, replicas: usize) -> bool {
    let status = &web(view)["status"];
    ready_with(view, image) == replicas
        && pods(view).len() == replicas
        && status["updatedReplicas"].as_u64().unwrap_or(0) == replicas as u64
        && status["availableReplicas"].as_u64().unwrap_or(0) == replicas as u64
        && status["observedGeneration"] == web(view)["metadata"]["generation"]
}

fn condition<'a>(object: &'a Value, kind: &str) -> Option<&'a Value> {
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
