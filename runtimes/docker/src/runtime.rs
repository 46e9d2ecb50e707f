//! A back end of the [driver](pontoon_runtime::driver) over the state directory and Docker.
//!
//! ```text
//! STATE/lock                               held by the one agent that owns the directory
//! STATE/images/                            loaded images, and who may use private ones
//! STATE/volumes/SANDBOX/NAME/              image volumes
//! STATE/sandboxes/SANDBOX/record.json      without it the directory is rubbish
//!                         resolv.conf, hosts
//!                         NAME_ATTEMPT/record.json, rooms/
//! ```
//!
//! The ids of sandboxes and containers are their names in Docker.

use pontoon_images::Delegated;
use pontoon_runtime::Capabilities;
use pontoon_runtime::cgroup::Cgroups;
use pontoon_runtime::driver::{self, Driven, Driver, StateLock, Table, blocking, unavailable};
use pontoon_runtime::runc::probe;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fmt, io};
use tokio_util::task::AbortOnDropHandle;

mod accounts;
mod backend;
mod container;
mod follow;
mod launch;
mod sandbox;
mod sessions;
mod state;
mod volumes;

use crate::daemon::Daemon;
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
    _follower: AbortOnDropHandle<()>,
    driver: Driver<Inner>,
}

/// The back end.
pub struct Inner {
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
    table: Table<Self>,
}

impl DockerRuntime {
    /// Takes the state directory, reads it, and begins to follow Docker.
    /// [`version`](pontoon_runtime::Runtime::version) tells whether Docker answers.
    ///
    /// # Errors
    /// See [`OpenError`].
    pub async fn open(config: DockerConfig) -> Result<Self, OpenError> {
        let failed = |source| OpenError {
            path: config.state_dir.clone(),
            source,
        };
        let state = std::path::absolute(&config.state_dir).map_err(failed)?;
        let lock = StateLock::take(&state).await.map_err(failed)?;
        let lock = lock.ok_or_else(|| failed(io::Error::other("another agent uses it")))?;
        let cgroups = Cgroups::detect(Path::new("")).map_err(failed)?;
        let daemon = Arc::new(Daemon::new(config.socket));
        let inner = Arc::new(Inner {
            table: Table::default(),
            images: Delegated::new(daemon.clone(), state.join("images"), config.logins),
            capabilities: probe::capabilities(&cgroups, "Docker's storage driver"),
            instance: config.instance,
            directory: state.join("sandboxes"),
            daemon,
            pause: tokio::sync::Mutex::default(),
            accounts: accounts::Remembered::default(),
            cgroups,
        });
        state::recover(&inner).map_err(failed)?;
        Ok(Self {
            _follower: AbortOnDropHandle::new(tokio::spawn(follow::follow(inner.clone()))),
            driver: Driver::new(inner, lock),
        })
    }
}

impl Driven for DockerRuntime {
    type Backend = Inner;

    fn driver(&self) -> &Driver<Inner> {
        &self.driver
    }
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

impl fmt::Debug for DockerRuntime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DockerRuntime")
            .field("daemon", &self.driver.backend().daemon)
            .finish_non_exhaustive()
    }
}
