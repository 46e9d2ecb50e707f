//! Chooses the pods that a view holds packed: all but those that were written or borrowed last.
//!
//! Packing changes no answer of a view, so replicas need not agree on it.

use crate::change::ChangeSet;
use crate::compression;
use crate::key::Key;
use crate::limits::{PACKED_AT_ONCE, PLAIN_PODS};
use crate::object::{Object, PODS};
use crate::slot::{Packed, Slot};
use crate::view::View;
use pontoon_api::Revision;
use std::collections::VecDeque;
use std::sync::{Arc, PoisonError};

#[derive(Debug, Default)]
pub(crate) struct Packer {
    /// The versions that may be unpacked, the oldest first. Many are replaced already.
    recent: VecDeque<(Key, Revision)>,
}

impl Packer {
    /// Adds an object to a view that is being loaded. `stored` is its value in the store.
    pub(crate) fn load(&mut self, view: &mut View, object: Object, stored: &[u8]) {
        let object = Arc::new(object);
        view.insert(object.clone());
        if &*object.key.resource != PODS {
            return;
        }
        if self.recent.len() < PLAIN_PODS {
            self.recent.push_back((object.key.clone(), object.revision));
        } else {
            let compressed = compression::is_compressed(stored).then_some(stored);
            pack(view, &object.key, compressed);
        }
    }

    /// Notes a batch, and packs as many older versions.
    pub(crate) fn follow(&mut self, view: &mut View, sets: &[Arc<ChangeSet>]) {
        let written = sets
            .iter()
            .flat_map(|set| &set.changes)
            .flat_map(|it| &it.after);
        let pods = written.filter(|it| &*it.key.resource == PODS);
        let known = self.recent.len();
        self.recent
            .extend(pods.map(|it| (it.key.clone(), it.revision)));
        let turns = self.recent.len() - known + PACKED_AT_ONCE;
        let lent = std::mem::take(&mut *view.lent.lock().unwrap_or_else(PoisonError::into_inner));
        self.recent.extend(lent);
        let mut is_small = None;
        for _ in 0..turns.min(self.recent.len().saturating_sub(2 * PLAIN_PODS)) {
            let Some((key, revision)) = self.recent.pop_front() else {
                return;
            };
            if view.stored(&key).is_none_or(|it| it.revision() != revision) {
                continue;
            }
            if *is_small.get_or_insert_with(|| view.count(PODS, None) <= PLAIN_PODS) {
                self.recent.push_back((key, revision));
            } else {
                pack(view, &key, None);
            }
        }
    }
}

fn pack(view: &mut View, key: &Key, compressed: Option<&[u8]>) {
    let Some(slot) = view.objects.get_mut(key.encode().as_slice()) else {
        return;
    };
    let packed = match &*slot {
        Slot::Packed(packed) => packed.unlent(),
        Slot::Plain(object) => {
            let compress = || {
                let suits = compression::suits(key, &object.json);
                suits
                    .then(|| compression::compress(&object.json))?
                    .map(|it| it[..].into())
            };
            let Some(compressed) = compressed.map(Box::from).or_else(compress) else {
                return;
            };
            Packed::new(object, compressed, view.summaries.first(object))
        }
    };
    *slot = Slot::Packed(Arc::new(packed));
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::{
        Command, DecodeError, Entry, Machine, MemKv, Summary, Transaction, encode, invariant,
    };
    use pontoon_api::Term;
    use serde_json::json;

    const MANY: usize = 2 * PLAIN_PODS + 1_000;

    struct Length(usize);

    impl Summary for Length {
        fn of(object: &Object) -> Result<Self, DecodeError> {
            Ok(Self(object.json.len()))
        }
    }

    fn key(number: usize) -> Key {
        Key::new(PODS, "n", &format!("{number:05}"))
    }

    fn apply(machine: &mut Machine<MemKv>, transaction: Transaction) -> Vec<Arc<ChangeSet>> {
        let entry = Entry {
            term: Term(1),
            command: Some(Command::Transact(transaction)),
        };
        machine.apply(&[entry], "applied".into()).unwrap().changes
    }

    fn put(
        machine: &mut Machine<MemKv>,
        numbers: std::ops::Range<usize>,
        node: &str,
    ) -> Vec<Arc<ChangeSet>> {
        let all = numbers.fold(Transaction::default(), |all, number| {
            let pod = json!({"metadata": {"uid": number.to_string()}, "spec": {"nodeName": node, "text": "x".repeat(300)}});
            all.put(key(number), encode(&pod).unwrap())
        });
        apply(machine, all)
    }

    fn packed(view: &View) -> usize {
        let is_packed = |slot: &&Slot| matches!(slot, Slot::Packed(it) if it.lent.get().is_none());
        view.objects.values().filter(is_packed).count()
    }

    #[test]
    fn packed_pods_read_change_and_load_as_plain_ones() {
        let kv = Arc::new(MemKv::default());
        let mut machine = Machine::open(kv.clone()).unwrap();
        put(&mut machine, 0..1_000, "a");
        let plain = machine.view();
        let summary = plain.stored(&key(0)).unwrap().summary::<Length>().unwrap();
        put(&mut machine, 1_000..MANY, "b");
        let view = machine.view();
        assert_eq!((packed(&plain), packed(&view)), (0, 1_000));
        assert_eq!(view.changes_since(&plain).count(), MANY - 1_000);
        let kept = view.stored(&key(0)).unwrap().summary::<Length>().unwrap();
        assert!(Arc::ptr_eq(&summary, &kept));
        let unread = view.stored(&key(1)).unwrap().summary::<Length>().unwrap();
        assert_eq!(unread.0, summary.0);
        let handles = view.of_resource(PODS).on_node("a");
        assert!(handles.map(|it| it.object()).eq(plain.iter().cloned()));
        assert_eq!(packed(&view), 1_000, "handles unpack nothing");
        assert!(view.on_node("a").eq(plain.iter()));
        assert_eq!(packed(&view), 0);

        assert_eq!(
            put(&mut machine, 0..1, "a"),
            [],
            "the same bytes are no change"
        );
        assert_eq!(
            packed(&machine.view()),
            1_000,
            "others are packed in place of borrowed ones"
        );
        let changed = put(&mut machine, 1_000..1_001, "c");
        assert_eq!(changed[0].changes[0].before.as_ref(), view.get(&key(1_000)));
        apply(&mut machine, Transaction::default().delete(key(1_001)));
        assert_eq!(invariant::violations(&machine.view()), [""; 0]);

        let loaded = Machine::open(kv).unwrap().view();
        assert_eq!(
            invariant::digest(&loaded),
            invariant::digest(&machine.view())
        );
        assert_eq!(packed(&loaded), MANY - 1 - PLAIN_PODS);
    }

    #[test]
    fn a_small_cluster_packs_nothing_however_much_it_writes() {
        let mut machine = Machine::open(Arc::new(MemKv::default())).unwrap();
        put(&mut machine, 0..10, "idle");
        for round in 0..=MANY / 1_000 {
            put(&mut machine, 10..1_010, &round.to_string());
        }
        assert_eq!(packed(&machine.view()), 0);
    }
}
