//! The agent's side: a back end of the [driver](pontoon_runtime::driver) over attempts'
//! directories, shims and control groups.
//!
//! The directories are the truth. One task for each running container waits for its shim to end.

use pontoon_runtime::Capabilities;
use pontoon_runtime::driver::{self, Driven, Driver, StateLock, Table, blocking, unavailable};
use std::ffi::OsString;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use thiserror::Error;

mod attach;
mod backend;
mod container;
mod exec;
mod image;
mod launch;
mod pids;
mod prepare;
mod probe;
mod protections;
mod recover;
mod sandbox;
mod stats;
mod stop;
mod users;
mod watch;
mod zygote;

use crate::cgroup::Cgroups;
use crate::layout::{ContainerDirectory, StateDirectory};
use crate::plan::Isolation;
use image::Shelf;
use zygote::Zygote;

/// What the process runtime is told by the binary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProcessConfig {
    /// Directory of this runtime alone; made if absent, readable by its owner only.
    pub state_dir: PathBuf,
    /// Command that ends in [`crate::shim_main`], to which its arguments are appended: for the `pontoon` binary its
    /// own path and `__shim`.
    pub shim_command: Vec<OsString>,
    /// Control group under which all others are made, relative to each hierarchy's root, such as `pontoon`; `None`
    /// uses none, and no limit is enforced.
    pub cgroup_parent: Option<PathBuf>,
    /// Where images are kept; without it only `image: host` can be run.
    pub images: Option<ImageStore>,
}

/// Where images are kept, and where they come from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImageStore {
    /// Directory of the images alone; made if absent.
    pub directory: PathBuf,
    /// The settings of registries: `DIR/HOST/hosts.toml`. It may be missing.
    pub registries: PathBuf,
    /// The node's own logins, in the form of Docker's `config.json`.
    pub logins: Option<PathBuf>,
}

/// Why the runtime cannot be opened.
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
    /// The image store cannot be opened.
    #[error("image store {path}")]
    Images {
        /// Its directory.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// The shim command does not work.
    #[error("shim command {command:?} does not work: {message}")]
    Shim {
        /// As configured.
        command: Vec<OsString>,
        /// What it did.
        message: String,
    },
}

/// Pods as processes of the node.
pub struct ProcessRuntime(Driver<Inner>);

/// The back end. The watching tasks hold it weakly.
pub struct Inner {
    state: StateDirectory,
    shim_command: Vec<OsString>,
    zygote: Zygote,
    cgroups: Option<Cgroups>,
    isolation: Isolation,
    capabilities: Capabilities,
    shelf: Shelf,
    table: Table<Self>,
}

impl ProcessRuntime {
    /// Takes the state directory, finds what runs, and probes what the node permits.
    ///
    /// # Errors
    /// See [`OpenError`].
    pub async fn open(config: ProcessConfig) -> Result<Self, OpenError> {
        let failed = |source| OpenError::StateDirectory {
            path: config.state_dir.clone(),
            source,
        };
        let state = StateDirectory::new(config.state_dir.clone());
        let lock = StateLock::take(&config.state_dir).await.map_err(failed)?;
        let lock = lock.ok_or_else(|| OpenError::InUse {
            path: config.state_dir.clone(),
        })?;
        let report = probe::ask(&config.shim_command, &config.state_dir)
            .await
            .map_err(|message| OpenError::Shim {
                command: config.shim_command.clone(),
                message,
            })?;
        let cgroups = match &config.cgroup_parent {
            Some(parent) => Some(Cgroups::detect(parent).map_err(failed)?),
            None => None,
        };
        let shelf = Shelf::open(config.images.as_ref(), &report.overlay);
        let shelf = shelf.map_err(|source| OpenError::Images {
            path: config
                .images
                .map(|store| store.directory)
                .unwrap_or_default(),
            source,
        })?;
        let shelf = shelf.with_volumes_in(state.sandboxes());
        let inner = Arc::new(Inner {
            capabilities: probe::capabilities(&report, cgroups.as_ref(), shelf.refusal()),
            shelf,
            isolation: probe::isolation(&report),
            cgroups: cgroups.filter(Cgroups::is_usable),
            shim_command: config.shim_command.clone(),
            zygote: Zygote::default(),
            state,
            table: Table::default(),
        });
        recover::recover(&inner).await.map_err(failed)?;
        stop::sweep(&inner).await;
        if let Err(error) = inner.shelf.collect(&inner.directories()).await {
            tracing::warn!(%error, "images that nobody needs are not removed");
        }
        inner.table.set_synced(true);
        Ok(Self(Driver::new(inner, lock)))
    }
}

impl Driven for ProcessRuntime {
    type Backend = Inner;

    fn driver(&self) -> &Driver<Inner> {
        &self.0
    }
}

impl Inner {
    /// Of all containers that exist.
    fn directories(&self) -> Vec<ContainerDirectory> {
        let containers = self.table.containers();
        containers.iter().map(|one| one.directory.clone()).collect()
    }
}

impl std::fmt::Debug for ProcessRuntime {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ProcessRuntime")
            .field("state", &self.0.backend().state)
            .finish_non_exhaustive()
    }
}
