//! Why a claim is not prepared or released. The caller names the claim and its driver.

use crate::limits::CLAIM_TIMEOUT;
use std::io;
use std::path::PathBuf;

#[derive(Debug, thiserror::Error)]
pub(super) enum ClaimError {
    #[error("a uid or its name cannot be the name of a file")]
    FileName,
    #[error("it has yet to release the devices of the pod with the uid {pod}")]
    Held { pod: String },
    #[error("it is not registered on this node; check that its pod runs here")]
    NotRegistered,
    #[error("no answer in {CLAIM_TIMEOUT:?}")]
    Timeout,
    #[error("{path}: {error}")]
    File { path: PathBuf, error: io::Error },
    #[error("its answer leaves the claim out")]
    Skipped,
    /// The words of the driver.
    #[error("{0}")]
    Driver(String),
    #[error(transparent)]
    Transport(#[from] tonic::transport::Error),
    #[error("{method}: {:?}: {}", status.code(), status.message())]
    Call {
        method: &'static str,
        status: Box<tonic::Status>,
    },
}
