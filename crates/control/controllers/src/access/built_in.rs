//! Makes the built-in roles and bindings, and puts back what is taken out of them. What was added
//! stays. A key is a namespace, or the empty name for the cluster: a new cluster needs two writes.

use crate::controller::{Context, Controller, Intent, Plan, PlanError};
use k8s_openapi::api::core::v1::Namespace;
use pontoon_api::Resource as _;
use pontoon_objects::access::GROUP;
use pontoon_objects::access::built_in::{AUTOUPDATE, objects};
use pontoon_objects::internal::members::list_mut;
use pontoon_objects::json::items;
use pontoon_state::records::{Member, Record as _};
use pontoon_state::{Change, Key, View, level};
use serde_json::Value;

const PLACES: [&str; 2] = ["", "kube-system"];

/// Makes and mends the built-in roles and bindings.
#[derive(Debug, Clone, Copy)]
pub struct BuiltInRoles;

impl Controller for BuiltInRoles {
    fn name(&self) -> &'static str {
        "built-in-roles-controller"
    }

    fn wakes(&self, change: &Change, view: &View, wake: &mut dyn FnMut(Key)) {
        let key = &change.object().key;
        let concerns = match &*key.resource {
            // The record of a member holds its level.
            Member::RESOURCE => true,
            Namespace::RESOURCE => PLACES.contains(&&*key.name),
            resource => resource.ends_with(GROUP) && objects().contains_key(key),
        };
        if concerns {
            self.keys(view).into_iter().for_each(wake);
        }
    }

    fn keys(&self, _: &View) -> Vec<Key> {
        PLACES.map(|place| Key::of::<Namespace>("", place)).into()
    }

    fn plan(&self, view: &View, place: &Key, _: &Context<'_>) -> Result<Plan, PlanError> {
        let mut plan = Plan::default();
        if level::of(view) < level::ANY_KIND
            || (!place.name.is_empty() && view.get(place).is_none())
        {
            return Ok(plan);
        }
        for (key, wanted) in objects()
            .iter()
            .filter(|(key, _)| key.namespace == place.name)
        {
            let Some(base) = view.get(key) else {
                plan.writes.push(Intent::Create(wanted.clone()));
                continue;
            };
            let stored = base.value()?;
            if base.meta.deleting || stored["metadata"]["annotations"][AUTOUPDATE] == "false" {
                continue;
            }
            let mended = mended(stored.clone(), wanted);
            if stored["roleRef"] != wanted["roleRef"] {
                // The role of a binding cannot be changed, so the binding is made again.
                plan.writes.push(Intent::delete(base));
            } else if mended != stored {
                plan.writes.push(Intent::update(base, mended));
            }
        }
        Ok(plan)
    }
}

fn mended(mut object: Value, wanted: &Value) -> Value {
    for (label, value) in wanted["metadata"]["labels"]
        .as_object()
        .into_iter()
        .flatten()
    {
        object["metadata"]["labels"][label] = value.clone();
    }
    let complete = |object: &mut Value, wanted: &Value, list: &str| {
        for item in items(&wanted[list]) {
            if !items(&object[list]).any(|known| known == item) {
                list_mut(&mut object[list]).push(item.clone());
            }
        }
    };
    // Aggregation alone writes the rules of an aggregated role.
    if let Some(rule) = wanted.get("aggregationRule") {
        complete(&mut object["aggregationRule"], rule, "clusterRoleSelectors");
    } else if object.get("aggregationRule").is_none() {
        complete(&mut object, wanted, "rules");
        complete(&mut object, wanted, "subjects");
    }
    object
}
