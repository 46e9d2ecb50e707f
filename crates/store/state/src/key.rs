//! The key of a stored object: resource, namespace, name.

use smallvec::SmallVec;
use std::sync::Arc;

/// Texts with separators between them. Usual ones need no allocation.
pub(crate) type Joined = SmallVec<u8, 128>;

/// The identity of an object in the store, ordered by resource, then namespace, then name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key {
    /// Plural and group: `configmaps`, `deployments.apps`.
    pub resource: Arc<str>,
    /// Empty for objects without a namespace.
    pub namespace: Arc<str>,
    /// The object's name.
    pub name: Arc<str>,
}

impl Key {
    /// Makes a key of these three parts.
    #[must_use]
    pub fn new(resource: &str, namespace: &str, name: &str) -> Self {
        Self {
            resource: resource.into(),
            namespace: namespace.into(),
            name: name.into(),
        }
    }

    /// `namespace/name`, or only the name for an object without a namespace.
    #[must_use]
    pub fn path(&self) -> String {
        if self.namespace.is_empty() {
            self.name.to_string()
        } else {
            format!("{}/{}", self.namespace, self.name)
        }
    }

    /// The stored form: the parts with a zero byte between them. It has the same order as the key.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        self.joined().to_vec()
    }

    /// As [`Key::encode`], for a caller that does not keep it.
    pub(crate) fn joined(&self) -> Joined {
        join(&[&*self.resource, &*self.namespace, &*self.name], 0)
    }

    /// Reads the form that [`Key::encode`] writes. `None` when the bytes are no key.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let mut parts = std::str::from_utf8(bytes).ok()?.split('\0');
        let key = Self::new(parts.next()?, parts.next()?, parts.next()?);
        parts.next().is_none().then_some(key)
    }

    /// Whether the key can be stored. It needs a resource and a name, must not contain zero bytes,
    /// and must not be too long.
    #[must_use]
    pub fn is_well_formed(&self) -> bool {
        let length = self.resource.len() + self.namespace.len() + self.name.len();
        !self.resource.is_empty()
            && !self.name.is_empty()
            && length <= crate::limits::KEY_BYTES
            && ![&self.resource, &self.namespace, &self.name]
                .iter()
                .any(|part| part.contains('\0'))
    }
}

impl std::fmt::Display for Key {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}", self.resource, self.path())
    }
}

pub(crate) fn join(parts: &[&str], separator: u8) -> Joined {
    let mut joined = Joined::new();
    for part in parts {
        joined.extend_from_slice_copy(part.as_bytes());
        joined.push(separator);
    }
    joined.pop();
    joined
}
