//! Errors as gRPC statuses.

use super::status;
use crate::error::VerbError;
use crate::limits::{STATUS_MESSAGE_BYTES, STATUS_NAME_BYTES, STATUS_TRAILER_BYTES};
use serde_json::{Value, json};
use tonic::metadata::{BinaryMetadataValue, MetadataMap};

/// The gRPC trailer that carries the `Status` as JSON.
pub const STATUS_TRAILER: &str = "pontoon-status-bin";

/// The gRPC code of an error.
#[must_use]
pub fn grpc_code(error: &VerbError) -> tonic::Code {
    use tonic::Code;
    match error {
        VerbError::NotFound { .. } | VerbError::NoSuchResource => Code::NotFound,
        VerbError::AlreadyExists { .. } | VerbError::Deleting { .. } => Code::AlreadyExists,
        VerbError::Conflict { .. } => Code::Aborted,
        VerbError::Invalid { .. }
        | VerbError::Unprocessable(_)
        | VerbError::BadRequest(_)
        | VerbError::NotAcceptable(_)
        | VerbError::UnsupportedMediaType(_) => Code::InvalidArgument,
        VerbError::Unauthorized => Code::Unauthenticated,
        VerbError::Forbidden { .. } => Code::PermissionDenied,
        VerbError::MethodNotAllowed | VerbError::NotImplemented(_) => Code::Unimplemented,
        VerbError::Expired { .. } => Code::OutOfRange,
        VerbError::TooLarge(_) | VerbError::TooManyRequests { .. } => Code::ResourceExhausted,
        VerbError::Unavailable(_) => Code::Unavailable,
        VerbError::Timeout(_) | VerbError::FutureRevision { .. } => Code::DeadlineExceeded,
        VerbError::Internal(_) => Code::Internal,
        VerbError::Status { code, .. } => match code {
            401 | 403 => Code::PermissionDenied,
            404 => Code::NotFound,
            409 => Code::Aborted,
            413 | 429 | 507 => Code::ResourceExhausted,
            500.. => Code::Internal,
            _ => Code::InvalidArgument,
        },
    }
}

/// The gRPC status of an error, with the `Status` object in its trailer.
#[must_use]
pub fn grpc(error: &VerbError) -> tonic::Status {
    let mut object = status(error);
    // Trailers are headers, and peers limit those: what does not fit loses its causes, then its name
    // and its text.
    let fits = |object: &Value| object.to_string().len() <= STATUS_TRAILER_BYTES;
    if !fits(&object)
        && let Some(details) = object.get_mut("details").and_then(Value::as_object_mut)
    {
        details.remove("causes");
        details.retain(|_, value| {
            value
                .as_str()
                .is_none_or(|it| it.len() <= STATUS_NAME_BYTES)
        });
    }
    let whole = error.to_string();
    let mut length = STATUS_TRAILER_BYTES;
    while !fits(&object) && length > 0 {
        length = length * 3 / 4;
        object["message"] = json!(shortened(&whole, length));
    }
    let message = shortened(&whole, STATUS_MESSAGE_BYTES);
    let mut metadata = MetadataMap::new();
    metadata.insert_bin(
        STATUS_TRAILER,
        BinaryMetadataValue::from_bytes(object.to_string().as_bytes()),
    );
    tonic::Status::with_metadata(grpc_code(error), message, metadata)
}

fn shortened(text: &str, bytes: usize) -> String {
    match text.len() > bytes {
        true => format!("{}…", &text[..text.floor_char_boundary(bytes)]),
        false => text.to_owned(),
    }
}

impl From<VerbError> for tonic::Status {
    fn from(error: VerbError) -> Self {
        grpc(&error)
    }
}
