//! Names and descriptors that live as long as the process, as those of built-in kinds do.
//!
//! Equal values are kept once. So a definition that changes its schema, or is deleted and created
//! again, costs nothing more. Only valid definitions come here: stored ones, and those that a
//! permitted apply brings together with their objects.

use crate::limits::INTERNED_BYTES;
use std::any::{Any, TypeId};
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::{Mutex, PoisonError};

struct Pool {
    values: BTreeMap<(TypeId, String), &'static (dyn Any + Send + Sync)>,
    bytes: usize,
}

static POOL: Mutex<Pool> = Mutex::new(Pool {
    values: BTreeMap::new(),
    bytes: 0,
});

/// The one copy of a value. Values are equal if their `Debug` texts are.
pub(crate) fn value<T: Any + Debug + Send + Sync>(value: T) -> &'static T {
    let key = (TypeId::of::<T>(), format!("{value:?}"));
    let weight = 2 * key.1.len() + size_of::<T>();
    let mut pool = POOL.lock().unwrap_or_else(PoisonError::into_inner);
    let Pool { values, bytes } = &mut *pool;
    let kept: &'static dyn Any = *values.entry(key).or_insert_with(|| {
        *bytes += weight;
        Box::leak(Box::new(value))
    });
    kept.downcast_ref().expect("the key names the type")
}

pub(crate) fn text(text: &str) -> &'static str {
    value(text.to_owned()).as_str()
}

pub(crate) fn texts(texts: impl IntoIterator<Item = impl AsRef<str>>) -> &'static [&'static str] {
    let texts: Vec<_> = texts.into_iter().map(|one| text(one.as_ref())).collect();
    value(texts).as_slice()
}

pub(crate) fn is_full() -> bool {
    POOL.lock().unwrap_or_else(PoisonError::into_inner).bytes > INTERNED_BYTES
}
