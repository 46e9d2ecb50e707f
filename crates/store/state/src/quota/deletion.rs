//! The transactions that a full disk still takes, because they lead to free space.

use super::demand::{is_record, meta_of};
use crate::command::{Transaction, Write};
use crate::journal::Note;
use crate::level;
use crate::view::View;

/// Whether a transaction is a step of a deletion, creates no object, and copies none into the journal.
#[must_use]
pub fn is_deletion(view: &View, transaction: &Transaction) -> bool {
    let copies = |note: Note| !note.writes.is_empty() && !note.omits_bodies;
    Note::among(&transaction.writes).is_ok_and(|note| !note.is_some_and(copies))
        && deletes(view, transaction)
}

/// Has the journal record a deletion without the old objects. It then cannot be undone.
pub fn omit_journal_bodies(view: &View, transaction: &mut Transaction) {
    if let Ok(Some(mut note)) = Note::among(&transaction.writes)
        && level::is_reached(view, level::OBJECT_REVISIONS)
        && deletes(view, transaction)
    {
        note.omits_bodies = true;
        transaction.writes.pop();
        transaction.writes.push(note.write());
    }
}

fn deletes(view: &View, transaction: &Transaction) -> bool {
    let mut found = false;
    for write in &transaction.writes {
        match write {
            Write::Delete(_) => found = true,
            Write::Put(key, object) if !is_record(key) => {
                let Some(before) = view.stored(key) else {
                    return false;
                };
                let meta = meta_of(key, object);
                // An owner's deletion can wait until its dependents are orphaned.
                found |= meta.deleting || meta.owners.len() < before.meta().owners.len();
            }
            Write::Put(..) | Write::Add(..) => {}
        }
    }
    found
}
