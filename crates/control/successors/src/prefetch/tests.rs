#![allow(clippy::unwrap_used)]

use super::driver;
use super::*;
use crate::puller::PullError;
use crate::puller::Puller;
use crate::spares::prepare_drain;
use parking_lot::Mutex;
use pontoon_fixtures::{Edit as _, Store as _, object, owner, pod};
use pontoon_identity::places::Holder;
use pontoon_leader::internal::Runner;
use pontoon_leader::internal::async_trait;
use pontoon_state::{Key, Replica as _, Solo};
use pontoon_wire::internal::node::v1::Assign;
use pontoon_world::{World, manual};
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;

/// Only one node reaches the registry, which wants a login.
#[derive(Default)]
struct Registry(Mutex<&'static str>);

#[async_trait]
impl Puller for Registry {
    async fn pull(&self, node: &str, _: Holder, pod: Assign) -> Result<(), PullError> {
        match pod.references.len() {
            1 if *self.0.lock() == node => Ok(()),
            1 => Err(PullError::Node("no route".to_owned())),
            _ => Err(PullError::Node("no login".to_owned())),
        }
    }
}

struct Scene {
    store: Arc<Solo>,
    world: World,
    registry: Arc<Registry>,
}

impl Scene {
    /// The pod `p` of a Deployment runs on the cordoned node `a`. `b` and `c` are free.
    fn new(strategy: Value) -> Self {
        let scene = Self {
            store: Solo::new(),
            world: manual::world(jiff::Timestamp::UNIX_EPOCH, 1).0,
            registry: Arc::default(),
        };
        for name in ["a", "b", "c"] {
            scene.node(name, name == "a", "True");
        }
        let login = json!([{"name": "login"}]);
        let pod = pod("n/p").set("/metadata/ownerReferences", owner("ReplicaSet", "s"));
        let template = json!({"spec": pod["spec"]});
        let deployment =
            json!({"replicas": 1, "selector": {}, "template": template, "strategy": strategy});
        let set = json!({"metadata": {"ownerReferences": owner("Deployment", "d")}, "spec": {"replicas": 0, "selector": {}, "template": template}});
        for stored in [
            object("v1", "Namespace", "n"),
            object("v1", "Secret", "n/login"),
            object("v1", "ServiceAccount", "n/default").set("/imagePullSecrets", login.clone()),
            object("apps/v1", "Deployment", "n/d").set("/spec", deployment),
            object("apps/v1", "ReplicaSet", "n/s").with(set),
            pod.set("/spec/imagePullSecrets", login).running_on("a"),
        ] {
            scene.store.put(stored);
        }
        let runner = Runner::new(scene.store.clone());
        tokio::spawn(driver::run_prefetches(
            runner,
            scene.world.clone(),
            scene.registry.clone(),
        ));
        scene
    }

    fn node(&self, name: &str, is_cordoned: bool, ready: &str) {
        let node = json!({"spec": {"unschedulable": is_cordoned}, "status": {
            "allocatable": {"pods": "9", "cpu": "1"}, "declaredFeatures": ["ImagePrefetch"],
            "conditions": [{"type": "Ready", "status": ready}],
        }});
        self.store.put(object("v1", "Node", name).with(node));
    }

    fn roll_out(&self) {
        let record = Prefetch {
            namespace: "n".into(),
            owner: "s".into(),
            subject: Subject::Rollout {
                deployment: "d".into(),
                generation: 0,
                set: "s".into(),
            },
            state: State::Pulling,
        };
        self.store.put_record("s", &record);
    }

    async fn prepare(&self) -> Vec<Holdup> {
        let world = self.world.clone();
        let store = OwnStore {
            replica: self.store.clone(),
            writer: pontoon_objects::Writer::new(
                self.store.clone(),
                Arc::new(pontoon_objects::NoWebhooks),
            ),
            world: world.clone(),
            request: Arc::new(move || crate::admission::controller_request(&world)),
        };
        Box::pin(prepare_drain(&store, "a", None)).await.unwrap()
    }

    /// The state of the only record, after some seconds of the paused clock.
    async fn state_after(&self, seconds: u64) -> Option<State> {
        tokio::time::sleep(Duration::from_secs(seconds)).await;
        Prefetch::all(&self.store.view())
            .next()
            .map(|it| it.1.state)
    }
}

fn done(nodes: &[&str]) -> Option<State> {
    Some(State::Done(nodes.iter().map(ToString::to_string).collect()))
}

#[tokio::test(start_paused = true)]
async fn a_pod_stays_until_some_node_has_its_images() {
    for node in ["b", "c"] {
        let scene = Scene::new(json!({"type": "Recreate"}));
        assert!(!scene.prepare().await[0].has_failed);
        assert!(matches!(scene.state_after(1).await, Some(State::Failed(_))));
        assert!(scene.prepare().await[0].message.ends_with("no route"));
        assert!(crate::shutdown::replaceable(&scene.store.view(), "a").is_empty());
        *scene.registry.0.lock() = node;
        assert_eq!(scene.state_after(5).await, done(&[node]));
        assert!(scene.prepare().await.is_empty());
        scene.node("a", false, "True");
        assert_eq!(scene.state_after(2).await, None);
    }
}

#[tokio::test(start_paused = true)]
async fn lost_nodes_hold_nothing_up() {
    let scene = Scene::new(json!({"type": "Recreate"}));
    scene.prepare().await;
    assert!(matches!(scene.state_after(1).await, Some(State::Failed(_))));
    scene.node("b", false, "Unknown");
    scene.node("c", false, "Unknown");
    assert_eq!(scene.state_after(5).await, done(&[]));
    assert_eq!(scene.state_after(90).await, None);
}

#[tokio::test(start_paused = true)]
async fn a_rollout_pulls_with_the_login_of_its_account_although_its_quota_is_used_up() {
    let scene = Scene::new(json!({"type": "Recreate"}));
    *scene.registry.0.lock() = "b";
    let none = json!({"pods": "0"});
    let quota = json!({"spec": {"hard": none}, "status": {"hard": none, "used": none}});
    scene
        .store
        .put(object("v1", "ResourceQuota", "n/q").with(quota));
    scene.roll_out();
    assert_eq!(scene.state_after(1).await, done(&["b"]));
    assert_eq!(scene.store.view().of::<Pod>().count(None), 1);
}

#[tokio::test(start_paused = true)]
async fn a_pod_of_which_two_may_run_gets_one_spare_and_no_prefetch() {
    let scene = Scene::new(json!({"rollingUpdate": {"maxSurge": 1}}));
    for _ in 0..2 {
        assert!(scene.prepare().await[0].message.starts_with("its spare s-"));
        assert_eq!(scene.store.view().of::<Pod>().count(None), 2);
    }
    assert_eq!(scene.state_after(1).await, None);
}

#[tokio::test(start_paused = true)]
async fn a_rollout_pulls_once_for_each_old_pod_and_tries_its_node() {
    let scene = Scene::new(json!({"type": "Recreate"}));
    for name in ["e", "f", "g", "z"] {
        scene.node(name, false, "True");
    }
    for (resource, name, field, value) in [
        ("deployments.apps", "d", "replicas", json!(50)),
        ("pods", "p", "nodeName", json!("z")),
    ] {
        let key = Key::new(resource, "n", name);
        scene.store.edit(&key, |it| it["spec"][field] = value);
    }
    *scene.registry.0.lock() = "z";
    scene.roll_out();
    assert_eq!(scene.state_after(1).await, done(&["z"]));
}
