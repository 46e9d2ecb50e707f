//! The objects that figures are about, and getting many of them into a cluster.

use crate::rest::Rest;
use crate::server::{Mode, Server};
use anyhow::{Context as _, Result};
use bytes::Bytes;
use futures::Stream;
use pontoon_client::messages::{Target, WatchEvent};
use pontoon_client::{Client, ClientError, Selection};
use pontoon_wire::pontoon::v1::WriteOptions;
use serde_json::{Value, json};
use std::time::{Duration, Instant};

/// Where everything goes.
pub const NAMESPACE: &str = "bench";

/// Objects in one transaction: the API's limit is 1,000.
const BATCH: usize = 1_000;

/// Controllers and scheduler have said all they have to say when nothing is written for so long.
const QUIET: Duration = Duration::from_secs(2);

/// A cluster that never falls quiet is measured all the same.
const QUIET_TIMEOUT: Duration = Duration::from_secs(60);

/// A ConfigMap with 256 bytes of data.
pub fn config_map(name: &str) -> Bytes {
    let object = json!({
        "apiVersion": "v1", "kind": "ConfigMap",
        "metadata": {"name": name, "namespace": NAMESPACE},
        "data": {"value": "x".repeat(256)},
    });
    object.to_string().into()
}

/// A pod as a Deployment makes them, about 2 kB once defaulted and placed.
pub fn pod(name: &str) -> Value {
    let probe = json!({"httpGet": {"path": "/healthz", "port": 8080}, "periodSeconds": 10});
    json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {
            "name": name, "namespace": NAMESPACE,
            "labels": {"app": "bench", "pod-template-hash": "5d4f8c7b9", "tier": "front"},
        },
        "spec": {
            "terminationGracePeriodSeconds": 0,
            "containers": [{
                "name": "main", "image": "host", "command": ["sleep", "infinity"],
                "env": [{"name": "LEVEL", "value": "info"}, {"name": "PORT", "value": "8080"}],
                "ports": [{"name": "http", "containerPort": 8080}],
                "readinessProbe": probe,
                "resources": {"requests": {"cpu": "100m", "memory": "128Mi"}},
            }],
        },
    })
}

/// Such a pod that names an absent scheduler, so that only its client writes it.
pub fn unscheduled_pod(name: &str) -> Bytes {
    let mut pod = pod(name);
    pod["spec"]["schedulerName"] = json!("absent");
    pod["spec"]["containers"][0]["image"] = json!("example.com/web:1");
    pod.to_string().into()
}

/// The REST path of a resource of the core group in [`NAMESPACE`].
pub fn path(resource: &str) -> String {
    format!("/api/v1/namespaces/{NAMESPACE}/{resource}")
}

/// A Ready node with room for 110 pods that no agent stands behind.
pub fn hollow_node(name: &str) -> Value {
    let room = json!({"cpu": "32", "memory": "128Gi", "pods": "110", "ephemeral-storage": "100Gi"});
    let now = jiff::Timestamp::now()
        .round(jiff::Unit::Second)
        .unwrap_or_default()
        .to_string();
    json!({
        "apiVersion": "v1", "kind": "Node",
        "metadata": {"name": name, "labels": {"kubernetes.io/hostname": name, "kubernetes.io/os": "linux"}},
        "status": {
            "capacity": room, "allocatable": room,
            "runtimeHandlers": [{"name": ""}, {"name": "process"}],
            "conditions": [{
                "type": "Ready", "status": "True", "reason": "Hollow", "message": "no agent",
                "lastHeartbeatTime": now, "lastTransitionTime": now,
            }],
        },
    })
}

/// Whether a pod or a node has the condition `Ready`.
pub fn is_ready(object: &Value) -> bool {
    let conditions = object["status"]["conditions"].as_array();
    let mut conditions = conditions.into_iter().flatten();
    conditions.any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
}

/// The revision of a list, from which a watch gets only future events.
pub async fn revision(rest: &mut Rest, path: &str) -> Result<String> {
    let list: Value = serde_json::from_slice(&rest.get(path).await?)?;
    let revision = list["metadata"]["resourceVersion"].as_str();
    Ok(revision.context("a list has a revision")?.to_owned())
}

/// The events of a watch by gRPC.
pub trait Events: Stream<Item = Result<WatchEvent, ClientError>> + Send + Unpin {}
impl<S: Stream<Item = Result<WatchEvent, ClientError>> + Send + Unpin> Events for S {}

/// The future events of a collection.
pub async fn watch(
    client: &Client,
    target: Target,
    selection: Selection,
) -> Result<impl Events + use<>> {
    let now = client.list_page(&target, &Selection::default(), "").await?;
    Ok(client.watch(&target, &selection, now.revision).await?)
}

/// A fresh cluster with [`NAMESPACE`]. Its node is Ready, if it has one.
pub async fn cluster(mode: Mode) -> Result<Server> {
    let server = Server::start(mode).await?;
    if mode == Mode::Dev {
        super::start::node_ready(&server).await?;
    }
    namespace(&mut server.rest().await?).await?;
    Ok(server)
}

/// The namespace, and the ServiceAccount that every namespace gets.
pub async fn namespace(rest: &mut Rest) -> Result<()> {
    let object = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}});
    rest.create("/api/v1/namespaces", &object).await?;
    let account = path("serviceaccounts/default");
    let start = Instant::now();
    while rest.get(&account).await.is_err() && start.elapsed() < QUIET_TIMEOUT {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    Ok(())
}

/// Makes all objects, a thousand in a transaction, through gRPC's `Apply`.
pub async fn apply(server: &Server, objects: impl IntoIterator<Item = Value>) -> Result<()> {
    let client = server.grpc()?;
    let objects: Vec<Bytes> = objects
        .into_iter()
        .map(|object| object.to_string().into())
        .collect();
    for batch in objects.chunks(BATCH) {
        let applied = client
            .apply(batch.to_vec(), NAMESPACE, WriteOptions::default())
            .await;
        applied.context("the objects were not applied")?;
    }
    Ok(())
}

/// Makes `count` pods that no node will take, as there is none, and waits until all is [`quiet`].
pub async fn pods(server: &Server, from: usize, count: usize) -> Result<()> {
    let pods = (from..from + count).map(|at| pod(&format!("pod-{at:06}")));
    apply(server, pods).await?;
    quiet(&mut server.rest().await?).await
}

/// Waits until the cluster writes nothing of its own accord.
pub async fn quiet(rest: &mut Rest) -> Result<()> {
    let start = Instant::now();
    let (mut revision, mut since) = (String::new(), Instant::now());
    while since.elapsed() < QUIET && start.elapsed() < QUIET_TIMEOUT {
        let seen = self::revision(rest, "/api/v1/namespaces").await?;
        if seen != revision {
            (revision, since) = (seen, Instant::now());
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    Ok(())
}
