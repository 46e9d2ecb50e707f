//! An APIService for each group and version that the cluster serves itself.

use crate::controller::{Context, Controller, Intent, Plan, PlanError};
use k8s_openapi::kube_aggregator::pkg::apis::apiregistration::v1::APIService;
use pontoon_api::{Resource as _, reviews};
use pontoon_custom::definitions;
use pontoon_objects::Catalogue;
use pontoon_objects::internal::has_label;
use pontoon_state::{Change, Key, View, level, records};
use serde_json::json;
use std::collections::BTreeMap;

/// Kubernetes' label: `onstart` for built-in groups, `true` for those of definitions.
const MANAGED: &str = "kube-aggregator.kubernetes.io/automanaged";

/// Objects written in one plan.
const WRITES: usize = 200;

/// See the module. It has one key.
#[derive(Debug, Clone, Copy)]
pub struct LocalApiServices;

impl Controller for LocalApiServices {
    fn name(&self) -> &'static str {
        "autoregister-controller"
    }

    fn wakes(&self, change: &Change, view: &View, wake: &mut dyn FnMut(Key)) {
        if [
            APIService::RESOURCE,
            definitions::RESOURCE,
            records::MEMBERS,
        ]
        .contains(&&*change.object().key.resource)
        {
            self.keys(view).into_iter().for_each(wake);
        }
    }

    fn keys(&self, _view: &View) -> Vec<Key> {
        vec![Key::of::<APIService>("", "v1.")]
    }

    fn plan(&self, view: &View, _key: &Key, _context: &Context<'_>) -> Result<Plan, PlanError> {
        let mut plan = Plan::default();
        if level::of(view) < level::ANY_KIND {
            return Ok(plan);
        }
        let catalogue = Catalogue::of(view);
        let asked = reviews::all()
            .iter()
            .map(|review| (&review.descriptor, false));
        let mut missing = BTreeMap::new();
        for (kind, is_custom) in asked.chain(
            catalogue
                .kinds()
                .map(|kind| (kind.descriptor(), kind.behaviour().custom)),
        ) {
            missing
                .entry(format!("{}.{}", kind.version, kind.group))
                .or_insert((kind, is_custom));
        }
        // The chart of metrics-server could not be installed if its APIService existed.
        missing.retain(|_, (kind, _)| kind.group != pontoon_api::usage::GROUP);
        for object in view.of::<APIService>().list(None) {
            let is_ours = has_label(object.meta(), MANAGED, "true");
            if missing.remove(&*object.key().name).is_none() && is_ours && !object.meta().deleting {
                plan.writes.push(Intent::delete(&object.object()));
            }
        }
        for (name, (kind, is_custom)) in missing {
            let (how, priority) = if is_custom {
                ("true", 1000)
            } else {
                ("onstart", 17_000)
            };
            plan.writes.push(Intent::Create(json!({
                "apiVersion": "apiregistration.k8s.io/v1", "kind": "APIService",
                "metadata": {"name": name, "labels": {MANAGED: how}},
                "spec": {
                    "group": kind.group, "version": kind.version,
                    "groupPriorityMinimum": priority, "versionPriority": 100,
                },
            })));
        }
        plan.writes.truncate(WRITES);
        Ok(plan)
    }
}
