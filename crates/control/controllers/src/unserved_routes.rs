//! The statuses of the kinds of Gateway API that Pontoon does not serve.

use crate::controller::{Context, Controller, Intent, Plan, PlanError};
use pontoon_api::Part;
use pontoon_custom::definitions::RESOURCE as DEFINITIONS;
use pontoon_objects::json::timestamp;
use pontoon_objects::{Catalogue, routing};
use pontoon_routes::UNSERVED;
use pontoon_state::{Change, Key, View};

const GROUP: &str = ".gateway.networking.k8s.io";

/// See the module.
#[derive(Debug, Clone, Copy)]
pub(crate) struct UnservedRoutes;

impl Controller for UnservedRoutes {
    fn name(&self) -> &'static str {
        "unserved-routes-controller"
    }

    fn wakes(&self, change: &Change, view: &View, wake: &mut dyn FnMut(Key)) {
        let key = &change.object().key;
        if UNSERVED.contains(&&*key.resource) {
            wake(key.clone());
        } else if key.resource.ends_with(GROUP)
            || (&*key.resource == DEFINITIONS && key.name.ends_with(GROUP))
        {
            self.keys(view).into_iter().for_each(wake);
        }
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        let objects = UNSERVED
            .iter()
            .flat_map(|resource| view.list(resource, None));
        objects.map(|object| object.key.clone()).collect()
    }

    fn plan(&self, view: &View, key: &Key, context: &Context<'_>) -> Result<Plan, PlanError> {
        let mut plan = Plan::default();
        // Objects that were applied together with their definition exist before it is established.
        let catalogue = Catalogue::of(view);
        let definition = catalogue.definition(&key.resource);
        let is_served = definition.is_some_and(|found| found.storage().is_some());
        let Some(base) = view.get(key).filter(|_| is_served).cloned() else {
            return Ok(plan);
        };
        let (mut object, now) = (base.value()?, timestamp(context.now));
        if let Some(status) = routing::compiled(view).unserved_status(&key.resource, &object, &now)
        {
            object["status"] = status;
            plan.writes.push(Intent::Update {
                base,
                object,
                part: Part::Status,
            });
        }
        Ok(plan)
    }
}
