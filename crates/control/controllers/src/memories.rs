//! Looks after the records in which other controllers remember things (ADR 42). It makes them from
//! the notes of older servers, and removes each one when its object is gone.

use crate::controller::{Context, Controller, Intent, Plan, PlanError};
use crate::limits::{MEMORIES_PER_PLAN, PLAN_BYTES};
use pontoon_objects::internal::memory::{self, migration};
use pontoon_state::records::MEMBERS;
use pontoon_state::{Change, Key, View};

/// See the module.
pub(crate) struct Memories;

impl Controller for Memories {
    fn name(&self) -> &'static str {
        "memory-records"
    }

    fn wakes(&self, change: &Change, view: &View, wake: &mut dyn FnMut(Key)) {
        let key = &change.object().key;
        match (&*key.resource, &change.before, &change.after) {
            (MEMBERS, ..) => wake(migration::key()),
            // Its object may have gone while the record was on its way.
            (memory::RESOURCE, None, _) => {
                wake(key.clone());
                wake(migration::key());
            }
            (_, Some(old), new) if new.as_ref().is_none_or(|it| it.meta.uid != old.meta.uid) => {
                memory::records(view, old).for_each(|record| wake(record.key.clone()));
            }
            _ => {}
        }
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        let records = view.list(memory::RESOURCE, None);
        let orphans = records.filter(|it| memory::is_orphan(view, it));
        let keys = orphans.map(|it| it.key.clone());
        keys.chain([migration::key()]).collect()
    }

    fn plan(&self, view: &View, key: &Key, _context: &Context<'_>) -> Result<Plan, PlanError> {
        let (mut plan, mut bytes) = (Plan::default(), 0);
        if *key != migration::key() {
            let orphan = view.get(key).filter(|it| memory::is_orphan(view, it));
            plan.writes.extend(orphan.cloned().map(Intent::Remove));
            return Ok(plan);
        }
        // The writes wake the next plan.
        for record in migration::next_records(view).take(MEMORIES_PER_PLAN) {
            bytes += record.to_string().len();
            plan.writes.push(Intent::Create(record));
            if bytes > PLAN_BYTES {
                break;
            }
        }
        Ok(plan)
    }
}
