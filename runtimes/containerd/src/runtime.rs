//! The agent's side: the runtime contract over the state directory and containerd.
//!
//! What is held in memory follows from both. One task keeps it current (`follow.rs`). Decisions stand
//! here, steps in the modules below.

use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use jiff::Timestamp;
use parking_lot::Mutex;
use pontoon_images::{ImageSettings, Images};
use pontoon_runtime::cgroup::{Cgroups, Group};
use pontoon_runtime::limits::EVENT_QUEUE_EVENTS;
use pontoon_runtime::runc::{family, probe};
use pontoon_runtime::{
    Capabilities, ContainerId, ContainerSpec, ContainerState, ContainerStats, ContainerStatus,
    ExecSession, ExecSpec, ImageRequest, ImageStatus, Inventory, PullPolicy, Runtime, RuntimeError,
    RuntimeEvent, RuntimeVersion, SandboxId, SandboxSpec, StoredImage,
};
use pontoon_runtime::{ResourceLimits, StartOptions};
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use thiserror::Error;
use tokio::sync::{broadcast, watch};
use tokio_stream::wrappers::BroadcastStream;
use tonic::metadata::AsciiMetadataValue;

mod attach;
mod container;
mod ending;
mod exec;
mod follow;
mod launch;
mod orphans;
mod sandbox;
mod stop;
mod streams;
mod volumes;

use crate::daemon::{CallError, Daemon, within};
use crate::handler::Handler;
use crate::layout::{self, StateDirectory};
use crate::library::ContainerdLibrary;
use crate::limits::{PULSE_WAIT, READY_WAIT, STEP_WAIT};
use container::Container;
use sandbox::Sandbox;

/// What the runtime for containerd is told by the binary.
#[derive(Clone, Debug)]
pub struct ContainerdConfig {
    /// containerd's socket, usually `/run/containerd/containerd.sock`.
    pub socket: PathBuf,
    /// The namespace in containerd for this node alone, such as `pontoon`.
    pub namespace: String,
    /// Directory of this runtime alone; made if absent, readable by its owner only. containerd must
    /// see the same directory.
    pub state_dir: PathBuf,
    /// What keeps file systems in containerd, usually `overlayfs`.
    pub snapshotter: String,
    /// Control group under which all others are made, relative to each hierarchy's root, such as
    /// `pontoon`.
    pub cgroup_parent: PathBuf,
    /// A program and one argument that end in [`crate::log_main`]: for the `pontoon` binary its own
    /// path and `__container-log`.
    pub log_command: [OsString; 2],
    /// Registries and logins.
    pub images: ImageSettings,
}

/// Why the runtime cannot be opened. That containerd is away is no reason.
#[derive(Debug, Error)]
pub enum OpenError {
    /// The state directory cannot be made or read.
    #[error("state directory {path}")]
    StateDirectory {
        /// The directory.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// Another agent has the state directory.
    #[error("state directory {path} is in use by another agent")]
    InUse {
        /// The directory.
        path: PathBuf,
    },
    /// A setting makes no sense.
    #[error("{field}: {message}")]
    Setting {
        /// Which one.
        field: &'static str,
        /// What would be right.
        message: String,
    },
}

/// Pods as containers of containerd.
pub struct ContainerdRuntime {
    inner: Arc<Inner>,
    /// Held open: its lock says that the directory is taken.
    _lock: File,
}

/// What the following task shares with the runtime. It holds it weakly, so that dropping the runtime
/// lets go of the state directory; the containers run on.
struct Inner {
    handlers: Mutex<BTreeMap<String, Handler>>,
    config: ContainerdConfig,
    state: StateDirectory,
    daemon: Daemon,
    library: Arc<ContainerdLibrary>,
    images: Images<ContainerdLibrary>,
    cgroups: Cgroups,
    capabilities: Capabilities,
    table: Mutex<Table>,
    events: broadcast::Sender<RuntimeEvent>,
    /// Whether the table says what containerd says.
    settled: watch::Sender<bool>,
}

#[derive(Default)]
struct Table {
    sandboxes: BTreeMap<SandboxId, Arc<Sandbox>>,
    containers: BTreeMap<ContainerId, Arc<Container>>,
}

impl ContainerdRuntime {
    /// Takes the state directory, reads what it knows, and begins to follow containerd. Whether
    /// containerd answers is what [`Runtime::version`] tells.
    ///
    /// # Errors
    /// See [`OpenError`].
    pub async fn open(config: ContainerdConfig) -> Result<Self, OpenError> {
        let namespace = judge(&config)?;
        let failed = |source| OpenError::StateDirectory {
            path: config.state_dir.clone(),
            source,
        };
        let state = StateDirectory::new(config.state_dir.clone());
        layout::make_private_directory(&state.sandboxes()).map_err(failed)?;
        let lock = layout::take_lock(&state.lock()).await.map_err(failed)?;
        let lock = lock.ok_or_else(|| OpenError::InUse {
            path: config.state_dir.clone(),
        })?;
        let cgroups = Cgroups::detect(&config.cgroup_parent).map_err(failed)?;
        let daemon = Daemon::new(&config.socket, namespace);
        let library = ContainerdLibrary::new(daemon.clone(), config.snapshotter.clone());
        let library = Arc::new(library);
        let (events, _) = broadcast::channel(EVENT_QUEUE_EVENTS);
        let inner = Arc::new(Inner {
            capabilities: probe::capabilities(&cgroups, "containerd's snapshots").with(
                pontoon_runtime::Protection::RecursiveReadOnly,
                pontoon_runtime::Support::Yes("runc".to_owned()),
            ),
            images: Images::new(library.clone(), config.images.clone()),
            library,
            cgroups,
            daemon,
            state,
            config: config.clone(),
            table: Mutex::default(),
            handlers: Mutex::default(),
            events,
            settled: watch::Sender::new(false),
        });
        sandbox::recover(&inner).map_err(failed)?;
        tokio::spawn(follow::follow(Arc::downgrade(&inner), inner.daemon.clone()));
        Ok(Self { inner, _lock: lock })
    }

    /// Serves these handlers too. Of two with one name the later counts.
    #[must_use]
    pub fn with_handlers(self, handlers: &[Handler]) -> Self {
        let named = handlers.iter().map(|one| (one.name.clone(), one.clone()));
        self.inner.handlers.lock().extend(named);
        self
    }

    /// Where the images are.
    #[must_use]
    pub fn library(&self) -> Arc<ContainerdLibrary> {
        self.inner.library.clone()
    }
}

/// Finds wrong settings before they become riddles in containerd's log.
fn judge(config: &ContainerdConfig) -> Result<AsciiMetadataValue, OpenError> {
    let wrong = |field, message: &str| OpenError::Setting {
        field,
        message: message.to_owned(),
    };
    for (field, path) in [("socket", &config.socket), ("state_dir", &config.state_dir)] {
        if !path.is_absolute() {
            return Err(wrong(field, "it must be an absolute path"));
        }
    }
    if config.snapshotter.is_empty() {
        return Err(wrong(
            "snapshotter",
            "name one of containerd's, such as overlayfs",
        ));
    }
    let program = Path::new(&config.log_command[0]);
    if !program.is_absolute()
        || config
            .log_command
            .iter()
            .any(|part| part.to_str().is_none())
    {
        let message = "it must be an absolute path and a word, both in UTF-8";
        return Err(wrong("log_command", message));
    }
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
    let valid = !config.namespace.is_empty()
        && config.namespace.len() <= 76
        && config.namespace.bytes().all(plain);
    let namespace = AsciiMetadataValue::try_from(&config.namespace).ok();
    namespace.filter(|_| valid).ok_or_else(|| {
        wrong(
            "namespace",
            "containerd takes up to 76 letters, digits, \"-\", \".\" and \"_\"",
        )
    })
}

impl Inner {
    fn sandbox(&self, id: &SandboxId) -> Option<Arc<Sandbox>> {
        self.table.lock().sandboxes.get(id).cloned()
    }

    fn container(&self, id: &ContainerId) -> Result<Arc<Container>, RuntimeError> {
        let found = self.table.lock().containers.get(id).cloned();
        found.ok_or_else(|| RuntimeError::NotFound {
            what: format!("container {id}"),
        })
    }

    fn containers_of(&self, id: &SandboxId) -> Vec<Arc<Container>> {
        let table = self.table.lock();
        let all = table.containers.values();
        all.filter(|container| container.sandbox == *id)
            .cloned()
            .collect()
    }

    fn announce(&self, status: ContainerStatus) {
        // An error means that nobody listens.
        let _ = self
            .events
            .send(RuntimeEvent::ContainerExited(Box::new(status)));
    }

    /// What is in memory is true once containerd was asked.
    async fn known(&self) -> Result<(), RuntimeError> {
        let mut settled = self.settled.subscribe();
        let wait = settled.wait_for(|settled| *settled);
        if tokio::time::timeout(READY_WAIT, wait).await.is_ok() {
            return Ok(());
        }
        let why = self.daemon.why_down();
        Err(why.unavailable(self.config.socket.display()))
    }
}

fn unavailable(what: impl std::fmt::Display, error: impl std::fmt::Display) -> RuntimeError {
    RuntimeError::Unavailable {
        message: format!("{what}: {error}"),
    }
}

/// Runs a piece of file work where it may block. Dropping the caller's future does not interrupt it.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, RuntimeError> {
    tokio::task::spawn_blocking(work)
        .await
        .map_err(|error| unavailable("file work", error))
}

#[async_trait]
impl Runtime for ContainerdRuntime {
    fn handler(&self) -> &str {
        "containerd"
    }

    fn other_handlers(&self) -> Vec<String> {
        self.inner.handlers.lock().keys().cloned().collect()
    }

    async fn version(&self) -> Result<RuntimeVersion, RuntimeError> {
        let mut client = self.inner.daemon.version_client();
        let answer = match self.inner.daemon.ready().await {
            Ok(()) => within(PULSE_WAIT, client.version(())).await,
            Err(error) => Err(error),
        };
        let answer = answer.map_err(|error| error.unavailable(self.inner.config.socket.display()));
        Ok(RuntimeVersion {
            name: "containerd".to_owned(),
            version: answer?.version.trim_start_matches('v').to_owned(),
        })
    }

    fn capabilities(&self) -> &Capabilities {
        &self.inner.capabilities
    }

    async fn ensure_image(&self, image: &str, policy: PullPolicy) -> Result<String, RuntimeError> {
        let request = ImageRequest {
            image: image.to_owned(),
            policy,
            logins: Vec::new(),
        };
        Ok(self.pull_image(&request).await?.id)
    }

    async fn pull_image(&self, request: &ImageRequest) -> Result<ImageStatus, RuntimeError> {
        request.refuse_host(self.handler())?;
        self.inner.known().await?;
        let (_, status) = self.inner.images.ensure(request).await?;
        Ok(status)
    }

    async fn images(&self) -> Result<Vec<StoredImage>, RuntimeError> {
        self.inner.images.list().await
    }

    async fn load_images(
        &self,
        archive: BoxStream<'static, io::Result<Bytes>>,
    ) -> Result<Vec<String>, RuntimeError> {
        self.inner.images.load(archive).await
    }

    async fn remove_image(&self, name: &str) -> Result<(), RuntimeError> {
        self.inner.images.remove(name).await
    }

    async fn create_sandbox(&self, spec: &SandboxSpec) -> Result<SandboxId, RuntimeError> {
        let (inner, spec) = (self.inner.clone(), spec.clone());
        blocking(move || sandbox::create(&inner, spec, Timestamp::now())).await?
    }

    async fn start_container(
        &self,
        sandbox: &SandboxId,
        spec: &ContainerSpec,
    ) -> Result<ContainerStatus, RuntimeError> {
        self.start_container_with(sandbox, spec, &StartOptions::default())
            .await
    }

    async fn start_container_with(
        &self,
        sandbox: &SandboxId,
        spec: &ContainerSpec,
        options: &StartOptions,
    ) -> Result<ContainerStatus, RuntimeError> {
        let options = options.clone();
        self.inner.known().await?;
        let (inner, sandbox, spec) = (self.inner.clone(), sandbox.clone(), spec.clone());
        // In a task of its own, so that a caller who gives up does not leave a start half-way.
        let start =
            tokio::spawn(async move { launch::start(&inner, &sandbox, spec, options).await });
        start.await.map_err(|error| unavailable("start", error))?
    }

    async fn resize_container(
        &self,
        id: &ContainerId,
        limits: &ResourceLimits,
    ) -> Result<(), RuntimeError> {
        let container = self.inner.container(id)?;
        let (group, limits) = (self.inner.group_of(&container), limits.clone());
        blocking(move || group.resize(&limits)).await?
    }

    async fn resize_sandbox(
        &self,
        id: &SandboxId,
        limits: &ResourceLimits,
    ) -> Result<(), RuntimeError> {
        let (group, limits) = (self.inner.cgroups.group(id.as_str(), None), limits.clone());
        blocking(move || group.resize(&limits)).await?
    }

    async fn image_volume(
        &self,
        sandbox: &SandboxId,
        volume: &str,
        image: &str,
    ) -> Result<PathBuf, RuntimeError> {
        self.inner.known().await?;
        volumes::mount(&self.inner, sandbox, volume, image).await
    }

    async fn stop_container(
        &self,
        id: &ContainerId,
        grace: Duration,
    ) -> Result<ContainerStatus, RuntimeError> {
        self.inner.known().await?;
        let container = self.inner.container(id)?;
        stop::stop(&self.inner, &container, grace).await?;
        Ok(container.status())
    }

    async fn remove_container(&self, id: &ContainerId) -> Result<(), RuntimeError> {
        self.inner.known().await?;
        let Ok(container) = self.inner.container(id) else {
            return Ok(());
        };
        stop::remove_container(&self.inner, &container).await
    }

    async fn stop_sandbox(&self, id: &SandboxId) -> Result<(), RuntimeError> {
        self.inner.known().await?;
        stop::stop_sandbox(&self.inner, id).await
    }

    async fn remove_sandbox(&self, id: &SandboxId) -> Result<(), RuntimeError> {
        self.inner.known().await?;
        stop::remove_sandbox(&self.inner, id).await
    }

    async fn list(&self) -> Result<Inventory, RuntimeError> {
        self.inner.known().await?;
        let table = self.inner.table.lock();
        let mut containers: Vec<_> = table.containers.values().map(|c| c.status()).collect();
        containers.sort_by(|a, b| a.id.cmp(&b.id));
        Ok(Inventory {
            sandboxes: table.sandboxes.values().map(|s| s.status()).collect(),
            containers,
        })
    }

    async fn container_status(&self, id: &ContainerId) -> Result<ContainerStatus, RuntimeError> {
        self.inner.known().await?;
        Ok(self.inner.container(id)?.status())
    }

    fn events(&self) -> BoxStream<'static, RuntimeEvent> {
        let events = BroadcastStream::new(self.inner.events.subscribe());
        events
            .map(|event| event.unwrap_or(RuntimeEvent::Lost))
            .boxed()
    }

    async fn exec(&self, id: &ContainerId, spec: &ExecSpec) -> Result<ExecSession, RuntimeError> {
        self.inner.known().await?;
        let container = self.inner.container(id)?;
        exec::exec(&self.inner, &container, spec).await
    }

    async fn attach(&self, id: &ContainerId) -> Result<ExecSession, RuntimeError> {
        self.inner.known().await?;
        let container = self.inner.container(id)?;
        attach::attach(&self.inner, &container).await
    }

    fn container_group(&self, id: &ContainerId) -> Option<Group> {
        let container = self.inner.container(id).ok()?;
        Some(self.inner.group_of(&container))
    }

    fn sandbox_group(&self, id: &SandboxId) -> Option<Group> {
        Some(self.inner.cgroups.group(id.as_str(), None))
    }

    async fn writable_layer(&self, id: &ContainerId) -> Option<PathBuf> {
        let ContainerState::Running { pid, .. } = self.inner.container(id).ok()?.status().state
        else {
            return None;
        };
        let mounts = tokio::fs::read_to_string(format!("/proc/{}/mountinfo", pid?))
            .await
            .ok()?;
        let root = mounts
            .lines()
            .find(|line| line.split(' ').nth(4) == Some("/"))?;
        let upper = root
            .split(',')
            .find_map(|option| option.strip_prefix("upperdir="))?;
        Some(PathBuf::from(upper.replace("\\040", " "))).filter(|path| path.is_absolute())
    }

    async fn remove_unused_image(
        &self,
        needed: &[String],
        idle: Duration,
    ) -> Result<Option<String>, RuntimeError> {
        self.inner.images.remove_unused(needed, idle).await
    }

    async fn stats(&self, id: &ContainerId) -> Result<ContainerStats, RuntimeError> {
        let container = self.inner.container(id)?;
        if !matches!(container.status().state, ContainerState::Running { .. }) {
            return Err(RuntimeError::NotRunning {
                what: format!("container {id}"),
            });
        }
        let group = self.inner.group_of(&container);
        let (cpu, memory, pids) = blocking(move || group.usage()).await?;
        let missing = || unavailable(id, "the node has no control group that counts its usage");
        Ok(ContainerStats {
            at: Timestamp::now(),
            cpu_usage_nanos: cpu.ok_or_else(missing)?,
            memory_working_set_bytes: memory.ok_or_else(missing)?,
            pids,
        })
    }
}

impl std::fmt::Debug for ContainerdRuntime {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ContainerdRuntime")
            .field("config", &self.inner.config)
            .finish_non_exhaustive()
    }
}
