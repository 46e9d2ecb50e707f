//! Applies a compaction: deletes what only old revisions need.

use super::history::{Position, Step};
use super::{Stage, load, meta_key};
use crate::kv::{Batch, Family, Kv, KvError};
use crate::limits::COMPACTION_ENTRIES;
use crate::outcome::Outcome;
use pontoon_types::Revision;

impl<K: Kv> Stage<'_, K> {
    /// Removes the history up to `target`, and each version that a removed revision replaced. It
    /// removes at most [`COMPACTION_ENTRIES`] entries at once, or one larger transaction. Current
    /// objects do not change, and a transaction stays whole. The compacted revision of the view says how far it came.
    pub(super) fn compact(&mut self, target: Revision) -> Result<Outcome, KvError> {
        let mut target = target.min(self.view.revision);
        if target > self.view.compacted {
            let span = load::span(self.kv, target)?;
            if target < span.last {
                target = span.previous();
            }
            let until = Position::start_of(target.next());
            let (entries, more) = load::whole_transactions(
                self.kv,
                self.view.compacted,
                Some(&until),
                COMPACTION_ENTRIES,
            )?;
            let mut reached = target;
            for (position, step) in &entries {
                let revision = Position::decode(position)?.revision;
                self.forget(position.to_vec(), &Step::decode(step), revision)?;
                if more {
                    reached = revision;
                }
            }
            self.set_compacted(reached);
        }
        Ok(Outcome::Committed {
            revision: self.view.revision,
            objects: Vec::new(),
        })
    }

    fn forget(
        &mut self,
        position: Vec<u8>,
        step: &Step<'_>,
        revision: Revision,
    ) -> Result<(), KvError> {
        self.batch.delete(Family::History, position);
        let this = load::version_key(step.key, revision);
        if let Some(effect) = &step.effect {
            let replaced = effect.replaced.map(|it| load::version_key(step.key, it));
            for version in replaced
                .into_iter()
                .chain(effect.is_removal.then_some(this))
            {
                self.batch.delete(Family::Versions, version);
            }
            return Ok(());
        }
        let oldest = load::version_key(step.key, Revision(0));
        let mut older = self
            .kv
            .scan(Family::Versions, &this, Some(&oldest), 2)?
            .into_iter();
        let Some((found, json)) = older.next() else {
            return Ok(());
        };
        if found == this && json.is_empty() {
            self.batch.delete(Family::Versions, this);
        }
        if let Some((previous, _)) = older.next() {
            self.batch.delete(Family::Versions, previous.to_vec());
        }
        Ok(())
    }
}

/// Removes what is left of compacted revisions. Earlier versions compacted only the first 10,000
/// writes of a transaction. An old version that stayed would be loaded as the current object once
/// the object's removal is compacted. A store without such remains is not written to.
pub(super) fn remove_remains<K: Kv>(kv: &K) -> Result<(), KvError> {
    let compacted = load::read_revision(kv, meta_key::COMPACTED)?;
    let until = Position::start_of(compacted.next());
    loop {
        let entries = kv.scan(Family::History, &[], Some(&until), COMPACTION_ENTRIES)?;
        if entries.is_empty() {
            return Ok(());
        }
        let mut batch = Batch::default();
        for (position, step) in entries {
            let object_key = Step::decode(&step).key;
            let this = load::version_key(object_key, Position::decode(&position)?.revision);
            let oldest = load::version_key(object_key, Revision(0));
            // One at a time: an object can have thousands of large versions.
            let mut from = this.clone();
            while let Some((version, json)) =
                kv.scan(Family::Versions, &from, Some(&oldest), 1)?.pop()
            {
                from = [&version[..], &[0]].concat();
                if version != this || json.is_empty() {
                    batch.delete(Family::Versions, version.to_vec());
                }
            }
            batch.delete(Family::History, position.to_vec());
        }
        kv.write(batch)?;
    }
}
