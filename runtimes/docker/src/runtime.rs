//! The runtime contract over the state directory and Docker.
//!
//! ```text
//! STATE/lock                               held by the one agent that owns the directory
//! STATE/images/                            who may use private images
//! STATE/volumes/SANDBOX/NAME/              image volumes
//! STATE/sandboxes/SANDBOX/record.json      without it the directory is rubbish
//!                         resolv.conf, hosts
//!                         NAME_ATTEMPT/record.json, rooms/
//! ```
//!
//! The ids of sandboxes and containers are their names in Docker.

use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use jiff::Timestamp;
use parking_lot::Mutex;
use pontoon_images::Delegated;
use pontoon_runtime::cgroup::{Cgroups, Group};
use pontoon_runtime::limits::EVENT_QUEUE_EVENTS;
use pontoon_runtime::runc::probe;
use pontoon_runtime::{
    Capabilities, ContainerId, ContainerSpec, ContainerStats, ContainerStatus, ExecSession,
    ExecSpec, ImageRequest, ImageStatus, Inventory, PullPolicy, Runtime, RuntimeError,
    RuntimeEvent, RuntimeVersion, SandboxId, SandboxSpec, StoredImage, records,
};
use pontoon_runtime::{ResourceLimits, StartOptions};
use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{broadcast, watch};
use tokio_stream::wrappers::BroadcastStream;
use tokio_util::task::AbortOnDropHandle;

mod accounts;
mod container;
mod follow;
mod launch;
mod sandbox;
mod sessions;
mod state;
mod stop;
mod volumes;

use crate::daemon::{CallError, Daemon};
use crate::images;
use crate::limits::READY_WAIT;
use container::Container;
use sandbox::Sandbox;

/// What the runtime for Docker is told by the binary.
#[derive(Clone, Debug)]
pub struct DockerConfig {
    /// Docker's socket, usually `/var/run/docker.sock`.
    pub socket: PathBuf,
    /// Tells this node's containers from those of other nodes: letters, digits and `-`.
    pub instance: String,
    /// Directory of this runtime alone; made if absent. Docker must see the same directory.
    pub state_dir: PathBuf,
    /// The node's own logins, in the form of Docker's `config.json`. All pods may use them.
    pub logins: Option<PathBuf>,
}

/// The state directory cannot be made or read, or another agent has it.
#[derive(Debug, thiserror::Error)]
#[error("state directory {path}")]
pub struct OpenError {
    path: PathBuf,
    #[source]
    source: io::Error,
}

/// Pods as containers of Docker. They run on when this is dropped.
pub struct DockerRuntime {
    inner: Arc<Inner>,
    _follower: AbortOnDropHandle<()>,
    _lock: File,
}

struct Inner {
    instance: String,
    /// The directory of all sandboxes.
    directory: PathBuf,
    daemon: Arc<Daemon>,
    images: Delegated<Daemon>,
    /// Held while the pause image is made, so that a burst of pods makes it once.
    pause: tokio::sync::Mutex<()>,
    accounts: accounts::Remembered,
    cgroups: Cgroups,
    capabilities: Capabilities,
    table: Mutex<Table>,
    events: broadcast::Sender<RuntimeEvent>,
    /// Whether the table says what Docker says.
    settled: watch::Sender<bool>,
}

#[derive(Default)]
struct Table {
    sandboxes: BTreeMap<SandboxId, Arc<Sandbox>>,
    containers: BTreeMap<ContainerId, Arc<Container>>,
}

impl DockerRuntime {
    /// Takes the state directory, reads it, and begins to follow Docker. [`Runtime::version`] tells
    /// whether Docker answers.
    ///
    /// # Errors
    /// See [`OpenError`].
    pub async fn open(config: DockerConfig) -> Result<Self, OpenError> {
        let failed = |source| OpenError {
            path: config.state_dir.clone(),
            source,
        };
        let state = std::path::absolute(&config.state_dir).map_err(failed)?;
        let directory = state.join("sandboxes");
        records::make_private_directory(&directory).map_err(failed)?;
        let lock = records::take_lock(&state.join("lock"))
            .await
            .map_err(failed)?;
        let lock = lock.ok_or_else(|| failed(io::Error::other("another agent uses it")))?;
        let cgroups = Cgroups::detect(Path::new("")).map_err(failed)?;
        let daemon = Arc::new(Daemon::new(config.socket));
        let inner = Arc::new(Inner {
            table: Mutex::new(state::recover(&directory).map_err(failed)?),
            images: Delegated::new(daemon.clone(), state.join("images"), config.logins),
            capabilities: probe::capabilities(&cgroups, "Docker's storage driver"),
            instance: config.instance,
            directory,
            daemon,
            pause: tokio::sync::Mutex::default(),
            accounts: accounts::Remembered::default(),
            cgroups,
            events: broadcast::Sender::new(EVENT_QUEUE_EVENTS),
            settled: watch::Sender::new(false),
        });
        Ok(Self {
            _follower: AbortOnDropHandle::new(tokio::spawn(follow::follow(inner.clone()))),
            inner,
            _lock: lock,
        })
    }

    /// What is in memory is true once Docker was asked.
    async fn known(&self) -> Result<&Arc<Inner>, RuntimeError> {
        let mut settled = self.inner.settled.subscribe();
        let wait = settled.wait_for(|settled| *settled);
        if tokio::time::timeout(READY_WAIT, wait).await.is_ok() {
            return Ok(&self.inner);
        }
        self.inner.daemon.facts()?;
        Err(CallError::gone("it has not listed its containers yet").into())
    }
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

    fn announce(&self, event: RuntimeEvent) {
        // An error means that nobody listens.
        let _ = self.events.send(event);
    }
}

fn unavailable(what: impl Display, error: impl Display) -> RuntimeError {
    let message = format!("{what}: {error}");
    RuntimeError::Unavailable { message }
}

/// Runs work where it may block.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, RuntimeError> {
    let done = tokio::task::spawn_blocking(work).await;
    done.map_err(|error| unavailable("file work", error))
}

/// The control group of a container's process. `None` when the process is not the container's: it
/// has ended, or Docker counts processes in another pid namespace.
fn group_of(pid: i32, docker_id: &str) -> Option<String> {
    let groups = std::fs::read_to_string(format!("/proc/{pid}/cgroup")).ok()?;
    groups.lines().find_map(|line| {
        let (_, path) = line.split_once(":/")?;
        let own = path.find(docker_id)?;
        // A program may have moved into a group below.
        let end = path[own..].find('/').map_or(path.len(), |rest| own + rest);
        Some(path[..end].to_owned())
    })
}

#[async_trait]
impl Runtime for DockerRuntime {
    fn handler(&self) -> &str {
        "docker"
    }

    async fn version(&self) -> Result<RuntimeVersion, RuntimeError> {
        self.inner.daemon.ready().await?;
        Ok(RuntimeVersion {
            name: "docker".to_owned(),
            version: self.inner.daemon.facts()?.version,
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
        self.inner.images.ensure(request).await
    }

    async fn images(&self) -> Result<Vec<StoredImage>, RuntimeError> {
        Ok(images::list(&self.inner.daemon).await?)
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
        sandbox::create(self.known().await?, spec).await
    }

    fn own_network(&self, sandbox: &SandboxId) -> Option<PathBuf> {
        self.inner.sandbox(sandbox)?.network()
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
        let inner = self.known().await?.clone();
        let (sandbox, spec) = (sandbox.clone(), spec.clone());
        // In a task of its own, so that a caller who gives up does not leave a start half-way.
        let start =
            tokio::spawn(async move { launch::start(&inner, &sandbox, &spec, &options).await });
        start.await.map_err(|error| unavailable("start", error))?
    }

    async fn resize_container(
        &self,
        id: &ContainerId,
        limits: &ResourceLimits,
    ) -> Result<(), RuntimeError> {
        self.known()
            .await?
            .container(id)?
            .resize(&self.inner, limits)
            .await
    }

    async fn image_volume(
        &self,
        sandbox: &SandboxId,
        volume: &str,
        image: &str,
    ) -> Result<PathBuf, RuntimeError> {
        volumes::copy(self.known().await?, sandbox, volume, image).await
    }

    async fn stop_container(
        &self,
        id: &ContainerId,
        grace: Duration,
    ) -> Result<ContainerStatus, RuntimeError> {
        let container = self.known().await?.container(id)?;
        stop::stop(&self.inner, &container, grace).await?;
        Ok(container.status())
    }

    async fn remove_container(&self, id: &ContainerId) -> Result<(), RuntimeError> {
        match self.known().await?.container(id) {
            Ok(container) => stop::remove_container(&self.inner, &container).await,
            Err(_) => Ok(()),
        }
    }

    async fn stop_sandbox(&self, id: &SandboxId) -> Result<(), RuntimeError> {
        match self.known().await?.sandbox(id) {
            Some(sandbox) => stop::stop_sandbox(&self.inner, &sandbox).await,
            None => Ok(()),
        }
    }

    async fn remove_sandbox(&self, id: &SandboxId) -> Result<(), RuntimeError> {
        match self.known().await?.sandbox(id) {
            Some(sandbox) => stop::remove_sandbox(&self.inner, &sandbox).await,
            None => Ok(()),
        }
    }

    async fn list(&self) -> Result<Inventory, RuntimeError> {
        let table = self.known().await?.table.lock();
        Ok(Inventory {
            sandboxes: table.sandboxes.values().map(|s| s.status()).collect(),
            containers: table.containers.values().map(|c| c.status()).collect(),
        })
    }

    async fn container_status(&self, id: &ContainerId) -> Result<ContainerStatus, RuntimeError> {
        Ok(self.known().await?.container(id)?.status())
    }

    fn events(&self) -> BoxStream<'static, RuntimeEvent> {
        let events = BroadcastStream::new(self.inner.events.subscribe());
        events
            .map(|event| event.unwrap_or(RuntimeEvent::Lost))
            .boxed()
    }

    async fn exec(&self, id: &ContainerId, spec: &ExecSpec) -> Result<ExecSession, RuntimeError> {
        let container = self.known().await?.container(id)?;
        sessions::exec(&self.inner, &container, spec).await
    }

    async fn attach(&self, id: &ContainerId) -> Result<ExecSession, RuntimeError> {
        let container = self.known().await?.container(id)?;
        sessions::attach(&self.inner, container).await
    }

    fn container_group(&self, id: &ContainerId) -> Option<Group> {
        let container = self.inner.container(id).ok()?;
        container.group(&self.inner.cgroups).ok()
    }

    async fn writable_layer(&self, id: &ContainerId) -> Option<PathBuf> {
        let found = self.inner.daemon.inspect(id.as_str()).await.ok()??;
        found.graph_driver?.data.get("UpperDir").map(PathBuf::from)
    }

    async fn remove_unused_image(
        &self,
        needed: &[String],
        idle: Duration,
    ) -> Result<Option<String>, RuntimeError> {
        self.inner.images.remove_unused(needed, idle).await
    }

    async fn stats(&self, id: &ContainerId) -> Result<ContainerStats, RuntimeError> {
        let group = self.inner.container(id)?.group(&self.inner.cgroups)?;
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

impl fmt::Debug for DockerRuntime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DockerRuntime")
            .field("daemon", &self.inner.daemon)
            .finish_non_exhaustive()
    }
}
