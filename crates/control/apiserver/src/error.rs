//! What can go wrong in the verb layer.

pub use pontoon_objects::{Cause, VerbError};

pub(crate) fn bad_request(why: impl Into<String>) -> VerbError {
    VerbError::BadRequest(why.into())
}

pub(crate) fn internal_error(error: impl std::fmt::Display) -> VerbError {
    VerbError::Internal(error.to_string())
}

/// 410, without a token to continue with.
pub(crate) const fn too_old(message: String) -> VerbError {
    VerbError::Expired {
        message,
        token: None,
    }
}

/// A refusal that is about no single object.
pub(crate) fn status_error(code: u16, reason: &str, message: String) -> VerbError {
    VerbError::Status {
        code,
        reason: reason.into(),
        message,
        causes: Vec::new(),
    }
}
