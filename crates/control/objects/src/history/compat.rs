//! Released functions that have no use here.

use super::runs::latest_runs;
use super::{Run, walk_at};
use pontoon_api::Revision;
use pontoon_state::journal::{Author, Item, Journal};
use pontoon_state::{Key, KvError, Object, View};
use std::sync::Arc;

/// As [`walk_at`], for all keys at once.
///
/// # Errors
/// [`KvError`] when the store cannot be read.
#[deprecated(note = "use `walk_at`")]
pub fn objects_at(
    journal: &Journal,
    view: &View,
    collection: (&str, Option<&str>),
    time: i64,
) -> Result<(Vec<Arc<Object>>, Vec<Key>), KvError> {
    let (objects, lost) = walk_at(journal, view, collection, time, &|_| true)?;
    Ok((objects.collect(), lost))
}

/// The latest runs up to a revision, the newest first, with only the items that `wanted` takes.
///
/// # Errors
/// [`KvError`] when the store cannot be read.
#[deprecated(note = "ask the API server for the history")]
pub fn latest(
    journal: &Journal,
    until: Revision,
    limit: usize,
    wanted: impl Fn(&Author, &Item) -> bool,
) -> Result<Vec<Run>, KvError> {
    latest_runs(journal, until, limit, |_, author, item| {
        wanted(author, item)
    })
}
