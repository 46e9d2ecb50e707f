//! What older servers say only in words.

use pontoon_client::ClientError;

/// A server of 0.1.0 does not name the object that it refuses.
pub(super) fn is_one_object_too_large(error: &ClientError) -> bool {
    error.to_string().contains("too large: the object has")
}
