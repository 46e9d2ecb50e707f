//! Stored objects that do not fit their kind.

use pontoon_state::DecodeError;

/// Logs an object that cannot be read, where one object must not end the work for all.
pub fn readable<T>(decoded: Result<T, DecodeError>) -> Option<T> {
    if let Err(error) = &decoded {
        tracing::error!(%error, cause = %error.source, "an object is passed over");
    }
    decoded.ok()
}
