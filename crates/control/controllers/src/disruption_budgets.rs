//! The status of a PodDisruptionBudget. It is for people and tools: evictions count by themselves.

use crate::controller::{Context, Controller, Plan, PlanError, keys_of};
use jiff::SignedDuration;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::policy::v1::{PodDisruptionBudget, PodDisruptionBudgetStatus};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use pontoon_api::Resource as _;
use pontoon_objects::disruption::Budget;
use pontoon_state::{Change, Key, View};
use pontoon_types::internal::conditions;

/// How long an entry that a client wrote to `disruptedPods` stays: Kubernetes' `DeletionTimeout`.
const DISRUPTED: SignedDuration = SignedDuration::from_mins(2);

/// See the module.
#[derive(Debug, Clone, Copy)]
pub struct DisruptionController;

impl Controller for DisruptionController {
    fn name(&self) -> &'static str {
        "disruption-controller"
    }

    fn wakes(&self, change: &Change, view: &View, wake: &mut dyn FnMut(Key)) {
        let object = change.object();
        let versions = [&change.before, &change.after];
        let [before, after] = versions.map(|version| {
            version
                .as_ref()
                .map(|found| (found.meta.generation, &found.meta.owners))
        });
        match &*object.key.resource {
            PodDisruptionBudget::RESOURCE => wake(object.key.clone()),
            Pod::RESOURCE => {
                let budgets = versions
                    .into_iter()
                    .flatten()
                    .flat_map(|pod| Budget::of(view, pod));
                budgets.for_each(|budget| wake(budget.key));
            }
            // An owner of pods may want another number of them.
            _ if object.meta.generation > 0
                && before != after
                && view.dependents(&object.meta.uid).next().is_some() =>
            {
                view.of::<PodDisruptionBudget>()
                    .list(Some(&object.key.namespace))
                    .for_each(|budget| wake(budget.key().clone()));
            }
            _ => {}
        }
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        keys_of(view, PodDisruptionBudget::RESOURCE)
    }

    fn plan(&self, view: &View, key: &Key, context: &Context<'_>) -> Result<Plan, PlanError> {
        let mut plan = Plan::default();
        let Some(base) = view.get(key) else {
            return Ok(plan);
        };
        let budget: PodDisruptionBudget = base.content()?;
        let before = budget.status.unwrap_or_default();
        let balance = Budget::read(base).count(view);
        let (allows, reason, message) = match &balance {
            Ok(balance) if balance.allowed() > 0 => ("True", "SufficientPods", String::new()),
            Ok(_) => ("False", "InsufficientPods", String::new()),
            Err(why) => ("False", "SyncFailed", why.clone()),
        };
        let (balance, generation) = (balance.unwrap_or_default(), base.meta.generation);
        let condition = Condition {
            observed_generation: Some(generation),
            ..conditions::new("DisruptionAllowed", allows, reason, &message, context.now)
        };
        let mut all = before.conditions.clone().unwrap_or_default();
        conditions::set(&mut all, condition);
        let mut disrupted = before.disrupted_pods.clone().unwrap_or_default();
        disrupted.retain(|_, since| {
            let left = DISRUPTED - context.now.duration_since(since.0);
            if left.is_positive() {
                plan.look_again(left.min(DISRUPTED).unsigned_abs());
            }
            left.is_positive()
        });
        let number = |count: usize| Some(i32::try_from(count).unwrap_or(i32::MAX));
        let status = PodDisruptionBudgetStatus {
            observed_generation: Some(generation),
            disruptions_allowed: number(balance.allowed()),
            current_healthy: number(balance.healthy.len()),
            desired_healthy: number(balance.desired),
            expected_pods: number(balance.expected),
            conditions: Some(all),
            disrupted_pods: (!disrupted.is_empty()).then_some(disrupted),
        };
        if status != before {
            plan.set_status(base, status)?;
        }
        Ok(plan)
    }
}
