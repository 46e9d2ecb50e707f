//! Errors as `Status` objects, HTTP codes and gRPC codes.

#[cfg(feature = "grpc")]
pub mod grpc;

use crate::error::VerbError;
use pontoon_api::status::Reason;
use serde_json::{Map, Value, json};

/// 501 has no reason of its own in Kubernetes.
const NOT_IMPLEMENTED: &str = "NotImplemented";

fn reason(error: &VerbError) -> Option<Reason> {
    Some(match error {
        VerbError::NotFound { .. } | VerbError::NoSuchResource => Reason::NotFound,
        VerbError::AlreadyExists { .. } | VerbError::Deleting { .. } => Reason::AlreadyExists,
        VerbError::Conflict { .. } => Reason::Conflict,
        VerbError::Invalid { .. } | VerbError::Unprocessable(_) => Reason::Invalid,
        VerbError::BadRequest(_) => Reason::BadRequest,
        VerbError::Unauthorized => Reason::Unauthorized,
        VerbError::Forbidden { .. } => Reason::Forbidden,
        VerbError::MethodNotAllowed => Reason::MethodNotAllowed,
        VerbError::NotAcceptable(_) => Reason::NotAcceptable,
        VerbError::UnsupportedMediaType(_) => Reason::UnsupportedMediaType,
        VerbError::TooLarge(_) => Reason::RequestEntityTooLarge,
        VerbError::Expired { .. } => Reason::Expired,
        VerbError::TooManyRequests { .. } => Reason::TooManyRequests,
        VerbError::Unavailable(_) => Reason::ServiceUnavailable,
        VerbError::Timeout(_) | VerbError::FutureRevision { .. } => Reason::Timeout,
        VerbError::Internal(_) => Reason::InternalError,
        VerbError::NotImplemented(_) | VerbError::Status { .. } => return None,
    })
}

/// The HTTP status code of an error.
#[must_use]
pub fn http_code(error: &VerbError) -> u16 {
    match error {
        VerbError::Status { code, .. } => *code,
        _ => reason(error).map_or(501, Reason::code),
    }
}

/// Seconds a client should wait before it tries again, if that may help.
#[must_use]
pub fn retry_after(error: &VerbError) -> Option<u64> {
    match error {
        VerbError::TooManyRequests { retry_after, .. } => Some(retry_after.as_secs().max(1)),
        VerbError::Unavailable(_) | VerbError::FutureRevision { .. } => Some(1),
        _ => None,
    }
}

/// The `Status` object of an error.
#[must_use]
pub fn status(error: &VerbError) -> Value {
    let mut metadata = json!({});
    if let VerbError::Expired {
        token: Some(token), ..
    } = error
    {
        metadata["continue"] = json!(token);
    }
    let mut status = json!({
        "kind": "Status",
        "apiVersion": "v1",
        "metadata": metadata,
        "status": "Failure",
        "message": error.to_string(),
        "code": http_code(error),
    });
    let reason = match error {
        VerbError::Status { reason, .. } => reason.as_str(),
        _ => reason(error).map_or(NOT_IMPLEMENTED, Reason::as_str),
    };
    if !reason.is_empty() {
        status["reason"] = reason.into();
    }
    let details = details(error);
    // kubectl debug takes it for granted that this refusal has details.
    if !details.is_empty() || matches!(error, VerbError::NoSuchResource) {
        status["details"] = Value::Object(details);
    }
    status
}

fn details(error: &VerbError) -> Map<String, Value> {
    let mut details = Map::new();
    match error {
        VerbError::NotFound { resource, name }
        | VerbError::AlreadyExists { resource, name }
        | VerbError::Deleting { resource, name }
        | VerbError::Conflict { resource, name, .. }
        | VerbError::Forbidden { resource, name, .. } => {
            name_and_kind(&mut details, name, &resource.group, &resource.plural);
        }
        VerbError::Invalid {
            group, kind, name, ..
        } => name_and_kind(&mut details, name, group, kind),
        _ => {}
    }
    details.extend(causes(error).map(|it| ("causes".to_owned(), it)));
    if let Some(seconds) = retry_after(error) {
        details.insert("retryAfterSeconds".into(), json!(seconds));
    }
    details
}

fn causes(error: &VerbError) -> Option<Value> {
    Some(match error {
        VerbError::Invalid { errors, .. } => errors
            .iter()
            .map(|it| json!({"reason": it.kind.as_str(), "message": it.message, "field": it.field}))
            .collect(),
        VerbError::Forbidden { cause, .. } => {
            let (reason, field, message) = cause.as_ref()?;
            json!([{"reason": reason, "message": message, "field": field}])
        }
        VerbError::FutureRevision { .. } => {
            json!([{"reason": "ResourceVersionTooLarge", "message": "Too large resource version"}])
        }
        VerbError::Status { causes, .. } if !causes.is_empty() => json!(causes),
        _ => return None,
    })
}

fn name_and_kind(details: &mut Map<String, Value>, name: &str, group: &str, kind: &str) {
    for (member, text) in [("name", name), ("group", group), ("kind", kind)] {
        if !text.is_empty() {
            details.insert(member.into(), text.into());
        }
    }
}

/// The `Status` of success that Kubernetes gives where it gives no object.
#[must_use]
pub fn success(name: &str, group: &str, plural: &str, uid: &str) -> Value {
    let mut details = Map::new();
    name_and_kind(&mut details, name, group, plural);
    details.insert("uid".into(), json!(uid));
    json!({"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success", "details": details})
}
