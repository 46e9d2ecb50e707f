//! Why something was not done.

use pontoon_objects::{Stop, VerbError};
use pontoon_repository::StoreError;
use pontoon_state::{DecodeError, ReadError};
use tonic::Status;

/// A request or a step of the leader failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// It cannot be done as things are. The text says why.
    #[error("{0}")]
    Refused(String),
    /// The target or a repository in it failed.
    #[error(transparent)]
    Target(#[from] pontoon_repository::Error),
    /// The cluster's store failed, or refused an object.
    #[error(transparent)]
    Store(#[from] VerbError),
}

impl Error {
    /// Whether the target fails as a whole, so that other repositories need not be tried.
    pub(crate) const fn is_general(&self) -> bool {
        matches!(
            self,
            Self::Store(_)
                | Self::Target(pontoon_repository::Error::Store(
                    StoreError::Full(_) | StoreError::Unavailable(_)
                ))
        )
    }

    /// Whether the target forbids a deletion. That is no fault: a later attempt may succeed.
    pub(crate) const fn is_locked(&self) -> bool {
        matches!(
            self,
            Self::Target(pontoon_repository::Error::Store(StoreError::Locked(_)))
        )
    }
}

impl From<StoreError> for Error {
    fn from(error: StoreError) -> Self {
        Self::Target(pontoon_repository::Error::Store(error))
    }
}

impl From<ReadError> for Error {
    fn from(error: ReadError) -> Self {
        Self::Store(error.into())
    }
}

/// A fault of the target is no reason for a client to ask another server.
impl From<Error> for Status {
    fn from(error: Error) -> Self {
        match error {
            Error::Store(error) => error.into(),
            other => Self::failed_precondition(other.to_string()),
        }
    }
}

/// Logs an object that cannot be read, where one object must not end the work for all.
pub(crate) fn readable<T>(decoded: Result<T, DecodeError>) -> Option<T> {
    if let Err(error) = &decoded {
        tracing::error!(%error, cause = %error.source, "backups skip an object");
    }
    decoded.ok()
}

/// `None` if the target forbids a deletion, which is then left to a later attempt.
pub(crate) fn unless_locked<T>(result: Result<T, Error>) -> Result<Option<T>, Error> {
    match result {
        Err(error) if error.is_locked() => {
            tracing::info!(%error, "files stay in the backup target while they are locked");
            Ok(None)
        }
        other => other.map(Some),
    }
}

/// Refuses a write with 409.
pub(crate) fn conflict(message: impl Into<String>) -> Stop {
    Stop::Refused(VerbError::with_code(409, "Conflict", message.into()))
}

/// Text of others, short enough for a record and unable to steer a terminal.
pub(crate) fn stored(text: impl ToString) -> String {
    let text = text.to_string();
    let text = &text[..text.floor_char_boundary(crate::limits::MESSAGE_BYTES)];
    let text = text.replace(char::is_control, " ");
    text.trim().trim_end_matches('.').to_owned()
}
