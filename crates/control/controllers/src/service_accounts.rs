//! Every namespace has a ServiceAccount named `default`.

use crate::controller::{Context, Controller, Intent, Plan, PlanError, is_live, keys_of};
use k8s_openapi::api::core::v1::{Namespace, ServiceAccount};
use pontoon_api::Resource as _;
use pontoon_state::{Change, Key, View};
use serde_json::json;

const NAME: &str = "default";

/// See the module.
#[derive(Debug, Clone, Copy)]
pub struct ServiceAccountController;

impl Controller for ServiceAccountController {
    fn name(&self) -> &'static str {
        "serviceaccount-controller"
    }

    fn wakes(&self, change: &Change, _view: &View, wake: &mut dyn FnMut(Key)) {
        let key = &change.object().key;
        match &*key.resource {
            Namespace::RESOURCE => wake(key.clone()),
            ServiceAccount::RESOURCE if &*key.name == NAME => {
                wake(Key::of::<Namespace>("", &key.namespace))
            }
            _ => {}
        }
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        keys_of(view, Namespace::RESOURCE)
    }

    fn plan(&self, view: &View, key: &Key, _context: &Context<'_>) -> Result<Plan, PlanError> {
        let mut plan = Plan::default();
        if is_live(view, key) && view.of::<ServiceAccount>().find(&key.name, NAME).is_none() {
            plan.writes.push(Intent::Create(json!({
                "apiVersion": "v1",
                "kind": "ServiceAccount",
                "metadata": {"name": NAME, "namespace": &*key.name},
            })));
        }
        Ok(plan)
    }
}
