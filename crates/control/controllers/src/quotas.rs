//! Counts a ResourceQuota again when objects give something back. Writes charge a quota themselves
//! ([`pontoon_objects::quota`]), so a burst of creations causes no count.

use crate::controller::{Context, Controller, Intent, Plan, PlanError};
use pontoon_api::Part;
use pontoon_objects::quota::{self, QUOTAS};
use pontoon_state::{Change, Key, Object, View};
use std::sync::Arc;

/// See the module.
#[derive(Debug, Clone, Copy)]
pub struct QuotaController;

impl Controller for QuotaController {
    fn name(&self) -> &'static str {
        "resourcequota-controller"
    }

    fn wakes(&self, change: &Change, view: &View, wake: &mut dyn FnMut(Key)) {
        for quota in view.list(QUOTAS, Some(&change.object().key.namespace)) {
            if needs_count(quota, change) {
                wake(quota.key.clone());
            }
        }
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        view.list(QUOTAS, None)
            .map(|quota| quota.key.clone())
            .collect()
    }

    fn plan(&self, view: &View, key: &Key, context: &Context<'_>) -> Result<Plan, PlanError> {
        let mut plan = Plan::default();
        let Some(base) = view.get(key) else {
            return Ok(plan);
        };
        let mut object = base.value()?;
        let count = quota::count(view, &object, context.now);
        if let Some(time) = count.changes_at {
            plan.look_again(time.duration_since(context.now).unsigned_abs());
        }
        if object["status"] != count.status {
            object["status"] = count.status;
            plan.writes.push(Intent::Update {
                base: base.clone(),
                object,
                part: Part::Status,
            });
        }
        Ok(plan)
    }
}

fn needs_count(stored: &Object, change: &Change) -> bool {
    let object = change.object();
    let value = |version: &Option<Arc<Object>>| version.as_ref()?.value().ok();
    if object.key == stored.key {
        let bounds = |version| {
            value(version).map(|quota| [quota["spec"].clone(), quota["status"]["hard"].clone()])
        };
        return bounds(&change.before) != bounds(&change.after);
    }
    let Ok(quota) = stored.value() else {
        return false;
    };
    let resource = &object.key.resource;
    if !quota::concerns(&quota, resource) {
        return false;
    }
    let taken = |version| {
        value(version)
            .map(|found| quota::taken(&quota, resource, &found))
            .unwrap_or_default()
    };
    match &change.before {
        // A creation that began before the quota existed was not charged.
        None => stored.revision < object.revision && !taken(&change.after).is_empty(),
        Some(before) => {
            before.meta.deleting != object.meta.deleting
                || taken(&change.before) != taken(&change.after)
        }
    }
}
