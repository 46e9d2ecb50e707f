//! What can go wrong with a call, as the caller needs to tell it apart.

use crate::transport::ConnectError;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Status;
use pontoon_identity::Refusal;
use pontoon_wire::internal::{Outage, compat};
use tonic::Code;

/// The trailer in which a server sends the Kubernetes Status as JSON.
pub const STATUS_TRAILER: &str = "pontoon-status-bin";

/// Why a call failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ClientError {
    /// The server said no, and why.
    #[error("{}", .0.message.as_deref().unwrap_or("the server refused without saying why"))]
    Status(Box<Status>),
    /// No server could be reached: the call was not made.
    #[error("{0}")]
    Unreachable(String),
    /// The other side's certificate is refused, or it refuses ours: the call was not made. What is wrong, and what to do.
    #[error("{0}")]
    Refused(String),
    /// The server went away before it took the call: it was not made.
    #[error("{0}")]
    Unsent(String),
    /// The connection broke before the answer came: nothing is known of the call, except that a read had no effect.
    #[error("{0}")]
    Lost(String),
    /// No answer came in time: nothing is known of the call.
    #[error("no answer within {0:?}")]
    Deadline(std::time::Duration),
    /// The server's answer makes no sense to this client.
    #[error("the server's answer is not understood: {0}")]
    Malformed(String),
    /// The sent object cannot be written as JSON.
    #[error("the object cannot be written as JSON")]
    Encode(#[source] serde_json::Error),
}

impl ClientError {
    /// The Status' `reason`, such as `NotFound`.
    #[must_use]
    pub fn reason(&self) -> Option<&str> {
        match self {
            Self::Status(status) => status.reason.as_deref(),
            _ => None,
        }
    }

    /// Whether the object does not exist.
    #[must_use]
    pub fn is_not_found(&self) -> bool {
        self.reason() == Some("NotFound")
    }

    /// Whether the object was changed since it was read: read it again.
    #[must_use]
    pub fn is_conflict(&self) -> bool {
        self.reason() == Some("Conflict")
    }

    /// Whether the name is taken.
    #[must_use]
    pub fn is_already_exists(&self) -> bool {
        self.reason() == Some("AlreadyExists")
    }

    /// Whether the history asked for is gone (410): list again.
    #[must_use]
    pub fn is_expired(&self) -> bool {
        match self {
            Self::Status(status) => status.code == Some(410),
            _ => false,
        }
    }

    /// Whether the same call may succeed a little later, without anyone changing anything.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Status(status) => matches!(status.code, Some(429 | 500 | 503 | 504)),
            Self::Unreachable(_) | Self::Unsent(_) | Self::Lost(_) | Self::Deadline(_) => true,
            // A clock that is wrong is put right by somebody.
            Self::Refused(_) | Self::Malformed(_) | Self::Encode(_) => false,
        }
    }
}

impl ClientError {
    /// Whether the server cannot take the call at present (503).
    pub(crate) fn is_unavailable(&self) -> bool {
        match self {
            Self::Status(status) => status.code == Some(503),
            _ => false,
        }
    }

    /// Whether the server refused because it reaches no majority of the servers.
    #[must_use]
    pub fn lacks_majority(&self) -> bool {
        self.outage() == Some(Outage::NoQuorum)
    }

    /// Why this server will refuse the same until a person acts.
    pub(crate) fn outage(&self) -> Option<Outage> {
        let status = match self {
            Self::Status(status) if self.is_unavailable() => status,
            _ => return None,
        };
        let mut causes = status.details.iter().flat_map(|it| &it.causes).flatten();
        let coded = causes.find_map(|it| Outage::from_code(it.reason.as_deref()?));
        coded.or_else(|| compat::outage_in_words(status.message.as_deref()?))
    }

    /// Whether the call may have been done.
    pub(crate) fn is_unknown(&self) -> bool {
        match self {
            Self::Lost(_) | Self::Deadline(_) => true,
            Self::Status(status) => match status.code {
                Some(504) => true,
                Some(503) => !self.did_nothing(),
                _ => false,
            },
            _ => false,
        }
    }

    /// Whether the server itself says that the call did nothing: with "unavailable" it says when to come back, which nobody else does
    /// in its name.
    pub(crate) fn did_nothing(&self) -> bool {
        match self {
            Self::Status(status) => {
                let details = status.details.as_ref();
                details.is_some_and(|details| details.retry_after_seconds.is_some())
            }
            _ => false,
        }
    }
}

impl From<tonic::Status> for ClientError {
    fn from(status: tonic::Status) -> Self {
        if let Some(sent) = status.metadata().get_bin(STATUS_TRAILER) {
            let bytes = sent.to_bytes().unwrap_or_default();
            return match serde_json::from_slice(&bytes) {
                Ok(status) => Self::Status(Box::new(status)),
                Err(error) => Self::Malformed(format!("{STATUS_TRAILER}: {error}")),
            };
        }
        broken(&status)
            .unwrap_or_else(|| Self::Status(Box::new(from_code(status.code(), status.message()))))
    }
}

/// What became of the connection, if that is what the status says: tonic makes a status of its own of it, with the failure as
/// its source.
fn broken(status: &tonic::Status) -> Option<ClientError> {
    let mut cause: Option<&(dyn std::error::Error + 'static)> = std::error::Error::source(status);
    let mut last = None;
    while let Some(error) = cause {
        if let Some(failure) = error.downcast_ref::<ConnectError>() {
            let text = failure.to_string();
            return Some(if failure.refused {
                ClientError::Refused(text)
            } else {
                ClientError::Unreachable(text)
            });
        }
        if let Some(words) = refused(error) {
            return Some(ClientError::Refused(words));
        }
        if error.downcast_ref().is_some_and(untouched) {
            return Some(ClientError::Unsent(format!(
                "the server is going away: {error}"
            )));
        }
        last = Some(error.to_string());
        cause = error.source();
    }
    last.map(|why| ClientError::Lost(format!("the connection to the server was lost: {why}")))
}

/// What the server said of this client's certificate, where that is what ended the connection. HTTP/2 keeps no more of it than
/// its kind and its text.
fn refused(error: &(dyn std::error::Error + 'static)) -> Option<String> {
    let broken = match error.downcast_ref::<h2::Error>() {
        Some(error) => error.get_io(),
        None => error.downcast_ref(),
    };
    let broken = broken.filter(|error| Refusal::is(error))?;
    Some(broken.to_string())
}

/// A status as a person is to read it: with what became of the connection, of which the status itself says only that it broke.
#[must_use]
pub fn words(status: &tonic::Status) -> String {
    match broken(status) {
        Some(error) => error.to_string(),
        None => status.message().to_owned(),
    }
}

/// Whether HTTP/2 promises that the request was not looked at: it was refused, or came after the last one that a
/// server takes before it closes (RFC 9113, 8.7 and 6.8).
fn untouched(error: &h2::Error) -> bool {
    let refused = error.is_reset() && error.reason() == Some(h2::Reason::REFUSED_STREAM);
    let late = error.is_go_away() && error.reason() == Some(h2::Reason::NO_ERROR);
    error.is_remote() && (refused || late)
}

/// What a bare gRPC code means in Kubernetes' words: the server's own errors carry a Status, so
/// this is what tonic itself or a proxy says.
fn from_code(code: Code, message: &str) -> Status {
    let (number, reason) = match code {
        Code::InvalidArgument | Code::OutOfRange => (400, "BadRequest"),
        Code::Unauthenticated => (401, "Unauthorized"),
        Code::PermissionDenied => (403, "Forbidden"),
        Code::NotFound => (404, "NotFound"),
        Code::Unimplemented => (405, "MethodNotAllowed"),
        Code::AlreadyExists => (409, "AlreadyExists"),
        Code::Aborted | Code::FailedPrecondition => (409, "Conflict"),
        Code::ResourceExhausted => (429, "TooManyRequests"),
        Code::Unavailable => (503, "ServiceUnavailable"),
        Code::DeadlineExceeded | Code::Cancelled => (504, "Timeout"),
        Code::Ok | Code::Unknown | Code::Internal | Code::DataLoss => (500, "InternalError"),
    };
    Status {
        status: Some("Failure".to_owned()),
        code: Some(number),
        reason: Some(reason.to_owned()),
        message: Some(if message.is_empty() {
            code.description().to_owned()
        } else {
            message.to_owned()
        }),
        ..Status::default()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use tonic::metadata::MetadataValue;

    #[test]
    fn an_outage_is_known_by_its_cause_or_by_the_words_of_an_older_server() {
        for (code, cause, message, expected) in [
            (503, "NoQuorum", "reworded", Some(Outage::NoQuorum)),
            (
                503,
                "DiskFull",
                pontoon_wire::NO_MAJORITY,
                Some(Outage::DiskFull),
            ),
            (
                503,
                "",
                "no majority of the servers answers: …",
                Some(Outage::NoQuorum),
            ),
            (503, "", "the server is stopping", None),
            (403, "NoQuorum", "denied", None),
        ] {
            let details = serde_json::json!({"causes": [{"reason": cause}]});
            let status = serde_json::json!({"code": code, "message": message, "details": details});
            let error = ClientError::Status(serde_json::from_value(status).unwrap());
            assert_eq!(error.outage(), expected, "{message}");
        }
    }

    #[test]
    fn the_status_in_the_trailer_is_taken_as_it_is() {
        let sent = Status {
            code: Some(409),
            reason: Some("Conflict".to_owned()),
            message: Some("the object has been modified".to_owned()),
            ..Status::default()
        };
        let mut answer = tonic::Status::aborted("something else");
        let value = MetadataValue::from_bytes(&serde_json::to_vec(&sent).unwrap());
        answer.metadata_mut().insert_bin(STATUS_TRAILER, value);
        let error = ClientError::from(answer);
        assert!(error.is_conflict());
        assert_eq!(error.to_string(), "the object has been modified");
    }

    #[test]
    fn a_trailer_that_is_no_status_is_not_believed() {
        let mut answer = tonic::Status::not_found("x");
        answer
            .metadata_mut()
            .insert_bin(STATUS_TRAILER, MetadataValue::from_bytes(b"{"));
        assert!(matches!(
            ClientError::from(answer),
            ClientError::Malformed(_)
        ));
    }

    #[test]
    fn a_bare_code_is_put_in_kubernetes_words() {
        let cases = [
            (Code::NotFound, 404, false),
            (Code::PermissionDenied, 403, false),
            (Code::ResourceExhausted, 429, true),
            (Code::Unavailable, 503, true),
            (Code::Internal, 500, true),
        ];
        for (code, number, transient) in cases {
            let error = ClientError::from(tonic::Status::new(code, "why"));
            let ClientError::Status(status) = &error else {
                panic!("{error:?}")
            };
            assert_eq!(status.code, Some(number), "{code:?}");
            assert_eq!(error.is_transient(), transient, "{code:?}");
            assert_eq!(error.to_string(), "why");
        }
    }
}
