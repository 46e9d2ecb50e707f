//! What an object's text tells without being parsed: enough to see that there is nothing to do, for questions that are asked of every
//! change.

use pontoon_state::Object;

/// Whether a word is anywhere in an object. One that is there may still mean something else.
pub(crate) fn mentions(object: &Object, word: &str) -> bool {
    memchr::memmem::find(&object.json, word.as_bytes()).is_some()
}
