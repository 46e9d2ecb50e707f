//! A ClusterRole with an `aggregationRule` has the rules of the roles that it selects.

use crate::controller::{Context, Controller, Intent, Plan, PlanError};
use k8s_openapi::api::rbac::v1::ClusterRole;
use pontoon_objects::access::Roles;
use pontoon_state::{Change, Key, View};

/// Writes the rules of aggregated ClusterRoles.
#[derive(Debug, Clone, Copy)]
pub struct RoleAggregation;

impl Controller for RoleAggregation {
    fn name(&self) -> &'static str {
        "clusterrole-aggregation-controller"
    }

    fn wakes(&self, change: &Change, view: &View, wake: &mut dyn FnMut(Key)) {
        if change.object().key.is::<ClusterRole>() {
            self.keys(view).into_iter().for_each(wake);
        }
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        Roles::of(view).aggregated().cloned().collect()
    }

    fn plan(&self, view: &View, key: &Key, _: &Context<'_>) -> Result<Plan, PlanError> {
        let roles = Roles::of(view);
        let Some((base, role)) = view.get(key).zip(roles.get(key)) else {
            return Ok(Plan::default());
        };
        let wanted = roles.gathered(view, key);
        if role.aggregation_rule.is_none() || role.rules.iter().eq(wanted.iter().copied()) {
            return Ok(Plan::default());
        }
        let mut object = base.value()?;
        object["rules"] = serde_json::to_value(wanted)?;
        Ok(Plan::of([Intent::update(base, object)]))
    }
}
