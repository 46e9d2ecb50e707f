//! Why an operation failed. What to do about it is for the caller to say.

use crate::limits::MANIFEST_BYTES;
use pontoon_client::ClientError;
use std::{io, path::PathBuf};

/// Why an operation failed.
#[derive(Debug, thiserror::Error)]
pub enum OperationError {
    /// The server refused or could not be reached.
    #[error("{0}")]
    Server(ClientError),
    /// An object does not have the form of its kind.
    #[error("the server's {kind} cannot be read: {error}")]
    Unreadable {
        /// Such as `Pod`.
        kind: String,
        /// What does not fit.
        error: serde_json::Error,
    },
    /// No kind has this name.
    #[error("the server doesn't have a resource type {word:?}")]
    UnknownType {
        /// As it was typed.
        word: String,
        /// A name that differs by a typo.
        nearest: Option<String>,
    },
    /// A category was named in place of one kind.
    #[error("{word:?} names several types: name one")]
    AmbiguousType {
        /// As it was typed.
        word: String,
    },
    /// An object selects pods, and there are none.
    #[error("no pods found for {kind}/{name}")]
    NoPods {
        /// Such as `deployment.apps`.
        kind: String,
        /// Its name.
        name: String,
    },
    /// An object has no selector of pods.
    #[error("cannot attach to {kind}/{name}: it selects no pods")]
    NoSelector {
        /// Such as `deployment.apps`.
        kind: String,
        /// Its name.
        name: String,
    },
    /// The object does not exist, but a compose service has its name.
    #[error("{error}")]
    ComposeService {
        /// The server's answer.
        error: Box<Self>,
        /// The name that was asked for.
        service: String,
        /// Where the service runs.
        namespace: String,
        /// Its pod, or `deploy/NAME`.
        object: String,
    },
    /// A text is not a duration.
    #[error("{text:?} is not a duration: use such as 30s, 5m, 1h30m or 2d")]
    NotADuration {
        /// As it was typed.
        text: String,
    },
    /// A file does not exist.
    #[error("the path {:?} does not exist", path.display().to_string())]
    NoSuchFile {
        /// Which.
        path: PathBuf,
    },
    /// With this file, a command would read too much.
    #[error("{}: a command reads at most {} MiB of files", path.display(), MANIFEST_BYTES >> 20)]
    FilesTooLarge {
        /// Which.
        path: PathBuf,
    },
    /// A file cannot be read.
    #[error("{}: {error}", path.display())]
    File {
        /// Which.
        path: PathBuf,
        /// Why.
        error: io::Error,
    },
    /// A file is in no known encoding.
    #[error("error parsing {file}: {error}")]
    NotText {
        /// Its name.
        file: String,
        /// Why.
        error: pontoon_api::text::EncodingError,
    },
}

impl OperationError {
    /// Whether the object asked for does not exist.
    pub fn is_not_found(&self) -> bool {
        matches!(self, Self::Server(error) if error.is_not_found())
    }

    /// Whether the user lacks the right.
    pub fn is_forbidden(&self) -> bool {
        matches!(self, Self::Server(error) if error.reason() == Some("Forbidden"))
    }
}

impl From<ClientError> for OperationError {
    fn from(error: ClientError) -> Self {
        Self::Server(error)
    }
}
