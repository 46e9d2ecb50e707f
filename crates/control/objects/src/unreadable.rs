//! Stored objects that do not fit their kind.

use pontoon_api::Resource;
use pontoon_state::{DecodeError, View};

/// Logs an object that cannot be read, where one object must not end the work for all.
pub fn readable<T>(decoded: Result<T, DecodeError>) -> Option<T> {
    if let Err(error) = &decoded {
        tracing::error!(%error, cause = %error.source, "an object is passed over");
    }
    decoded.ok()
}

/// An object of the view, if it is there and [`readable`].
pub fn find_readable<K: Resource>(view: &View, namespace: &str, name: &str) -> Option<K> {
    readable(view.of::<K>().find(namespace, name)?.content())
}
