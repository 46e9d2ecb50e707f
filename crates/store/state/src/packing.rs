//! Chooses the objects that a view holds packed: pods and those of very numerous resources, except the
//! ones that were written or borrowed last.
//!
//! Packing changes no answer of a view, so replicas need not agree on it.

use crate::change::ChangeSet;
use crate::key::Key;
use crate::limits::{DELTA_BYTES, DELTA_SHARE, PACKED_AT_ONCE, PLAIN_OBJECTS, PLAIN_PODS};
use crate::object::{Object, PODS};
use crate::slot::{Compressed, Form, Packed, expanded};
use crate::view::View;
use crate::{compression, delta};
use bytes::Bytes;
use pontoon_types::Revision;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, PoisonError, Weak};

#[derive(Debug, Default)]
pub(crate) struct Packer {
    /// The versions that may be unpacked, the oldest first. Many are replaced already.
    recent: VecDeque<(Key, Revision)>,
    /// The length of `recent` after the last sweep.
    swept: usize,
    /// The resources with more than [`PLAIN_OBJECTS`] at the last count.
    numerous: BTreeSet<Arc<str>>,
    /// Objects that may still be added before the next count.
    until_count: usize,
    /// By [`family`], the last object that was packed without a base.
    bases: BTreeMap<Arc<str>, Weak<Box<[u8]>>>,
    /// Entries of `bases` since the unused ones were dropped.
    added: usize,
    /// The base that was used last, with its JSON. Pods of one owner mostly follow each other.
    last: Option<(Compressed, Bytes)>,
}

impl Packer {
    /// Adds an object to a view that is being loaded. `stored` is its value in the store.
    pub(crate) fn load(&mut self, view: &mut View, object: &Arc<Object>, stored: &[u8]) {
        let form = if !self.packs(view, &object.key) {
            None
        } else if &*object.key.resource == PODS && self.recent.len() < PLAIN_PODS {
            self.recent.push_back((object.key.clone(), object.revision));
            None
        } else {
            let compressed = compression::is_compressed(stored).then_some(stored);
            let json = self
                .as_delta(object)
                .or_else(|| self.as_base(object, compressed));
            json.map(|json| Form::Packed(Arc::new(Packed::new(object, json, None))))
        };
        view.insert_as(object, form.unwrap_or_else(|| Form::Plain(object.clone())));
    }

    /// Notes a batch, and packs as many older versions.
    pub(crate) fn follow(&mut self, view: &mut View, sets: &[Arc<ChangeSet>]) {
        let written = sets
            .iter()
            .flat_map(|set| &set.changes)
            .flat_map(|it| &it.after);
        let known = self.recent.len();
        for object in written {
            if self.packs(view, &object.key) {
                self.recent.push_back((object.key.clone(), object.revision));
            }
        }
        let turns = self.recent.len() - known + PACKED_AT_ONCE;
        let lent = std::mem::take(&mut *view.lent.lock().unwrap_or_else(PoisonError::into_inner));
        self.recent.extend(lent);
        self.sweep(view);
        let mut is_small = None;
        for _ in 0..turns.min(self.recent.len().saturating_sub(2 * PLAIN_PODS)) {
            let Some((key, revision)) = self.recent.pop_front() else {
                return;
            };
            if view.stored(&key).is_none_or(|it| it.revision() != revision) {
                continue;
            }
            if &*key.resource == PODS
                && *is_small.get_or_insert_with(|| view.count(PODS, None) <= PLAIN_PODS)
            {
                self.recent.push_back((key, revision));
            } else {
                self.pack(view, &key);
            }
        }
    }

    /// Whether a new version is to be packed some day. A count visits every namespace, so it is rare.
    fn packs(&mut self, view: &View, key: &Key) -> bool {
        if self.until_count == 0 {
            self.until_count = PLAIN_OBJECTS / 8;
            let all = view.counts.keys().cloned();
            self.numerous = all
                .filter(|it| view.count(it, None) > PLAIN_OBJECTS)
                .collect();
        }
        self.until_count -= 1;
        &*key.resource == PODS || self.numerous.contains(&key.resource)
    }

    /// Drops replaced versions whenever the list has doubled, so that a small cluster does not hold
    /// the names of pods that are long gone.
    fn sweep(&mut self, view: &View) {
        if (2 * self.swept + 1..PLAIN_PODS).contains(&self.recent.len()) {
            self.recent
                .retain(|(key, at)| view.stored(key).is_some_and(|it| it.revision() == *at));
            self.swept = self.recent.len();
        }
    }

    fn pack(&mut self, view: &mut View, key: &Key) {
        let Some(slot) = view.objects.get_mut(key.joined().as_slice()) else {
            return;
        };
        let packed = match &slot.form {
            Form::Packed(packed) => packed.unlent(),
            Form::Plain(object) => {
                let shared = self.as_delta(object);
                let Some(json) = shared.or_else(|| self.as_base(object, None)) else {
                    return;
                };
                Packed::new(object, json, view.summaries.first(object))
            }
        };
        slot.form = Form::Packed(Arc::new(packed));
    }

    fn as_delta(&mut self, object: &Object) -> Option<(Compressed, Box<[u8]>)> {
        let base = self.bases.get(family(object))?.upgrade()?;
        if !compression::suits(&object.key, &object.json) {
            return None;
        }
        let last = self.last.take().filter(|it| Arc::ptr_eq(&it.0, &base));
        let last = last.unwrap_or_else(|| (base.clone(), expanded(&base)));
        let most = DELTA_BYTES.max(object.json.len() / DELTA_SHARE);
        let delta = delta::between(&self.last.insert(last).1, &object.json, most)?;
        Some((base, delta))
    }

    fn as_base(
        &mut self,
        object: &Object,
        stored: Option<&[u8]>,
    ) -> Option<(Compressed, Box<[u8]>)> {
        let base: Compressed = Arc::new(match stored {
            Some(stored) => stored.into(),
            None if compression::suits(&object.key, &object.json) => {
                compression::compress(&object.json)?[..].into()
            }
            None => return None,
        });
        self.added += 1;
        if self.added > self.bases.len() / 2 {
            self.added = 0;
            self.bases.retain(|_, base| base.strong_count() > 0);
        }
        self.bases
            .insert(family(object).clone(), Arc::downgrade(&base));
        Some((base, Box::default()))
    }
}

/// Names the objects that are likely to be alike: the uid of their owner, or else their resource.
fn family(object: &Object) -> &Arc<str> {
    object
        .controller()
        .map_or(&object.key.resource, |it| &it.uid)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::{
        Command, DecodeError, Entry, Machine, MemKv, Summary, Transaction, encode, invariant,
    };
    use pontoon_types::Term;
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
            let owner = json!({"uid": (number / 100).to_string(), "controller": true});
            let metadata = json!({"uid": number.to_string(), "ownerReferences": [owner]});
            let pod =
                json!({"metadata": metadata, "spec": {"nodeName": node, "text": "x".repeat(300)}});
            all.put(key(number), encode(&pod).unwrap())
        });
        apply(machine, all)
    }

    fn packed(view: &View) -> usize {
        let is_packed = |form: &&Form| matches!(form, Form::Packed(it) if it.lent.get().is_none());
        let forms = view.objects.values().map(|it| &it.form);
        forms.filter(is_packed).count()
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
        let bases = view.objects.values().filter_map(|it| match &it.form {
            Form::Packed(packed) => Some(packed.base.as_ptr()),
            Form::Plain(_) => None,
        });
        let bases = BTreeSet::from_iter(bases);
        assert_eq!(bases.len(), 10, "one for each owner");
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
    fn a_very_numerous_resource_is_packed_too_unless_it_is_secret() {
        const COUNT: usize = PLAIN_OBJECTS + 4 * PLAIN_PODS;
        for (resource, is_packed) in [("configmaps", true), ("secrets", false)] {
            let kv = Arc::new(MemKv::default());
            let mut machine = Machine::open(kv.clone()).unwrap();
            let key = |number: usize| Key::new(resource, "n", &format!("{number:06}"));
            let text = |number: usize| format!("{number:0300}");
            for first in (0..COUNT).step_by(2_000) {
                let all = (first..first + 2_000).fold(Transaction::default(), |all, number| {
                    let object =
                        json!({"metadata": {"uid": number.to_string()}, "text": text(number)});
                    all.put(key(number), encode(&object).unwrap())
                });
                apply(&mut machine, all);
                assert!(first > PLAIN_OBJECTS || packed(&machine.view()) == 0);
            }
            for view in [machine.view(), Machine::open(kv).unwrap().view()] {
                assert_eq!(packed(&view) >= PLAIN_PODS / 2, is_packed, "{resource}");
                for (number, it) in view.list(resource, None).enumerate().skip(PLAIN_OBJECTS) {
                    assert_eq!(it.value().unwrap()["text"], text(number));
                }
            }
        }
    }

    #[test]
    fn a_small_cluster_does_not_list_replaced_versions() {
        let mut machine = Machine::open(Arc::new(MemKv::default())).unwrap();
        let mut packer = Packer::default();
        for round in 0..50 {
            let sets = put(&mut machine, 0..10, &round.to_string());
            packer.follow(&mut View::clone(&machine.view()), &sets);
            assert!((10..=20).contains(&packer.recent.len()));
        }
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
