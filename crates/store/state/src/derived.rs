//! Values that are computed from a few resources of a view, and kept until one of those changes.
//!
//! Each write gives its resource a new stamp. A stamp is an allocation, and equal only to itself.
//! So a view that was forked for a forecast never takes the values of another history.

use imbl::OrdMap;
use smallvec::SmallVec;
use std::any::{Any, TypeId};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Values of one type that are kept. Requests with an older view do not push out the newest value.
const KEPT: usize = 3;

type Stamp = Option<Arc<()>>;

#[derive(Debug)]
struct Entry {
    /// The type of `value`, so that a search makes no virtual calls.
    type_id: TypeId,
    stamps: Vec<Stamp>,
    value: Arc<dyn Any + Send + Sync>,
}

/// The stamps of one view, and the values that it shares with the views before and after it.
#[derive(Debug, Clone, Default)]
pub(crate) struct Derived {
    stamps: OrdMap<Arc<str>, Arc<()>>,
    entries: Arc<Mutex<Vec<Entry>>>,
}

impl Derived {
    /// Notes that an object of the resource has changed.
    pub(crate) fn touch(&mut self, resource: &Arc<str>) {
        self.stamps.insert(resource.clone(), Arc::new(()));
    }

    pub(crate) fn get<T: Any + Send + Sync>(
        &self,
        resources: &[&str],
        compute: impl FnOnce(Option<&T>) -> T,
    ) -> Arc<T> {
        let stamps: SmallVec<Option<&Arc<()>>, 16> = resources
            .iter()
            .map(|resource| self.stamps.get(*resource))
            .collect();
        let is_current = |entry: &Entry| {
            let known = entry.stamps.iter().map(|it| it.as_ref().map(Arc::as_ptr));
            known.eq(stamps.iter().map(|it| it.map(Arc::as_ptr)))
        };
        if let Some(value) = self.newest(is_current) {
            return value;
        }
        // No lock is held here: a computation may take long, and may ask for other values.
        let value = Arc::new(compute(self.newest(|_| true).as_deref()));
        let mut entries = self.entries();
        let is_same_type = |entry: &Entry| entry.type_id == TypeId::of::<T>();
        if entries.iter().filter(|entry| is_same_type(entry)).count() >= KEPT
            && let Some(oldest) = entries.iter().position(is_same_type)
        {
            entries.remove(oldest);
        }
        entries.push(Entry {
            type_id: TypeId::of::<T>(),
            stamps: stamps.iter().map(|it| it.cloned()).collect(),
            value: value.clone(),
        });
        value
    }

    fn newest<T: Any + Send + Sync>(&self, fits: impl Fn(&Entry) -> bool) -> Option<Arc<T>> {
        let entries = self.entries();
        let found = entries
            .iter()
            .rfind(|entry| entry.type_id == TypeId::of::<T>() && fits(entry))?;
        found.value.clone().downcast().ok()
    }

    fn entries(&self) -> MutexGuard<'_, Vec<Entry>> {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn computed(derived: &Derived) -> u32 {
        *derived.get(&["roles"], |before: Option<&u32>| {
            before.map_or(1, |count| count + 1)
        })
    }

    #[test]
    fn a_value_is_kept_until_its_resource_changes() {
        let mut derived = Derived::default();
        assert_eq!(computed(&derived), 1);
        derived.touch(&"pods".into());
        assert_eq!(computed(&derived), 1);
        derived.touch(&"roles".into());
        assert_eq!(computed(&derived), 2);
    }

    #[test]
    fn a_fork_has_values_of_its_own() {
        let mut main = Derived::default();
        let mut fork = main.clone();
        main.touch(&"roles".into());
        fork.touch(&"roles".into());
        assert_eq!(
            [computed(&fork), computed(&main), computed(&fork)],
            [1, 2, 1]
        );
    }
}
