//! The agent as a whole: what it is started with, and how it ends.

use crate::admission::Admission;
use crate::context::Context;
use crate::housekeeping::{self, Pressure};
use crate::ledger::{Contents, Ledger, LedgerError};
use crate::limits::PODS_DEFAULT_COUNT;
use crate::node::{Capacity, Reserve};
use crate::options::Options;
use crate::other_nodes::OtherNodes;
use crate::pods::Pods;
use crate::policies::Policies;
use crate::provisioner::Provisioner;
use crate::report::Reporter;
use crate::services::{Names, Services};
use crate::session::{Dial, Session};
use crate::topics::Topics;
use crate::tunnel::Tunnels;
use crate::usage::Meter;
use crate::volumes::local::LocalVolumes;
use parking_lot::RwLock;
use pontoon_dns::resolv::ResolvConf;
use pontoon_network::dataplane::Dataplane;
use pontoon_runtime::Runtime;
use pontoon_types::name::NodeName;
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
    /// Most pods; [`PODS_DEFAULT_COUNT`] when `None`.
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
    context: Arc<Context>,
    pods: Arc<Pods>,
    tasks: JoinSet<()>,
    synced: watch::Receiver<bool>,
}

impl std::fmt::Debug for Agent {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Agent")
            .field("node", &self.context.node)
            .finish_non_exhaustive()
    }
}

impl Agent {
    /// Starts the agent: reads its ledger, finds what runs, goes on with it, and dials a server.
    /// Returns once the pods of the ledger are driven, whether or not a server is there.
    ///
    /// # Errors
    /// See [`StartError`].
    pub async fn start(config: Config) -> Result<Self, StartError> {
        Self::start_with_logs(config, None).await
    }

    /// As [`Agent::start`]. With an absolute `log_root` such as /var/log, the logs of containers
    /// are in `pods/` and `containers/` below it.
    ///
    /// # Errors
    /// See [`StartError`].
    pub async fn start_with_logs(
        config: Config,
        log_root: Option<PathBuf>,
    ) -> Result<Self, StartError> {
        let options = Options {
            log_root,
            ..Options::default()
        };
        Self::start_with(config, options).await
    }

    /// As [`Agent::start`], with further settings.
    ///
    /// # Errors
    /// See [`StartError`].
    pub async fn start_with(config: Config, options: Options) -> Result<Self, StartError> {
        let (labels, dial) = (config.labels.clone(), Arc::clone(&config.dial));
        let (ledger, contents) = match config.memory {
            Memory::None => (Ledger::blank(), Contents::default()),
            Memory::Kept => {
                let path = config.directory.join("ledger");
                let opened = tokio::task::spawn_blocking(move || Ledger::open(&path));
                opened.await.expect("opening the ledger does not panic")?
            }
        };
        let context = Arc::new(context(config, ledger, options)?);
        *context.settings.write() = contents.settings;
        context.services.restore(&contents.services);
        if !contents.nodes.is_empty() {
            context.nodes.restore(contents.nodes);
        }
        let mut tasks = JoinSet::new();
        tasks.spawn(Arc::clone(&context.ledger).run());
        context.services.follow_zone(&context.topics, &mut tasks);
        crate::services::outside::start(&context, &mut tasks);
        tasks.spawn(Arc::clone(&context.topics).run());
        let (dataplane, world) = (Arc::clone(&context.dataplane), context.world.clone());
        if let Some(policies) = &context.policies {
            tasks.spawn(Arc::clone(policies).run(Arc::clone(&dataplane)));
        }
        tasks.spawn(Arc::clone(&context.nodes).run(Arc::clone(&dataplane)));
        tasks.spawn(Arc::clone(&context.services).run(dataplane, world));
        tasks.spawn(crate::encryption::run(Arc::clone(&context)));
        crate::csi::start(&context, &mut tasks);
        crate::past::load(&context).await;
        let pods = Pods::begin(Arc::clone(&context)).await;
        pods.restore(contents.pods);
        for runtime in context.runtimes.values() {
            tasks.spawn(Arc::clone(&pods).follow(Arc::clone(runtime)));
        }
        crate::upkeep::start(&context, &pods, &mut tasks);
        housekeeping::start(&pods, &mut tasks);
        crate::past::start(&pods, &mut tasks);
        crate::devices::start(&context, &mut tasks);
        tasks.spawn_blocking(context.provisioner.volumes.unfinished_copies());
        crate::backups::start(&context, &pods, &dial, &mut tasks);
        crate::authorities::start(&pods, &dial, &mut tasks);
        crate::kubelet_port::start(&pods, &dial, &mut tasks);
        tasks.spawn(crate::overlap::watch(Arc::clone(&context)));
        let (sender, synced) = watch::channel(false);
        crate::gateway::start(&context, synced.clone(), &mut tasks);
        crate::provisioner::start(&pods, synced.clone(), &mut tasks);
        let paths = crate::paths::start(&context, synced.clone(), &mut tasks);
        let session = Session {
            context: Arc::clone(&context),
            pods: Arc::clone(&pods),
            tunnels: Tunnels::new(Arc::clone(&pods)),
            dial,
            labels,
            paths,
            synced: sender,
        };
        tasks.spawn(session.run());
        Ok(Self {
            context,
            pods,
            tasks,
            synced,
        })
    }

    /// True while a session is up and the server has named everything: for `/readyz`.
    #[must_use]
    pub fn synced(&self) -> watch::Receiver<bool> {
        self.synced.clone()
    }

    /// Whether a pod of this node is known, whatever its state.
    #[must_use]
    pub fn has_pods(&self) -> bool {
        !self.pods.views().is_empty()
    }

    /// What the node has too little of, in words; while it has, no pods are placed on it.
    pub async fn shortages(&self) -> Vec<&'static str> {
        crate::node::shortages(&self.context).await
    }

    /// For a machine that shuts down: ends all pods within `grace`, critical ones last, and reports
    /// them as failed. The node takes no more pods.
    pub async fn end_pods(&self, grace: Duration) {
        self.pods.shut_down(grace).await;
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
        let context = Arc::clone(&self.context);
        self.end().await;
        crate::gateway::stop(&context).await;
    }

    async fn end(mut self) {
        self.context.topics.save();
        self.context.ledger.flush().await;
        self.tasks.shutdown().await;
        self.context.with_past(|past| past.history.save()).await;
    }
}

pub(crate) fn context(
    config: Config,
    ledger: Arc<Ledger>,
    options: Options,
) -> Result<Context, StartError> {
    let first = config.runtimes.first().ok_or(StartError::NoRuntime)?;
    let default_handler = first.handler().to_owned();
    let mut runtimes: BTreeMap<String, Arc<dyn Runtime>> = BTreeMap::new();
    for runtime in config.runtimes {
        let handler = runtime.handler().to_owned();
        if runtimes.insert(handler.clone(), runtime).is_some() {
            return Err(StartError::TwoRuntimes(handler));
        }
    }
    let reserve = options.housekeeping.reserve.unwrap_or(config.reserve);
    let devices = options
        .kubelet_dir
        .as_ref()
        .map(|_| crate::devices::open(&config.directory));
    let pods = config.pods.unwrap_or(PODS_DEFAULT_COUNT);
    let topics = Arc::new(Topics::new(Arc::clone(&ledger)));
    let capacity = Capacity::measure(&config.directory, pods, reserve);
    let thresholds = options.housekeeping.thresholds.clone();
    let mut volumes = LocalVolumes::leaving(&config.directory, thresholds);
    volumes.epoch_file = config.dial.epoch_file();
    let services = Services::new(config.node.clone(), config.names.clone());
    Ok(Context {
        capacity,
        admission: Admission::new(&capacity, &options),
        reporter: Arc::new(Reporter::new(config.node.clone(), config.world.clone())),
        services: Arc::new(services.hollow(options.hollow_tables.is_some())),
        nodes: Arc::default(),
        policies: config
            .dataplane
            .enforces_policies()
            .then(|| Policies::follow(&topics)),
        encryption: crate::encryption::Encryption::follow(&topics),
        topics,
        old_token_keys: watch::Sender::default(),
        others: OtherNodes::default(),
        provisioner: Arc::new(Provisioner::new(volumes)),
        csi: crate::csi::Csi::default(),
        names: config.names,
        pressure: Pressure::default(),
        observed: watch::Sender::default(),
        meter: Meter::default(),
        past: crate::past::Past::new(&config.directory, options.kept_logs_bytes),
        pulls: crate::driver::pulls::Pulls::default(),
        trash: crate::trash::Trash::new(&config.directory),
        devices: devices.transpose()?,
        claims: crate::devices::claims::open(&config.directory, &options)?,
        node: config.node,
        world: config.world,
        directory: config.directory,
        options,
        runtimes,
        default_handler,
        dataplane: config.dataplane,
        ledger,
        line: watch::Sender::new(None),
        settings: RwLock::new(None),
        resolv_conf: Arc::new(ResolvConf::parse(&config.resolv_conf)),
    })
}
