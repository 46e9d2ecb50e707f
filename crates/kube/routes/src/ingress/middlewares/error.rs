//! What is wrong in the spec of a Middleware.

use crate::limits::{REPLACEMENT_BYTES, REPLACEMENT_GROUPS};
use crate::secrets::SecretError;
use crate::store::PatternError;
use crate::tenancy::ServerError;

#[derive(Debug, thiserror::Error)]
pub(crate) enum MiddlewareError {
    #[error(transparent)]
    Pattern(#[from] PatternError),
    #[error(transparent)]
    Secret(#[from] SecretError),
    #[error(transparent)]
    Server(#[from] ServerError),
    #[error("{kind} is not supported; it has no effect")]
    Ignored { kind: String },
    #[error("its spec must have one field")]
    NotOneField,
    #[error("the field {field} is not supported")]
    UnknownField { field: String },
    #[error("the field {field} is missing")]
    MissingField { field: String },
    #[error("a field has the wrong type")]
    WrongType,
    #[error("sourceRange must list addresses or ranges")]
    SourceRange,
    #[error("headerField must name a header")]
    HeaderField,
    #[error("realm must be one line")]
    Realm,
    #[error("address must be an HTTP URL")]
    Address,
    #[error(
        "the server's certificate cannot be checked: use its service with http, or tls.insecureSkipVerify"
    )]
    UncheckedCertificate,
    #[error("authResponseHeaders must name headers")]
    ResponseHeaders,
    #[error("period must be a time such as 1s, 5m or 1h")]
    Period,
    #[error("Secret {secret} must have one key, or username and password")]
    SecretKeys { secret: String },
    #[error("only Ingresses of its own namespace may use its customRequestHeaders")]
    ForeignHeaders,
    #[error("the header {written} cannot be set")]
    Header { written: String },
    #[error("a path must begin with /")]
    RelativePath,
    #[error("scheme must be http or https, and port a number")]
    Scheme,
    #[error("{kind} is not supported")]
    Unsupported { kind: String },
    #[error("replacement may have {REPLACEMENT_BYTES} bytes and {REPLACEMENT_GROUPS} groups")]
    ReplacementTooLarge,
}
