//! Every cluster has the two priority classes of the system.

use crate::controller::{Context, Controller, Intent, Plan, PlanError};
use k8s_openapi::api::scheduling::v1::PriorityClass;
use pontoon_api::admission::PRIORITIES;
use pontoon_state::records::{Member, Record as _};
use pontoon_state::{Change, Key, View, level};
use serde_json::json;

/// See the module.
#[derive(Debug, Clone, Copy)]
pub struct BuiltInPriorities;

impl Controller for BuiltInPriorities {
    fn name(&self) -> &'static str {
        "priority-class-publisher"
    }

    fn wakes(&self, change: &Change, view: &View, wake: &mut dyn FnMut(Key)) {
        // The records of members hold the level of the cluster.
        if &*change.object().key.resource == Member::RESOURCE {
            self.keys(view).into_iter().for_each(wake);
        }
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        // The level is not known before the first server has written its record.
        if view.count(Member::RESOURCE, None) == 0 || level::of(view) < level::ANY_KIND {
            return Vec::new();
        }
        PRIORITIES
            .map(|(name, _)| Key::of::<PriorityClass>("", name))
            .into()
    }

    fn plan(&self, view: &View, key: &Key, _context: &Context<'_>) -> Result<Plan, PlanError> {
        let missing = PRIORITIES
            .iter()
            .filter(|(name, _)| *name == &*key.name && view.get(key).is_none());
        let writes = missing.map(|(name, value)| {
            Intent::Create(json!({
                "apiVersion": "scheduling.k8s.io/v1", "kind": "PriorityClass",
                "metadata": {"name": name}, "value": value,
            }))
        });
        Ok(Plan::of(writes))
    }
}
