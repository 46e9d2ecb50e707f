//! The agent as a whole: what it is started with, and how it ends.

mod compat;
mod wiring;

use crate::cluster::{Cluster, dial::Dial};
use crate::host::{node::Reserve, options::Options};
use crate::ledger::{Contents, Ledger, LedgerError};
use crate::network::{Network, gateway, services::Names};
use crate::past::Past;
use crate::pods::Pods;
use crate::session::status;
use pontoon_network::dataplane::Dataplane;
use pontoon_runtime::Runtime;
use pontoon_types::name::NodeName;
use pontoon_volumes::internal::Storage;
use pontoon_world::World;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// What an agent is started with.
pub struct Config {
    /// The node's name; the certificate behind `dial` has to be this node's.
    pub node: NodeName,
    /// The agent's own directory. Everything it keeps is under it.
    pub directory: PathBuf,
    /// Whether what it knows outlives it.
    pub memory: Memory,
    /// How servers are reached: a [`pontoon_client::Transport`].
    pub dial: Arc<dyn Dial>,
    /// The runtimes of this node; the first serves pods that name none.
    pub runtimes: Vec<Arc<dyn Runtime>>,
    /// The node's network.
    pub dataplane: Arc<dyn Dataplane>,
    /// The node's name server, told of every service.
    pub names: Arc<dyn Names>,
    /// Clock and randomness.
    pub world: World,
    /// Labels of the Node on top of the well-known ones.
    pub labels: BTreeMap<String, String>,
    /// What the node keeps for itself.
    pub reserve: Reserve,
    /// Most pods; [`crate::limits::PODS_DEFAULT_COUNT`] when `None`.
    pub pods: Option<usize>,
    /// The node's own resolver configuration: the text of /etc/resolv.conf.
    pub resolv_conf: String,
}

/// Whether an agent finds again what it knew.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Memory {
    /// Pods, services and settings are kept under the agent's directory: with every server down,
    /// the next agent goes on.
    Kept,
    /// Nothing is: for nodes that are only played, whose pods end with the process.
    None,
}

/// Why an agent does not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// Its directory cannot be used.
    #[error(transparent)]
    Ledger(#[from] LedgerError),
    /// It has nothing to run pods with.
    #[error("a node needs at least one runtime")]
    NoRuntime,
    /// Two runtimes have one handler.
    #[error("two runtimes have the handler {0:?}")]
    TwoRuntimes(String),
}

/// A running agent.
pub struct Agent {
    cluster: Arc<Cluster>,
    network: Arc<Network>,
    past: Arc<Past>,
    status: Arc<status::Sources>,
    pods: Arc<Pods>,
    storage: Arc<Storage>,
    tasks: JoinSet<()>,
}

impl std::fmt::Debug for Agent {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Agent")
            .field("node", &self.cluster.node)
            .finish_non_exhaustive()
    }
}

impl Agent {
    /// Starts the agent: reads its ledger, finds what runs, goes on with it, and dials a server.
    /// Returns once the pods of the ledger are driven, whether or not a server is there.
    ///
    /// # Errors
    /// See [`StartError`].
    pub async fn start_with(config: Config, options: Options) -> Result<Self, StartError> {
        let (ledger, contents) = match config.memory {
            Memory::None => (Ledger::blank(), Contents::default()),
            Memory::Kept => {
                let path = config.directory.join("ledger");
                let opened = tokio::task::spawn_blocking(move || Ledger::open(&path));
                opened.await.expect("opening the ledger does not panic")?
            }
        };
        wiring::start(config, options, ledger, contents).await
    }

    /// True while a session is up and the server has named everything: for `/readyz`.
    #[must_use]
    pub fn synced(&self) -> watch::Receiver<bool> {
        self.cluster.synced.clone()
    }

    /// Whether a pod of this node is known, whatever its state.
    #[must_use]
    pub fn has_pods(&self) -> bool {
        !self.pods.views().is_empty()
    }

    /// What the node has too little of, in words; while it has, no pods are placed on it.
    pub async fn shortages(&self) -> Vec<&'static str> {
        status::shortages(&self.status).await
    }

    /// For a machine that shuts down: waits for spares, and then stops all pods within `grace`,
    /// critical ones last. Those that do not fail start again with the next agent.
    /// The node takes no more pods, and its replicas stop.
    pub async fn end_pods(&self, grace: Duration) {
        self.pods.shut_down(grace).await;
        self.storage.stop_replicas().await;
        self.storage.await_replica_drops().await;
    }

    /// Ends the agent and nothing else: everything on the node goes on, and the next agent finds
    /// it.
    pub async fn leave(self) {
        self.pods.let_go().await;
        self.end().await;
    }

    /// Ends the agent and all pods: each is stopped within `grace`, or at once when `hurry` becomes
    /// true, and removed from the node. Nothing of that is reported: the objects stay as they are.
    pub async fn clear(self, grace: Duration, hurry: &watch::Receiver<bool>) {
        self.pods.discard(grace, hurry).await;
        self.storage.stop_replicas().await;
        let network = Arc::clone(&self.network);
        self.end().await;
        gateway::stop(&network).await;
    }

    async fn end(mut self) {
        self.cluster.topics.save();
        self.cluster.ledger.flush().await;
        self.tasks.shutdown().await;
        self.past.run(|past| past.history.save()).await;
    }
}
