//! Every cluster has Kubernetes' FlowSchemas and priority levels, and a schema says whether its
//! level exists.

use crate::controller::{Context, Controller, Intent, Plan, PlanError};
use pontoon_api::Part;
use pontoon_api::flow_control::{self, AUTOUPDATE, LEVELS, SCHEMAS};
use pontoon_objects::json::{items, timestamp};
use pontoon_state::records::MEMBERS;
use pontoon_state::{Change, Key, View, level};
use serde_json::{Value, json};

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
        if [SCHEMAS, LEVELS, MEMBERS].contains(&&*change.object().key.resource) {
            self.keys(view).into_iter().for_each(wake);
        }
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        // The level is not known before the first server has written its record.
        if view.count(MEMBERS, None) == 0 || level::of(view) < level::TENANTS {
            return Vec::new();
        }
        vec![Key::new(SCHEMAS, "", flow_control::EXEMPT)]
    }

    fn plan(&self, view: &View, _key: &Key, context: &Context<'_>) -> Result<Plan, PlanError> {
        let mut writes = built_in(view)?;
        if writes.is_empty() {
            writes = conditions(view, context)?;
        }
        writes.truncate(WRITES);
        Ok(Plan {
            writes,
            ..Plan::default()
        })
    }
}

/// Creates what is missing, and puts back a spec unless its annotation forbids that.
fn built_in(view: &View) -> Result<Vec<Intent>, PlanError> {
    let mut writes = Vec::new();
    for (resource, all) in [
        (LEVELS, flow_control::levels()),
        (SCHEMAS, flow_control::schemas()),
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
                writes.push(Intent::Update {
                    base: base.clone(),
                    object,
                    part: Part::Main,
                });
            }
        }
    }
    Ok(writes)
}

fn conditions(view: &View, context: &Context<'_>) -> Result<Vec<Intent>, PlanError> {
    let mut writes = Vec::new();
    for base in view.list(SCHEMAS, None) {
        let mut object = base.value()?;
        let level = object["spec"]["priorityLevelConfiguration"]["name"]
            .as_str()
            .unwrap_or("");
        let (status, reason, outcome) = match view.get(&Key::new(LEVELS, "", level)) {
            Some(_) => ("False", "Found", "exists"),
            None => (
                "True",
                "NotFound",
                "does not exist, so this schema matches no request",
            ),
        };
        let message = format!("The PriorityLevelConfiguration {level:?} {outcome}");
        let (own, mut others): (Vec<Value>, Vec<Value>) = items(&object["status"]["conditions"])
            .cloned()
            .partition(|it| it["type"] == "Dangling");
        if own
            .iter()
            .any(|it| it["status"] == status && it["message"] == message)
        {
            continue;
        }
        others.push(json!({
            "type": "Dangling", "status": status, "reason": reason, "message": message,
            "lastTransitionTime": timestamp(context.now),
        }));
        object["status"]["conditions"] = others.into();
        writes.push(Intent::Update {
            base: base.clone(),
            object,
            part: Part::Status,
        });
    }
    Ok(writes)
}
