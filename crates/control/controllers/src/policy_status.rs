//! The status of a ValidatingAdmissionPolicy tells of expressions that do not fit their kinds.

use crate::controller::{Context, Controller, Intent, Plan, PlanError, keys_of};
use k8s_openapi::api::admissionregistration::v1::ValidatingAdmissionPolicy;
use pontoon_api::Resource as _;
use pontoon_objects::admission::type_warnings;
use pontoon_state::{Change, Key, View};
use serde_json::json;

/// See the module.
#[derive(Debug, Clone, Copy)]
pub struct PolicyStatus;

impl Controller for PolicyStatus {
    fn name(&self) -> &'static str {
        "validatingadmissionpolicy-status-controller"
    }

    fn wakes(&self, change: &Change, _view: &View, wake: &mut dyn FnMut(Key)) {
        let key = &change.object().key;
        if key.is::<ValidatingAdmissionPolicy>() {
            wake(key.clone());
        }
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        keys_of(view, ValidatingAdmissionPolicy::RESOURCE)
    }

    fn plan(&self, view: &View, key: &Key, _context: &Context<'_>) -> Result<Plan, PlanError> {
        let mut plan = Plan::default();
        let Some(base) = view.get(key).cloned() else {
            return Ok(plan);
        };
        let mut object = base.value()?;
        let generation = object["metadata"]["generation"].clone();
        if object["status"]["observedGeneration"] != generation {
            object["status"]["typeChecking"] =
                json!({"expressionWarnings": type_warnings(view, &object)});
            object["status"]["observedGeneration"] = generation;
            plan.writes.push(Intent::update_status(&base, object));
        }
        Ok(plan)
    }
}
