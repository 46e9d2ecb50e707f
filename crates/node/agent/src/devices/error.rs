//! Why a container does not get its devices, or a pod keeps them.

use pontoon_client::error::words;
use pontoon_devices::AllocateError;
use std::io;
use std::path::PathBuf;
use tokio::task::JoinError;

#[derive(Debug, thiserror::Error)]
pub(crate) enum DeviceError {
    /// The words of [`pontoon_devices::claims`].
    #[error("{0}")]
    Claim(String),
    /// The words of [`pontoon_devices::cdi::resolve`].
    #[error("{0}")]
    Unresolved(String),
    #[error(transparent)]
    Panicked(#[from] JoinError),
    #[error("CDI: {why:.500}")]
    Edits { why: String },
    #[error("it needs {count} of {resource}, and {error}")]
    Allocate {
        count: usize,
        resource: String,
        error: AllocateError,
    },
    #[error("{}", words(.0))]
    Server(Box<tonic::Status>),
    #[error("the server did not answer in time")]
    Timeout,
    #[error("resourceClaims: {why}")]
    Reservations { why: Box<Self> },
    #[error("{path}: {error}")]
    File { path: PathBuf, error: io::Error },
    #[error(
        "this node has no DRA drivers: they need `pontoon agent` as root, or with --kubelet-dir"
    )]
    NoDrivers,
}
