//! Every cluster has Kubernetes' FlowSchemas and priority levels, and a schema says whether its
//! level exists.

use crate::controller::{Context, Controller, Intent, Plan, PlanError};
use k8s_openapi::api::flowcontrol::v1::{FlowSchema, PriorityLevelConfiguration};
use pontoon_api::Resource as _;
use pontoon_api::flow_control::{self, AUTOUPDATE};
use pontoon_objects::internal::members::conditions_mut;
use pontoon_state::records::MEMBERS;
use pontoon_state::{Change, Key, View, level};
use pontoon_types::internal::conditions::{self, Conditions as _};
use serde_json::Value;

/// Objects written in one plan.
const WRITES: usize = 200;

/// See the module. It has one key.
#[derive(Debug, Clone, Copy)]
pub(crate) struct FlowControl;

impl Controller for FlowControl {
    fn name(&self) -> &'static str {
        "priority-and-fairness"
    }

    fn wakes(&self, change: &Change, view: &View, wake: &mut dyn FnMut(Key)) {
        // The records of members hold the level of the cluster.
        if [
            FlowSchema::RESOURCE,
            PriorityLevelConfiguration::RESOURCE,
            MEMBERS,
        ]
        .contains(&&*change.object().key.resource)
        {
            self.keys(view).into_iter().for_each(wake);
        }
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        // The level is not known before the first server has written its record.
        if view.count(MEMBERS, None) == 0 || level::of(view) < level::TENANTS {
            return Vec::new();
        }
        vec![Key::of::<FlowSchema>("", flow_control::EXEMPT)]
    }

    fn plan(&self, view: &View, _key: &Key, context: &Context<'_>) -> Result<Plan, PlanError> {
        let mut writes = built_in(view)?;
        if writes.is_empty() {
            writes = conditions(view, context)?;
        }
        writes.truncate(WRITES);
        Ok(Plan::of(writes))
    }
}

/// Creates what is missing, and puts back a spec unless its annotation forbids that.
fn built_in(view: &View) -> Result<Vec<Intent>, PlanError> {
    let mut writes = Vec::new();
    for (resource, all) in [
        (PriorityLevelConfiguration::RESOURCE, flow_control::levels()),
        (FlowSchema::RESOURCE, flow_control::schemas()),
    ] {
        for (name, wanted) in all {
            let Some(base) = view.get(&Key::new(resource, "", name)) else {
                writes.push(Intent::Create(wanted.clone()));
                continue;
            };
            let mut object = base.value()?;
            if object["metadata"]["annotations"][AUTOUPDATE] == "true"
                && object["spec"] != wanted["spec"]
            {
                object["spec"] = wanted["spec"].clone();
                writes.push(Intent::update(base, object));
            }
        }
    }
    Ok(writes)
}

fn conditions(view: &View, context: &Context<'_>) -> Result<Vec<Intent>, PlanError> {
    let mut writes = Vec::new();
    let levels = view.of::<PriorityLevelConfiguration>();
    for stored in view.of::<FlowSchema>().list(None) {
        let schema = stored.content()?;
        let spec = schema.spec.unwrap_or_default();
        let level = spec.priority_level_configuration.name;
        let (status, reason, outcome) = match levels.find("", &level) {
            Some(_) => ("False", "Found", "exists"),
            None => (
                "True",
                "NotFound",
                "does not exist, so this schema matches no request",
            ),
        };
        let message = format!("The PriorityLevelConfiguration {level:?} {outcome}");
        let base = stored.object();
        let mut object = base.value()?;
        let known = object.condition("Dangling");
        if known.is_some_and(|it| it["status"] == status && it["message"] == message) {
            continue;
        }
        let wanted: Value = conditions::new("Dangling", status, reason, &message, context.now);
        let all = conditions_mut(&mut object);
        conditions::remove(all, "Dangling");
        all.push(wanted);
        writes.push(Intent::update_status(&base, object));
    }
    Ok(writes)
}
