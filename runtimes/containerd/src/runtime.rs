//! The agent's side: a back end of the [driver](pontoon_runtime::driver) over the state directory
//! and containerd. One task follows containerd (`follow.rs`).

use parking_lot::Mutex;
use pontoon_images::{ImageSettings, Images};
use pontoon_runtime::Capabilities;
use pontoon_runtime::cgroup::Cgroups;
use pontoon_runtime::driver::{self, Driven, Driver, StateLock, Table, blocking, unavailable};
use pontoon_runtime::runc::{family, probe};
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use thiserror::Error;
use tonic::metadata::AsciiMetadataValue;

mod attach;
mod backend;
mod container;
mod ending;
mod exec;
mod follow;
mod launch;
mod orphans;
mod sandbox;
mod streams;
mod volumes;

use crate::daemon::{CallError, Daemon, within};
use crate::handler::Handler;
use crate::layout::StateDirectory;
use crate::library::ContainerdLibrary;
use crate::limits::STEP_WAIT;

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
pub struct ContainerdRuntime(Driver<Inner>);

/// The back end. The following task holds it weakly.
pub struct Inner {
    handlers: Mutex<BTreeMap<String, Handler>>,
    config: ContainerdConfig,
    state: StateDirectory,
    daemon: Daemon,
    library: Arc<ContainerdLibrary>,
    images: Images<ContainerdLibrary>,
    cgroups: Cgroups,
    capabilities: Capabilities,
    table: Table<Self>,
}

impl ContainerdRuntime {
    /// Takes the state directory, reads what it knows, and begins to follow containerd. Whether
    /// containerd answers is what [`version`](pontoon_runtime::Runtime::version) tells.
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
        let lock = StateLock::take(&config.state_dir).await.map_err(failed)?;
        let lock = lock.ok_or_else(|| OpenError::InUse {
            path: config.state_dir.clone(),
        })?;
        let cgroups = Cgroups::detect(&config.cgroup_parent).map_err(failed)?;
        let daemon = Daemon::new(&config.socket, namespace);
        let library = ContainerdLibrary::new(daemon.clone(), config.snapshotter.clone());
        let library = Arc::new(library);
        let inner = Arc::new(Inner {
            capabilities: probe::capabilities(&cgroups, "containerd's snapshots")
                .with(
                    pontoon_runtime::Protection::RecursiveReadOnly,
                    pontoon_runtime::Support::Yes("runc".to_owned()),
                )
                .with(
                    pontoon_runtime::Protection::DeviceEdits,
                    pontoon_runtime::Support::Yes("runc".to_owned()),
                ),
            images: Images::new(library.clone(), config.images.clone()),
            library,
            cgroups,
            daemon,
            state,
            config: config.clone(),
            table: Table::default(),
            handlers: Mutex::default(),
        });
        sandbox::recover(&inner).map_err(failed)?;
        tokio::spawn(follow::follow(Arc::downgrade(&inner), inner.daemon.clone()));
        Ok(Self(Driver::new(inner, lock)))
    }

    /// Serves these handlers too. Of two with one name the later counts.
    #[must_use]
    pub fn with_handlers(self, handlers: &[Handler]) -> Self {
        let named = handlers.iter().map(|one| (one.name.clone(), one.clone()));
        self.0.backend().handlers.lock().extend(named);
        self
    }

    /// Where the images are.
    #[must_use]
    pub fn library(&self) -> Arc<ContainerdLibrary> {
        self.0.backend().library.clone()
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

impl Driven for ContainerdRuntime {
    type Backend = Inner;

    fn driver(&self) -> &Driver<Inner> {
        &self.0
    }
}

impl std::fmt::Debug for ContainerdRuntime {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ContainerdRuntime")
            .field("config", &self.0.backend().config)
            .finish_non_exhaustive()
    }
}
