//! What a writer has asked for, as opposed to what the write comes to.
//!
//! An apply or an undo merges with fields that others have set. An administrator's special rights
//! cover only the source, or a team could prepare an object so that the merge gives it a privilege.

use serde_json::Value;

/// Where the content of a write comes from.
#[derive(Clone, Copy)]
pub(crate) enum Source<'a> {
    /// The writer has sent the object, or the very change.
    Writer,
    /// This manifest is merged into the stored object.
    Manifest(&'a Value),
    /// This version, which the store once had, comes back.
    Earlier(&'a Value),
}

impl<'a> Source<'a> {
    pub(crate) const fn object(self) -> Option<&'a Value> {
        match self {
            Self::Writer => None,
            Self::Manifest(object) | Self::Earlier(object) => Some(object),
        }
    }
}
