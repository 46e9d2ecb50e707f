//! What storage needs of its node. The agent implements the ports, and tests bring their own.

#[cfg(test)]
pub(crate) mod fake;

use bytes::Bytes;
use futures::future::BoxFuture;
use imbl::OrdMap;
use pontoon_client::transport::Connection;
use pontoon_lifecycle::internal::PodObjects;
use pontoon_mirror::internal::Keys;
use pontoon_runtime::cgroup::Group;
use pontoon_runtime::{ContainerId, PodIdentity, Runtime};
use serde::{Serialize, de::DeserializeOwned};
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use tokio::sync::watch;
use tonic::Status;

/// The way to the cluster's servers.
pub trait Servers: Send + Sync {
    /// Follows a topic. The first call for a topic comes before the first session.
    fn follow(&self, topic: &'static str) -> watch::Receiver<Topic>;
    /// Sends a note in JSON once, and gives the answer. It fails at once without a session.
    fn send<'a>(&'a self, topic: &'a str, note: Bytes) -> BoxFuture<'a, Result<Bytes, Status>>;
    /// The connection of the session, while there is one.
    fn session(&self) -> watch::Receiver<Option<Connection>>;
    /// True while a session has sent all pods and topics.
    fn synced(&self) -> watch::Receiver<bool>;
    /// A new connection, whose traffic does not delay the session.
    fn connect(&self) -> Connection;
    /// Records a warning event.
    fn warn(&self, about: EventTarget<'_>, reason: &'static str, message: String);
    /// The node's identity, for connections between replicas.
    fn keys(&self) -> Option<Keys> {
        None
    }
    /// An urgent note got no answer. The session moves to another server if its own is dead.
    fn suspect(&self) {}
}

/// The pods of the node. A container is named by the handler of its runtime and its id.
pub trait Workloads: Send + Sync {
    /// All pods that may have processes.
    fn pods(&self) -> Vec<RunningPod>;
    /// The runtimes, whose images backups copy.
    fn runtimes(&self) -> Vec<Arc<dyn Runtime>> {
        Vec::new()
    }
    /// Gives a command's exit code and the start of its output. Dropping the future kills it.
    fn exec<'a>(
        &'a self,
        handler: &'a str,
        container: &'a ContainerId,
        command: Vec<String>,
    ) -> BoxFuture<'a, io::Result<(i32, String)>>;
    /// The cgroup of a running container, if it has one.
    fn cgroup(&self, handler: &str, id: &ContainerId) -> Option<Group>;
    /// Stops a container without a grace period.
    fn kill<'a>(&'a self, handler: &'a str, id: &'a ContainerId) -> BoxFuture<'a, io::Result<()>>;
}

/// The container images that no pod needs and that can be pulled again. A file system is named by
/// its device number.
pub trait ImageCache: Send + Sync {
    /// What their removal would free, by the last measurement.
    fn unused_bytes(&self, device: u64) -> u64;
    /// Removes them for as long as the disk `is_low`.
    fn shrink<'a>(
        &'a self,
        device: u64,
        is_low: &'a (dyn Fn() -> bool + Sync),
    ) -> BoxFuture<'a, ()>;
}

/// A topic at one moment. A clone is cheap, and `OrdMap::diff` gives the changes between two.
#[derive(Clone, Debug, Default)]
pub struct Topic {
    /// JSON by key.
    pub entries: OrdMap<String, Arc<str>>,
    /// The revision of the last change. `None` until a server has sent the topic to this process.
    pub revision: Option<u64>,
}

/// What an event is about.
#[derive(Debug)]
pub enum EventTarget<'a> {
    /// This node.
    Node,
    /// A pod.
    Pod(&'a PodIdentity),
    /// A PVC, by its own namespace, name and uid.
    Claim(&'a PodIdentity),
}

/// A pod of this node at one moment.
#[derive(Clone, Debug)]
pub struct RunningPod {
    /// Which pod.
    pub id: PodIdentity,
    /// The pod with its claims and their volumes.
    pub objects: PodObjects,
    /// Whether it is being stopped.
    pub is_ending: bool,
    /// The handler of its runtime.
    pub handler: String,
    /// Its running containers, by name.
    pub containers: BTreeMap<String, ContainerId>,
}

impl dyn Servers + '_ {
    /// [`Servers::send`] with a typed note and answer.
    pub async fn tell<T: DeserializeOwned>(
        &self,
        topic: &str,
        note: &(impl Serialize + Sync),
    ) -> Result<T, Status> {
        let garbled = |error: serde_json::Error| Status::internal(error.to_string());
        let note = serde_json::to_vec(note).map_err(garbled)?;
        serde_json::from_slice(&self.send(topic, note.into()).await?).map_err(garbled)
    }
}

impl dyn Workloads + '_ {
    /// The pods that have a PersistentVolume and are not ending.
    pub(crate) fn users_of(&self, volume: &str) -> Vec<RunningPod> {
        let mut pods = self.pods();
        pods.retain(|it| !it.is_ending && it.objects.references.volumes.contains_key(volume));
        pods
    }
}
