//! What behaviours stand on: a front and the store behind it, and objects to use.

use super::front::{Collection, Front, Seen, Watching};
use super::grpc::Grpc;
use super::objects::Objects;
use super::rest::Rest;
use super::{admin, server_on};
use futures::StreamExt as _;
use pontoon_apiserver::ApiServer;
use pontoon_fixtures::Edit as _;
use pontoon_identity::Identity;
use pontoon_state::{Command, Replica as _, Solo};
use serde_json::{Value, json};
use std::sync::Arc;

/// A server, its store, and an administrator's clients.
pub struct Stage {
    pub store: Arc<Solo>,
    pub server: Arc<ApiServer>,
    pub rest: Rest,
    /// What [`Stage::objects`] speak to.
    front: Arc<dyn Front>,
}

pub fn namespace(name: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})
}

pub fn map(name: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": {"k": "v"}})
}

pub fn labelled(name: &str, value: &str) -> Value {
    map(name).set("/metadata/labels/tier", value)
}

pub fn pod(name: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": name},
        "spec": {"containers": [{"name": "c", "image": "host", "command": ["sleep", "1"]}]},
    })
}

pub fn service(name: &str, spec: Value) -> Value {
    let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": {"ports": [{"port": 80}]}});
    service.with(json!({"spec": spec}))
}

pub fn deployment(name: &str) -> Value {
    json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name},
        "spec": {
            "replicas": 2, "selector": {"matchLabels": {"app": name}},
            "template": {
                "metadata": {"labels": {"app": name}},
                "spec": {"containers": [{"name": "c", "image": "host", "command": ["sleep", "1"]}]},
            },
        },
    })
}

impl Stage {
    /// Its objects are reached over gRPC.
    pub async fn new() -> Self {
        let store = Solo::new();
        let server = server_on(store.clone()).await;
        Self {
            rest: Rest::new(server.clone(), admin()),
            front: Arc::new(Grpc::new(server.clone(), admin())),
            store,
            server,
        }
    }

    pub async fn over_rest() -> Self {
        let mut stage = Self::new().await;
        stage.front = Arc::new(stage.rest_as(admin()));
        stage
    }

    pub fn rest_as(&self, who: Identity) -> Rest {
        Rest::new(self.server.clone(), who)
    }

    pub fn objects(&self, resource: &'static str, namespace: &str) -> Objects {
        Objects {
            front: self.front.clone(),
            collection: Collection::new(resource, namespace),
        }
    }

    pub fn maps(&self) -> Objects {
        self.objects("configmaps", "default")
    }

    pub fn pods(&self) -> Objects {
        self.objects("pods", "default")
    }

    pub fn nodes(&self) -> Objects {
        self.objects("nodes", "")
    }

    /// Forgets all revisions but the newest.
    pub async fn compact(&self) {
        let compact = Command::Compact(self.store.view().revision());
        self.store.submit(compact).await.unwrap();
    }

    pub fn revision(&self) -> u64 {
        self.store.view().revision().0
    }
}

pub fn version(object: &Value) -> u64 {
    object["metadata"]["resourceVersion"]
        .as_str()
        .unwrap()
        .parse()
        .unwrap()
}

pub async fn next(watching: &mut Watching) -> Seen {
    let next = tokio::time::timeout(std::time::Duration::from_secs(10), watching.next()).await;
    next.expect("an event comes")
        .expect("the watch goes on")
        .unwrap_or_else(|error| panic!("{}", error.status))
}
