//! Applying a transaction.

use super::history::{Position, Step};
use super::{Stage, load, version};
use crate::change::{Change, ChangeSet};
use crate::command::{Precondition, Transaction, Write};
use crate::compression;
use crate::encoding::{Encoded, is_stored, with_revision};
use crate::journal::Note;
use crate::key::Key;
use crate::kv::{Family, Kv};
use crate::level::{self, LARGE_TRANSACTIONS};
use crate::limits::{PRECONDITIONS_PER_WRITE, TRANSACTION_WRITES, TRANSACTION_WRITES_AT_LEVEL_1};
use crate::marker;
use crate::object::{Meta, Object};
use crate::outcome::{Outcome, Refusal};
use crate::requests::{self, Done, RequestTag};
use crate::seeded::{self, Bug};
use crate::span::Span;
use crate::tally;
use crate::view::View;
use pontoon_types::{Revision, Term};
use smallvec::SmallVec;
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Most transactions have so few writes that this needs no allocation.
type PerWrite<T> = SmallVec<T, 4>;

impl<K: Kv> Stage<'_, K> {
    pub(super) fn transact(&mut self, transaction: &Transaction, term: Term) -> Outcome {
        let checked = check(&self.view, transaction, term);
        let (planned, span, note) = match checked.and_then(|()| plan(&self.view, transaction)) {
            Ok(planned) => planned,
            Err(refusal) => return Outcome::Refused(refusal),
        };
        let marks = planned.len() > 1 + usize::from(note.is_some())
            && span.first == span.last
            && !self.is_fork
            && level::is_reached(&self.view, level::MARKERS);
        let place = self.changes.len();
        let outcome = self.commit(planned, span, note, transaction);
        if marks && (self.changes.get(place)).is_some_and(|set| marker::is_needed(set)) {
            self.transact(&marker::after(self.view.revision), term);
        }
        outcome
    }

    fn commit(
        &mut self,
        planned: PerWrite<Planned>,
        span: Span,
        note: Option<Note>,
        transaction: &Transaction,
    ) -> Outcome {
        if let Some(note) = note.as_ref().filter(|note| note.expire_before != 0) {
            self.ledger.expire(&mut self.batch, note.expire_before);
        }
        if planned
            .iter()
            .all(|planned| matches!(planned, Planned::Unchanged(_)))
        {
            let objects = planned.into_iter().map(Planned::object).collect();
            return Outcome::Committed {
                revision: self.view.revision,
                objects,
            };
        }
        let revision = span.last;
        self.view.revision = revision;
        if let Some(request) = transaction.request {
            self.remember(request, revision);
        }
        let mut changes = Vec::new();
        let mut objects = Vec::with_capacity(planned.len());
        // For each write, the index of its change.
        let mut places = PerWrite::<Option<usize>>::with_capacity(planned.len());
        for planned in planned {
            let change = match &planned {
                Planned::Unchanged(_) => None,
                Planned::Put(object) => {
                    let before = self.view.insert(object.clone());
                    Some(Change {
                        before,
                        after: Some(object.clone()),
                    })
                }
                Planned::Delete(object) => {
                    self.view.remove(&object.key);
                    Some(Change {
                        before: Some(object.clone()),
                        after: None,
                    })
                }
            };
            places.push(change.as_ref().map(|_| changes.len()));
            if let Some(change) = change {
                self.record(Position::new(span, changes.len()), &change);
                changes.push(change);
            }
            objects.push(planned.object());
        }
        if let Some(note) = note {
            let noted = note.writes.iter();
            let noted = noted.filter_map(|write| changes.get((*places.get(*write as usize)?)?));
            let noted: PerWrite<&Change> = noted.collect();
            if !noted.is_empty() {
                self.ledger
                    .record(&mut self.batch, (span.first, &self.view), note, &noted);
            }
        }
        self.digests.push((revision, self.view.digest()));
        self.changes.push(Arc::new(ChangeSet {
            revision,
            changes,
            trace: transaction.trace.as_str().into(),
        }));
        Outcome::Committed { revision, objects }
    }

    fn remember(&mut self, request: RequestTag, revision: Revision) {
        let RequestTag { id, what } = request;
        let (kept, forgotten) = self.view.remember(id, Done { what, revision });
        requests::record(&mut self.batch, &id, &kept);
        self.forgotten.extend(forgotten.map(|(_, old)| old.place));
    }

    fn record(&mut self, position: Position, change: &Change) {
        let key = change.object().key.joined();
        let json = change.after.as_ref().map(|object| {
            let suits = self.compresses && compression::suits(&object.key, &object.json);
            let compressed = suits.then(|| compression::compress(&object.json));
            self.view.set_ahead(&object.key, position.ahead);
            let json = compressed.flatten().unwrap_or_else(|| object.json.clone());
            version::encode(position.ahead, json)
        });
        let version = load::version_key(&key, position.revision);
        (self.batch).put(Family::Versions, version, json.unwrap_or_default());
        let step = match self.compresses {
            true => Step::encode(&key, change),
            false => key.to_vec(),
        };
        (self.batch).put(Family::History, position.encode(), step);
    }
}

/// The effect of a write, with the object as it was stored or as it was before.
enum Planned {
    Unchanged(Option<Arc<Object>>),
    Put(Arc<Object>),
    Delete(Arc<Object>),
}

impl Planned {
    fn object(self) -> Option<Arc<Object>> {
        match self {
            Self::Unchanged(object) => object,
            Self::Put(object) | Self::Delete(object) => Some(object),
        }
    }
}

fn check(view: &View, transaction: &Transaction, term: Term) -> Result<(), Refusal> {
    // This check comes first, because the first copy of the request may have changed what the
    // preconditions check.
    if let Some(done) = transaction
        .request
        .and_then(|request| view.done(&request.id))
    {
        return Err(Refusal::Repeated(done.revision));
    }
    if let Some(planned) = transaction.fence.filter(|planned| *planned != term)
        && !seeded::makes(Bug::Unfenced)
    {
        return Err(Refusal::Fenced {
            planned,
            current: term,
        });
    }
    check_size(view, transaction)?;
    for (index, precondition) in transaction.preconditions.iter().enumerate() {
        let found = view.stored(precondition.key());
        let holds = match precondition {
            Precondition::Absent(_) => found.is_none(),
            Precondition::Live(_) => found.is_some_and(|object| !object.meta().deleting),
            Precondition::Uid(_, uid) => found.is_some_and(|object| object.meta().uid == *uid),
            Precondition::Revision(_, revision) => found.is_some_and(|it| it.is_at(*revision)),
        };
        if !holds {
            let key = precondition.key().clone();
            return Err(Refusal::Precondition {
                index,
                key,
                found: found.map(crate::Stored::object),
            });
        }
    }
    Ok(())
}

/// Every replica must come to the same outcome, so the limit is what the oldest program in the
/// cluster allows.
fn check_size(view: &View, transaction: &Transaction) -> Result<(), Refusal> {
    let fits = |writes: usize| {
        transaction.writes.len() <= writes
            && transaction.preconditions.len() <= PRECONDITIONS_PER_WRITE * writes
    };
    // Nearly all transactions are small, and the level is looked up among the members.
    if fits(TRANSACTION_WRITES_AT_LEVEL_1) {
        return Ok(());
    }
    let most = if level::of(view) < LARGE_TRANSACTIONS {
        TRANSACTION_WRITES_AT_LEVEL_1
    } else {
        TRANSACTION_WRITES
    };
    if fits(most) {
        return Ok(());
    }
    Err(Refusal::Malformed(format!(
        "at most {most} writes and {} preconditions in one transaction",
        PRECONDITIONS_PER_WRITE * most
    )))
}

fn plan(
    view: &View,
    transaction: &Transaction,
) -> Result<(PerWrite<Planned>, Span, Option<Note>), Refusal> {
    let note = Note::among(&transaction.writes)
        .map_err(|error| Refusal::Malformed(format!("the note for the journal: {error}")))?;
    let writes = &transaction.writes[..transaction.writes.len() - usize::from(note.is_some())];
    let mut touched = BTreeSet::new();
    let mut compared = PerWrite::<Compared<'_>>::with_capacity(writes.len());
    for write in writes {
        if !write.key().is_well_formed() {
            return Err(Refusal::Malformed(format!(
                "{} cannot be a key",
                write.key()
            )));
        }
        // A set needs an allocation, and most transactions have one write.
        if writes.len() > 1 && !touched.insert(write.key()) {
            return Err(Refusal::Malformed(format!(
                "{} is written twice",
                write.key()
            )));
        }
        compared.push(compare(view, write, transaction.preconditions.len())?);
    }
    let changes = compared.iter().filter(|it| it.is_change()).count();
    // The level is read for each transaction: replicas cut the log into different batches.
    let span = match changes > 1 && level::is_reached(view, level::OBJECT_REVISIONS) {
        true => Span::after(view.revision, changes),
        false => Span::single(view.revision.next()),
    };
    let mut planned = PerWrite::<Planned>::with_capacity(transaction.writes.len());
    let mut index = 0;
    for write in compared {
        let revision = span.revision_of(index);
        index += usize::from(write.is_change());
        planned.push(match write {
            Compared::Planned(planned) => planned,
            Compared::Differs(key, encoded, present) => {
                plan_put(view, key, &encoded, present, revision)?
            }
        });
    }
    planned.extend(note.as_ref().map(|_| Planned::Unchanged(None)));
    Ok((planned, span, note))
}

/// A write beside what is stored. An object gets its revision only when all changes are counted.
enum Compared<'a> {
    Planned(Planned),
    Differs(&'a Key, Cow<'a, Encoded>, Option<&'a Arc<Object>>),
}

impl Compared<'_> {
    const fn is_change(&self) -> bool {
        !matches!(self, Self::Planned(Planned::Unchanged(_)))
    }
}

/// A tally that refuses does so as the precondition with the index `preconditions`.
fn compare<'a>(
    view: &'a View,
    write: &'a Write,
    preconditions: usize,
) -> Result<Compared<'a>, Refusal> {
    let key = write.key();
    let present = view.get(key);
    let encoded = match write {
        Write::Put(_, encoded) => Cow::Borrowed(encoded),
        Write::Add(_, additions) => {
            let sum = present.and_then(|found| tally::add(&found.json, additions));
            Cow::Owned(sum.ok_or_else(|| Refusal::Precondition {
                index: preconditions,
                key: key.clone(),
                found: present.cloned(),
            })?)
        }
        Write::Delete(_) => {
            let removal = present.cloned().map(Planned::Delete);
            return Ok(Compared::Planned(
                removal.unwrap_or(Planned::Unchanged(None)),
            ));
        }
    };
    Ok(match present {
        Some(it) if is_stored(&encoded, it.revision, &it.json) => {
            Compared::Planned(Planned::Unchanged(Some(it.clone())))
        }
        _ => Compared::Differs(key, encoded, present),
    })
}

fn plan_put(
    view: &View,
    key: &Key,
    encoded: &Encoded,
    present: Option<&Arc<Object>>,
    revision: Revision,
) -> Result<Planned, Refusal> {
    let malformed = |detail: String| Refusal::Malformed(format!("{key}: {detail}"));
    let json = with_revision(&encoded.json, encoded.splice, revision)
        .ok_or_else(|| malformed("the revision's place is outside the object".into()))?;
    let meta = Meta::read(&key.resource, &json).map_err(|error| malformed(error.to_string()))?;
    let mut object = Object {
        key: key.clone(),
        revision,
        meta,
        json,
    };
    view.share_texts(&mut object, present.map(Arc::as_ref));
    Ok(Planned::Put(Arc::new(object)))
}
