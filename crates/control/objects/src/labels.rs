//! The labels of stored objects.

use pontoon_state::Meta;

/// The value of a label.
pub fn label<'a>(meta: &'a Meta, name: &str) -> Option<&'a str> {
    meta.labels.get(name).map(|value| &**value)
}

/// Whether a label has this value.
pub fn has_label(meta: &Meta, name: &str, value: &str) -> bool {
    label(meta, name) == Some(value)
}
