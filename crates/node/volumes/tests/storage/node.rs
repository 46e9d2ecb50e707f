//! Storage in a temporary directory, with the test in the place of servers and containers.

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::{BoxFuture, ready};
use parking_lot::{Mutex, RwLock};
use pontoon_client::transport::{Connection, Trace};
use pontoon_fixtures::until_within;
use pontoon_lifecycle::internal::{Facts, PodObjects, References};
use pontoon_runtime::cgroup::Group;
use pontoon_runtime::{ContainerId, PodIdentity};
use pontoon_types::name::NodeName;
use pontoon_volumes::internal::{
    self as volumes, Config, EventTarget, Inputs, PodVolumes, RunningPod, Servers, Storage, Tokens,
    Topic, Usage, VolumeError, Workloads, mounts,
};
use pontoon_wire::node::v1::{VolumeOrder, VolumeReport, volume_order::Wish};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tonic::{Status, transport::Endpoint};

pub const MIB: u64 = 1 << 20;
pub const PATIENCE: Duration = Duration::from_secs(120);

pub struct Node {
    pub storage: Arc<Storage>,
    pub ports: Arc<Ports>,
    tasks: JoinSet<()>,
    pub directory: tempfile::TempDir,
}

#[derive(Default)]
pub struct Ports {
    pub endpoint: OnceLock<Endpoint>,
    pub synced: watch::Sender<bool>,
    pub pods: Mutex<Vec<RunningPod>>,
    /// Notes, events, commands and kills, in their order.
    calls: Mutex<Vec<(String, Value)>>,
    topics: Mutex<BTreeMap<&'static str, watch::Sender<Topic>>>,
    session: watch::Sender<Option<Connection>>,
}

impl Node {
    pub fn new() -> Self {
        Self::leaving_free("1Mi")
    }

    pub fn leaving_free(amount: &str) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let (storage, ports, tasks) = start(directory.path(), amount);
        Self {
            storage,
            ports,
            tasks,
            directory,
        }
    }

    /// Another instance takes over the directory.
    pub async fn restart(&mut self) {
        self.tasks.shutdown().await;
        (self.storage, self.ports, self.tasks) = start(self.directory.path(), "1Mi");
    }

    /// With 0 MiB the volume is a plain directory.
    pub async fn order(&self, wish: Wish, name: &str, mib: u64) -> VolumeReport {
        self.begin(wish, name, mib).recv().await.unwrap()
    }

    pub fn begin(&self, wish: Wish, name: &str, mib: u64) -> mpsc::UnboundedReceiver<VolumeReport> {
        let order = VolumeOrder {
            name: name.into(),
            wish: wish.into(),
            bytes: mib * MIB,
            enforce_size: mib > 0,
        };
        let (sender, reports) = mpsc::unbounded_channel();
        let reply = move |it| ready(sender.send(it)).map(drop).boxed();
        self.storage.take_order(order, Box::new(reply));
        reports
    }

    pub async fn make(&self, name: &str, mib: u64) -> PathBuf {
        let report = self.order(Wish::Make, name, mib).await;
        assert_eq!((&*report.error, &*report.not_enforced), ("", ""));
        report.directory.into()
    }

    /// Does what an agent does to start a pod, and gives the directory that its container gets.
    pub async fn run(&self, pod: RunningPod) -> Result<(PodVolumes, PathBuf), VolumeError> {
        let PodObjects {
            pod: spec,
            references,
        } = &pod.objects;
        let objects = Arc::new(RwLock::new(pod.objects.clone()));
        let volumes = PodVolumes::new(self.storage.clone(), pod.id.clone(), objects);
        let facts = Facts {
            pod: spec,
            references,
            pod_ips: &[],
            host_ips: &[],
            node_cpu_millis: 0,
            node_memory_bytes: 0,
            services: &[],
        };
        let inputs = Inputs {
            tokens: Tokens::new(),
            usage: Usage::Unused,
            memory_limit: None,
        };
        let container = &spec.spec.as_ref().unwrap().containers[0];
        volumes.attach(&pod.objects).await?;
        volumes.set_up(&facts, &inputs)?;
        volumes.check(container).await?;
        let mut mounts = mounts::mounts(&volumes.directory(), spec, container, &[]).unwrap();
        self.ports.pods.lock().push(pod);
        Ok((volumes, mounts.remove(0).host_path))
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        let _ = volumes::remove(self.directory.path());
    }
}

fn start(directory: &Path, free: &str) -> (Arc<Storage>, Arc<Ports>, JoinSet<()>) {
    let config = Config {
        node: NodeName::new("n1"),
        directory: directory.to_owned(),
        kubelet_dir: Some(directory.join("kubelet")),
        thresholds: format!("nodefs.available<{free}").parse().unwrap(),
        epoch_file: None,
        is_hollow: false,
        world: pontoon_world::World::real(),
    };
    let (ports, mut tasks) = (Arc::new(Ports::default()), JoinSet::new());
    let storage = Storage::new(config, ports.clone());
    storage.start(ports.clone(), &mut tasks);
    (storage, ports, tasks)
}

/// A pod with a PVC of revision 1. Its container `db` mounts the volume, and `idle` does not.
pub fn pod(name: &str, volume: &str) -> RunningPod {
    let pod = json!({"metadata": {"namespace": "shop", "name": name, "uid": name}, "spec": {
        "containers": [{"name": "db", "volumeMounts": [{"name": "data", "mountPath": "/data"}]}, {"name": "idle"}],
        "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "rows"}}]}});
    let claim = json!({"kind": "PersistentVolumeClaim", "metadata": {"name": "rows", "uid": "c", "resourceVersion": "1"},
        "spec": {"volumeName": volume}, "status": {"phase": "Bound"}});
    let volume = json!({"kind": "PersistentVolume", "metadata": {"name": volume},
        "spec": {"claimRef": {"uid": "c"}, "csi": {"driver": "local.pontoon", "volumeHandle": volume}}});
    let references = References::parse(&[claim, volume].map(|it| it.to_string().into()));
    let container = |it: &str| (it.to_owned(), ContainerId::new(format!("{name}/{it}")));
    RunningPod {
        id: PodIdentity {
            namespace: "shop".into(),
            name: name.into(),
            uid: name.into(),
        },
        objects: PodObjects {
            pod: Arc::new(pontoon_types::decode::stored(pod.to_string().as_bytes()).unwrap()),
            references: Arc::new(references.unwrap()),
        },
        is_ending: false,
        handler: "fake".into(),
        containers: ["db", "idle"].map(container).into(),
    }
}

impl Ports {
    pub fn publish(&self, topic: &str, entries: &Value) {
        let entries = entries.as_object().unwrap().iter();
        let entries = entries.map(|(key, it)| (key.clone(), Arc::<str>::from(it.to_string())));
        self.topics.lock()[topic].send_replace(Topic {
            entries: entries.collect(),
            revision: Some(1),
        });
    }

    pub fn calls(&self, kind: &str) -> Vec<Value> {
        let calls = self.calls.lock().clone().into_iter();
        calls.filter(|it| it.0 == kind).map(|it| it.1).collect()
    }

    pub async fn await_call(&self, kind: &str) -> Value {
        until_within(PATIENCE, kind, async || self.calls(kind).pop()).await
    }

    fn record(&self, kind: &str, what: impl Into<Value>) {
        self.calls.lock().push((kind.to_owned(), what.into()));
    }
}

impl Servers for Ports {
    fn follow(&self, topic: &'static str) -> watch::Receiver<Topic> {
        self.topics.lock().entry(topic).or_default().subscribe()
    }

    fn send<'a>(&'a self, _: &'a str, note: Bytes) -> BoxFuture<'a, Result<Bytes, Status>> {
        let mut note: BTreeMap<String, Value> = serde_json::from_slice(&note).unwrap();
        let (kind, fields) = note.pop_first().unwrap();
        self.record(&kind, fields);
        let answer = match &*kind {
            "Found" => r#""Adopted""#,
            "GiveUp" => "false",
            _ => "null",
        };
        ready(Ok(answer.into())).boxed()
    }

    fn session(&self) -> watch::Receiver<Option<Connection>> {
        self.session.subscribe()
    }

    fn synced(&self) -> watch::Receiver<bool> {
        self.synced.subscribe()
    }

    fn connect(&self) -> Connection {
        Connection::new(self.endpoint.get().unwrap().connect_lazy(), Trace)
    }

    fn warn(&self, about: EventTarget<'_>, reason: &'static str, _: String) {
        match about {
            EventTarget::Node => self.record(reason, "node"),
            EventTarget::Pod(it) => self.record(reason, format!("pod/{}", it.name)),
            EventTarget::Claim(it) => self.record(reason, format!("pvc/{}", it.name)),
        }
    }
}

impl Workloads for Ports {
    fn pods(&self) -> Vec<RunningPod> {
        self.pods.lock().clone()
    }

    fn exec<'a>(
        &'a self,
        _: &'a str,
        container: &'a ContainerId,
        command: Vec<String>,
    ) -> BoxFuture<'a, io::Result<(i32, String)>> {
        self.record("exec", format!("{container} {}", command[0]));
        if command[0] == "hang" {
            return std::future::pending().boxed();
        }
        ready(Ok((i32::from(command[0] == "false"), String::new()))).boxed()
    }

    fn cgroup(&self, _: &str, _: &ContainerId) -> Option<Group> {
        None
    }

    fn kill<'a>(&'a self, _: &'a str, id: &'a ContainerId) -> BoxFuture<'a, io::Result<()>> {
        self.record("kill", id.as_str());
        ready(Ok(())).boxed()
    }
}
