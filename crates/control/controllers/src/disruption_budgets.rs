//! The status of a PodDisruptionBudget. It is for people and tools: evictions count by themselves.

use crate::controller::{Context, Controller, Intent, Plan, PlanError};
use jiff::{SignedDuration, Timestamp};
use pontoon_api::Part;
use pontoon_objects::disruption::{BUDGETS, Budget};
use pontoon_objects::json::{items, set_condition, timestamp};
use pontoon_state::{Change, Key, View};
use serde_json::{Value, json};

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
            BUDGETS => wake(object.key.clone()),
            "pods" => {
                let budgets = versions
                    .into_iter()
                    .flatten()
                    .flat_map(|pod| Budget::of(view, pod));
                budgets.for_each(|budget| wake(budget.key));
            }
            // An owner of pods may want another number of them.
            _ if object.meta.generation > 0
                && before != after
                && view.owned_by(&object.meta.uid).next().is_some() =>
            {
                view.list(BUDGETS, Some(&object.key.namespace))
                    .for_each(|budget| wake(budget.key.clone()));
            }
            _ => {}
        }
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        view.list(BUDGETS, None)
            .map(|budget| budget.key.clone())
            .collect()
    }

    fn plan(&self, view: &View, key: &Key, context: &Context<'_>) -> Result<Plan, PlanError> {
        let mut plan = Plan::default();
        let Some(base) = view.get(key) else {
            return Ok(plan);
        };
        let stored = base.value()?;
        let balance = Budget::read(base).balance(view);
        let (allows, reason, message) = match &balance {
            Ok(balance) if balance.allowed() > 0 => ("True", "SufficientPods", String::new()),
            Ok(_) => ("False", "InsufficientPods", String::new()),
            Err(why) => ("False", "SyncFailed", why.clone()),
        };
        let (balance, generation) = (balance.unwrap_or_default(), base.meta.generation);
        let conditions = &stored["status"]["conditions"];
        let mut object = stored.clone();
        object["status"] = json!({
            "observedGeneration": generation, "disruptionsAllowed": balance.allowed(),
            "currentHealthy": balance.healthy.len(), "desiredHealthy": balance.desired,
            "expectedPods": balance.expected, "conditions": conditions,
        });
        let same = items(conditions)
            .find(|found| found["type"] == "DisruptionAllowed" && found["status"] == allows);
        let since = same.map_or_else(
            || timestamp(context.now).into(),
            |found| found["lastTransitionTime"].clone(),
        );
        set_condition(
            &mut object,
            json!({
                "type": "DisruptionAllowed", "status": allows, "reason": reason, "message": message,
                "observedGeneration": generation, "lastTransitionTime": since,
            }),
        );
        for (name, time) in stored["status"]["disruptedPods"]
            .as_object()
            .into_iter()
            .flatten()
        {
            if let Some(left) = time_left(time, context.now) {
                object["status"]["disruptedPods"][name] = time.clone();
                plan.look_again(left.unsigned_abs());
            }
        }
        if object != stored {
            plan.writes.push(Intent::Update {
                base: base.clone(),
                object,
                part: Part::Status,
            });
        }
        Ok(plan)
    }
}

fn time_left(since: &Value, now: Timestamp) -> Option<SignedDuration> {
    let left = DISRUPTED - now.duration_since(since.as_str()?.parse().ok()?);
    left.is_positive().then_some(left.min(DISRUPTED))
}
