//! Released functions that have no use here.

use super::walk_at;
use pontoon_state::journal::Journal;
use pontoon_state::{Key, KvError, Object, View};
use std::sync::Arc;

/// As [`walk_at`], for all keys at once.
///
/// # Errors
/// [`KvError`] when the store cannot be read.
pub fn objects_at(
    journal: &Journal,
    view: &View,
    collection: (&str, Option<&str>),
    time: i64,
) -> Result<(Vec<Arc<Object>>, Vec<Key>), KvError> {
    let (objects, lost) = walk_at(journal, view, collection, time, &|_| true)?;
    Ok((objects.collect(), lost))
}
