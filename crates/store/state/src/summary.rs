//! What is read from one version of an object, kept as long as that version lives.
//!
//! [`Object`] has no place for it. So all views of a replica share a table that finds a summary by the
//! address of its object. The table holds the object weakly, which keeps the address from being used
//! again. Nothing in it can change a result.

use crate::object::{DecodeError, Object};
use std::any::Any;
use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

/// Parts of the table, each with its own lock. A sweep holds up only one.
const SHARDS: usize = 61;

/// A few facts of an object, for code that asks them of many objects or of every change. A server may
/// keep one for each object of a kind, so it must be small.
pub trait Summary: Any + Send + Sync + Sized {
    /// Reads it. The result may depend only on the object.
    ///
    /// # Errors
    /// [`DecodeError`] when the object is not of the kind.
    fn of(object: &Object) -> Result<Self, DecodeError>;
}

pub(crate) type Erased = Arc<dyn Any + Send + Sync>;

/// Each summary has another type.
type Entry = (Weak<Object>, Vec<Erased>);

#[derive(Default)]
struct Shard {
    entries: HashMap<usize, Entry, foldhash::fast::FixedState>,
    /// Entries since the last sweep.
    added: usize,
}

/// A clone is the same table.
#[derive(Clone)]
pub(crate) struct Summaries(Arc<[Mutex<Shard>; SHARDS]>);

impl Default for Summaries {
    fn default() -> Self {
        Self(Arc::new(std::array::from_fn(|_| Mutex::default())))
    }
}

impl std::fmt::Debug for Summaries {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Summaries").finish_non_exhaustive()
    }
}

impl Summaries {
    pub(crate) fn get<T: Summary>(&self, object: &Arc<Object>) -> Result<Arc<T>, DecodeError> {
        let address = Arc::as_ptr(object).addr();
        let of_type = |entry: &Entry| {
            entry
                .1
                .iter()
                .find(|it| it.is::<T>())?
                .clone()
                .downcast()
                .ok()
        };
        if let Some(value) = self.shard(address).entries.get(&address).and_then(of_type) {
            return Ok(value);
        }
        // No lock is held here: an object can have megabytes.
        let value = self.keep(object, Arc::new(T::of(object)?));
        Ok(value.downcast().expect("it has the type that was given"))
    }

    /// Returns the summary of the same type that another thread has kept meanwhile, or else this one.
    pub(crate) fn keep(&self, object: &Arc<Object>, summary: Erased) -> Erased {
        let address = Arc::as_ptr(object).addr();
        let mut shard = self.shard(address);
        shard.added += 1;
        if shard.added > shard.entries.len() / 4 {
            shard.added = 0;
            (shard.entries).retain(|_, (object, _)| object.strong_count() > 0);
        }
        let entry = shard.entries.entry(address);
        let (_, all) = entry.or_insert_with(|| (Arc::downgrade(object), Vec::with_capacity(1)));
        let known = all
            .iter()
            .find(|it| (***it).type_id() == (*summary).type_id());
        known
            .cloned()
            .unwrap_or_else(|| all.push_mut(summary).clone())
    }

    /// The summary of a version that was asked for first.
    pub(crate) fn first(&self, object: &Arc<Object>) -> Option<Erased> {
        let address = Arc::as_ptr(object).addr();
        self.shard(address)
            .entries
            .get(&address)?
            .1
            .first()
            .cloned()
    }

    fn shard(&self, address: usize) -> MutexGuard<'_, Shard> {
        let shard = self.0[address % SHARDS].lock();
        shard.unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::{Key, Meta};
    use pontoon_types::Revision;

    #[derive(Debug)]
    struct Number(u64);

    impl Summary for Number {
        fn of(object: &Object) -> Result<Self, DecodeError> {
            object.decode().map(Self)
        }
    }

    fn object(json: impl ToString) -> Arc<Object> {
        Arc::new(Object {
            key: Key::new("numbers", "", "n"),
            revision: Revision(1),
            meta: Meta::default(),
            json: json.to_string().into(),
        })
    }

    #[test]
    fn a_version_is_read_once_and_an_error_is_passed_on() {
        let (table, one) = (Summaries::default(), object(1));
        let first: Arc<Number> = table.get(&one).unwrap();
        assert!(Arc::ptr_eq(&first, &table.clone().get(&one).unwrap()));
        assert!(table.get::<Number>(&object("text")).is_err());
    }

    #[test]
    fn the_summaries_of_dropped_versions_go_and_are_never_taken_for_others() {
        let table = Summaries::default();
        let kept: Vec<_> = (0..1_000).map(object).collect();
        for object in &kept {
            table.get::<Number>(object).unwrap();
        }
        for number in 0..50_000 {
            assert_eq!(table.get::<Number>(&object(number)).unwrap().0, number);
        }
        let entries: usize = (0..SHARDS).map(|at| table.shard(at).entries.len()).sum();
        assert!((1_000..1_500).contains(&entries), "{entries}");
    }
}
