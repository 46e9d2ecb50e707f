#![allow(clippy::unwrap_used)]

use super::driver;
use super::*;
use crate::puller::PullError;
use crate::puller::Puller;
use crate::spares::prepare_drain;
use parking_lot::Mutex;
use pontoon_api::kinds;
use pontoon_identity::places::Holder;
use pontoon_leader::internal::Runner;
use pontoon_leader::internal::async_trait;
use pontoon_state::{Key, Replica as _, Solo, Transaction};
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
    async fn new(strategy: Value) -> Self {
        let scene = Self {
            store: Solo::new(),
            world: manual::world(jiff::Timestamp::UNIX_EPOCH, 1).0,
            registry: Arc::default(),
        };
        for name in ["a", "b", "c"] {
            scene.node(name, name == "a", "True").await;
        }
        let owned = |kind: &str, name: &str| json!({"ownerReferences": [{"apiVersion": "apps/v1", "kind": kind, "name": name, "uid": name, "controller": true}]});
        let (containers, login) = (
            json!([{"name": "c", "image": "i"}]),
            json!([{"name": "login"}]),
        );
        let template = json!({"spec": {"containers": containers}});
        let deployment = json!({"spec": {"replicas": 1, "selector": {}, "template": template, "strategy": strategy}});
        let set = json!({"metadata": owned("Deployment", "d"), "spec": {"replicas": 0, "selector": {}, "template": template}});
        let pod = json!({
            "metadata": owned("ReplicaSet", "s"),
            "spec": {"nodeName": "a", "containers": containers, "imagePullSecrets": login},
            "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
        });
        scene.put("Namespace", "n", json!({})).await;
        scene.put("Secret", "login", json!({})).await;
        scene
            .put(
                "ServiceAccount",
                "default",
                json!({"imagePullSecrets": login}),
            )
            .await;
        scene.put("Deployment", "d", deployment).await;
        scene.put("ReplicaSet", "s", set).await;
        scene.put("Pod", "p", pod).await;
        let runner = Runner::new(scene.store.clone());
        tokio::spawn(driver::run_prefetches(
            runner,
            scene.world.clone(),
            scene.registry.clone(),
        ));
        scene
    }

    async fn put(&self, kind: &str, name: &str, mut object: Value) {
        let (version, namespace) = match kind {
            "Node" | "Namespace" => ("v1", ""),
            "Deployment" | "ReplicaSet" => ("apps/v1", "n"),
            _ => ("v1", "n"),
        };
        (object["apiVersion"], object["kind"]) = (version.into(), kind.into());
        for (field, value) in [("name", name), ("uid", name), ("namespace", namespace)] {
            object["metadata"][field] = value.into();
        }
        let kind = kinds::by_kind(version, kind).unwrap();
        let key = Key::new(&kind.descriptor().resource(), namespace, name);
        let put = Transaction::default().put(key, pontoon_state::encode(&object).unwrap());
        assert!(self.store.propose(put).await.unwrap().committed().is_ok());
    }

    async fn node(&self, name: &str, is_cordoned: bool, ready: &str) {
        let node = json!({"spec": {"unschedulable": is_cordoned}, "status": {
            "allocatable": {"pods": "9", "cpu": "1"}, "declaredFeatures": ["ImagePrefetch"],
            "conditions": [{"type": "Ready", "status": ready}],
        }});
        self.put("Node", name, node).await;
    }

    async fn roll_out(&self) {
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
        let put = Transaction::default().put(Prefetch::key("s"), record.encoded("s"));
        assert!(self.store.propose(put).await.unwrap().committed().is_ok());
    }

    async fn prepare(&self) -> Vec<Holdup> {
        let store = Runner::new(self.store.clone()).current_term().unwrap();
        Box::pin(prepare_drain(&store, &self.world, "a"))
            .await
            .unwrap()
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
        let scene = Scene::new(json!({"type": "Recreate"})).await;
        assert!(!scene.prepare().await[0].has_failed);
        assert!(matches!(scene.state_after(1).await, Some(State::Failed(_))));
        assert!(scene.prepare().await[0].message.ends_with("no route"));
        assert!(crate::shutdown::replaceable(&scene.store.view(), "a").is_empty());
        *scene.registry.0.lock() = node;
        assert_eq!(scene.state_after(5).await, done(&[node]));
        assert!(scene.prepare().await.is_empty());
        scene.node("a", false, "True").await;
        assert_eq!(scene.state_after(2).await, None);
    }
}

#[tokio::test(start_paused = true)]
async fn lost_nodes_hold_nothing_up() {
    let scene = Scene::new(json!({"type": "Recreate"})).await;
    scene.prepare().await;
    assert!(matches!(scene.state_after(1).await, Some(State::Failed(_))));
    scene.node("b", false, "Unknown").await;
    scene.node("c", false, "Unknown").await;
    assert_eq!(scene.state_after(5).await, done(&[]));
    assert_eq!(scene.state_after(90).await, None);
}

#[tokio::test(start_paused = true)]
async fn a_rollout_pulls_with_the_login_of_its_account_although_its_quota_is_used_up() {
    let scene = Scene::new(json!({"type": "Recreate"})).await;
    *scene.registry.0.lock() = "b";
    let none = json!({"pods": "0"});
    let quota = json!({"spec": {"hard": none}, "status": {"hard": none, "used": none}});
    scene.put("ResourceQuota", "q", quota).await;
    scene.roll_out().await;
    assert_eq!(scene.state_after(1).await, done(&["b"]));
    assert_eq!(scene.store.view().of::<Pod>().count(None), 1);
}

#[tokio::test(start_paused = true)]
async fn a_pod_of_which_two_may_run_gets_one_spare_and_no_prefetch() {
    let scene = Scene::new(json!({"rollingUpdate": {"maxSurge": 1}})).await;
    for _ in 0..2 {
        assert!(scene.prepare().await[0].message.starts_with("its spare s-"));
        assert_eq!(scene.store.view().of::<Pod>().count(None), 2);
    }
    assert_eq!(scene.state_after(1).await, None);
}

#[tokio::test(start_paused = true)]
async fn a_rollout_pulls_once_for_each_old_pod_and_tries_its_node() {
    let scene = Scene::new(json!({"type": "Recreate"})).await;
    for name in ["e", "f", "g", "z"] {
        scene.node(name, false, "True").await;
    }
    let view = scene.store.view();
    for (kind, resource, name, field, value) in [
        ("Deployment", "deployments.apps", "d", "replicas", json!(50)),
        ("Pod", "pods", "p", "nodeName", json!("z")),
    ] {
        let mut object = view
            .get(&Key::new(resource, "n", name))
            .unwrap()
            .value()
            .unwrap();
        object["spec"][field] = value;
        scene.put(kind, name, object).await;
    }
    *scene.registry.0.lock() = "z";
    scene.roll_out().await;
    assert_eq!(scene.state_after(1).await, done(&["z"]));
}
