//! Why a container is refused before its runtime is asked to start it.

use super::image_files::{FILL, USER};
use super::pulls::cause;
use crate::pods::protections::Unenforceable;
use pontoon_runtime::RuntimeError;
use pontoon_types::internal::container_options::{GROUPS, PIDS_LIMIT, TMPFS};
use std::io;
use std::path::PathBuf;
use tokio::task::JoinError;

#[derive(Debug, thiserror::Error)]
pub(crate) enum ContainerError {
    #[error(transparent)]
    Runtime(#[from] RuntimeError),
    #[error(transparent)]
    Protection(#[from] Unenforceable),
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Panicked(#[from] JoinError),
    #[error(transparent)]
    ImageConfig(#[from] serde_json::Error),
    #[error("log directory: {error}")]
    LogDirectory { error: io::Error },
    /// The words of the parser of the annotations.
    #[error("{0}")]
    Annotation(String),
    /// The words of the reader of the image's accounts.
    #[error("{0}")]
    UnknownGroup(String),
    #[error("{GROUPS}: {why}")]
    Groups { why: Box<Self> },
    #[error("{PIDS_LIMIT} cannot be enforced: the agent has no cgroup that limits processes")]
    PidsLimit,
    #[error("ulimit {name}: {error}")]
    Ulimit { name: String, error: io::Error },
    #[error("{TMPFS}: {volume} is not an emptyDir with medium: Memory")]
    TmpfsVolume { volume: String },
    #[error("{TMPFS} cannot be enforced for image: host")]
    TmpfsOnHost,
    #[error("device {path}: {error}")]
    Device { path: String, error: io::Error },
    #[error("{FILL}: {path}: {error}")]
    Fill { path: PathBuf, error: Box<Self> },
    #[error("{USER}: {error}")]
    User { error: Box<Self> },
    #[error("image: host has no files of its own")]
    HostImage,
    #[error("this node has no signal {name}")]
    NoSignal { name: String },
    #[error("RuntimeClass {class:?} not found")]
    NoClass { class: String },
    #[error("the target container {name} is not running")]
    TargetNotRunning { name: String },
    #[error("volume {name}: {error}")]
    ImageVolume { name: String, error: RuntimeError },
    #[error("volume {name}: {error}")]
    ImageLink { name: String, error: io::Error },
    #[error("mountPropagation of volume {volume}: {error}")]
    Propagation { volume: String, error: io::Error },
    #[error("cannot read the image's volumes: {}", cause(.0))]
    ImageVolumes(RuntimeError),
    #[error(
        "the image keeps data in the VOLUME {path:?}, which was unknown at the last apply; apply the compose file again"
    )]
    UnknownVolume { path: String },
}
