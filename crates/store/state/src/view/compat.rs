//! Walks that leave every object unpacked.

use super::View;
use crate::{Key, Object};
use std::sync::Arc;

impl View {
    /// Every object after the key `after`, in the order of keys. With it, a walk over all objects
    /// can pause and continue.
    #[deprecated(note = "use `stored_after`")]
    pub fn behind(&self, after: Option<&Key>) -> impl Iterator<Item = &Arc<Object>> {
        self.slots(Vec::new(), after).map(|slot| self.lend(slot))
    }

    /// Every object, in the order of keys.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<Object>> {
        self.slots(Vec::new(), None).map(|slot| self.lend(slot))
    }
}
