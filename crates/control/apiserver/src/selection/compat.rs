//! What only released callers use.

use super::Selection;
use crate::request::Target;
use pontoon_state::{Key, Object, Stored, View};
use serde_json::Value;
use std::sync::Arc;

impl Selection {
    /// Objects of a view that may be selected, behind `after`, in the order of keys: from the narrowest
    /// index there is. They stay unpacked for a while.
    pub fn candidates<'a>(
        &self,
        view: &'a View,
        target: &Target,
        after: Option<&Key>,
    ) -> Box<dyn Iterator<Item = &'a Arc<Object>> + Send + 'a> {
        // The name of the resource must live as long as the view, so it comes from an object.
        let start = Key::new(&target.kind.storage(), "", "");
        let first = view.stored_after(Some(&start)).next().map(Stored::key);
        let first = first.filter(|key| key.resource == start.resource);
        let found = first.map(|key| self.indexed(view.of_resource(&key.resource), target, after));
        Box::new(found.into_iter().flatten().map(Stored::as_object))
    }
}

/// The `metadata` member of an object.
#[must_use]
pub fn metadata(object: &Value) -> &Value {
    &object["metadata"]
}
