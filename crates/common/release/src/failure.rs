//! Why a release or an order was refused.

use serde::{Deserialize, Serialize};
use std::io;
use std::path::Path;

/// Why an order failed, or why a machine returned to its old version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(tag = "code")]
#[allow(missing_docs, reason = "each message describes its variant")]
pub enum Failure {
    #[error(
        "this machine trusts no release key: as root, copy the publisher's minisign public key to {directory}/NAME.pub"
    )]
    NoKey { directory: String },
    #[error("{path} is not a minisign public key: replace or remove it")]
    InvalidKey { path: String },
    #[error("{path} must belong to root, and nobody else may write to it")]
    UnsafePath { path: String },
    #[error(
        "the file is not a Pontoon release, or its start is damaged: use pontoon_VERSION_linux_ARCH.release"
    )]
    NotARelease,
    #[error("the release is truncated: its archive has {found} of {expected} bytes")]
    Truncated { expected: u64, found: u64 },
    #[error("the release is damaged: it does not match its SHA-256 digest")]
    Damaged,
    #[error("the release is larger than {limit} bytes")]
    TooLarge { limit: u64 },
    #[error("the release has no valid signature of a key in {directory}")]
    WrongSignature { directory: String },
    #[error("the release is for {release}, and this machine is {machine}")]
    WrongArchitecture { release: String, machine: String },
    #[error("the release is {release}, which is older than the installed {installed}")]
    Older { release: String, installed: String },
    #[error("the release states version {release}, but its program reports {program}")]
    WrongVersion { release: String, program: String },
    #[error("the release has not been delivered to this machine")]
    NotDelivered,
    #[error("the release is not staged on this machine")]
    NotStaged,
    #[error("the release is not installed on this machine")]
    NotInstalled,
    #[error("the upgrade to {version} is still open on this machine: finish or undo it")]
    Busy { version: String },
    #[error("the upgrade is finished, so it cannot be undone")]
    Finished,
    #[error("the new program failed its check of this machine: {detail}")]
    CheckFailed { detail: String },
    #[error("the new program did not complete its check of this machine within {seconds} s")]
    CheckTimedOut { seconds: u64 },
    #[error("Pontoon's services could not be restarted: {detail}")]
    RestartFailed { detail: String },
    #[error("the new version was not confirmed healthy within {seconds} s")]
    NotConfirmed { seconds: u64 },
    #[error(
        "the machine or its updater restarted {times} times before the new version was confirmed healthy"
    )]
    Interrupted { times: u32 },
    #[error("the program is upgraded, but its other files are not: {detail}")]
    FinishFailed { detail: String },
    #[error("the machine could not be rebooted: {detail}")]
    RebootFailed { detail: String },
    #[error("this machine's updater does not know the order")]
    UnknownOrder,
    #[error("{path}: {detail}")]
    Io { path: String, detail: String },
    #[error(
        "the updater reports a failure that this version does not know: see `journalctl -u pontoon-updater`"
    )]
    #[serde(other)]
    Unknown,
}

impl Failure {
    pub(crate) fn io(path: &Path) -> impl Fn(io::Error) -> Self {
        move |error| Self::Io {
            path: path.display().to_string(),
            detail: error.to_string(),
        }
    }
}
