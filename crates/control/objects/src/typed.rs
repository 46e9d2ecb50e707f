//! Requests by the Rust type of their kind: `review.creates_kind::<Pod>()`.

use crate::{Review, Target};
use k8s_openapi::Resource;

impl Target {
    /// Whether it has the group and the plural of this kind, in any version.
    #[must_use]
    pub fn is_kind<K: Resource>(&self) -> bool {
        self.is(K::GROUP, K::URL_PATH_SEGMENT)
    }
}

impl Review<'_> {
    /// As [`Review::creates`].
    pub(crate) fn creates_kind<K: Resource>(&self) -> bool {
        self.creates(K::GROUP, K::URL_PATH_SEGMENT)
    }

    /// As [`Review::writes`].
    pub(crate) fn writes_kind<K: Resource>(&self) -> bool {
        self.writes(K::GROUP, K::URL_PATH_SEGMENT)
    }
}
