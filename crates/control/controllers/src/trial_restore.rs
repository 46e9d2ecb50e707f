//! Tells clients that the cluster is a trial restore, and which pods it holds back. The sessions of
//! nodes do the holding, so nothing starts while this controller is behind.

use crate::controller::{Context, Controller, Intent, Plan, PlanError, is_live, keys_of};
use k8s_openapi::api::core::v1::{ConfigMap, Namespace, PersistentVolumeClaim, Pod};
use pontoon_api::Resource as _;
use pontoon_api::deletion::Options;
use pontoon_objects::internal::trial::{self, Hold, Trial};
use pontoon_state::{Change, Key, Object, View};
use pontoon_types::internal::conditions::{self, Conditions as _};
use pontoon_types::internal::reports::{HELD_BACK, TRIAL_NOTICE, TRIAL_ORIGINAL};
use serde_json::json;
use std::sync::Arc;

/// See the module.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TrialRestore;

impl Controller for TrialRestore {
    fn name(&self) -> &'static str {
        "trial-restore-controller"
    }

    fn wakes(&self, change: &Change, view: &View, wake: &mut dyn FnMut(Key)) {
        let key = &change.object().key;
        if !trial::is_trial(view) {
            return;
        }
        if key.is::<PersistentVolumeClaim>() {
            let pods = view.of::<Pod>().list(Some(&key.namespace));
            pods.for_each(|it| wake(it.key().clone()));
        } else if key.is::<Pod>() || *key == notice_key() {
            wake(key.clone());
        }
    }

    fn ignores(&self, view: &View, _resource: &str, _namespace: &str) -> bool {
        !trial::is_trial(view)
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        match trial::is_trial(view) {
            true => [vec![notice_key()], keys_of(view, Pod::RESOURCE)].concat(),
            false => Vec::new(),
        }
    }

    fn plan(&self, view: &View, key: &Key, context: &Context<'_>) -> Result<Plan, PlanError> {
        match view.of::<Pod>().find(&key.namespace, &key.name) {
            _ if key.is::<ConfigMap>() => notice(view),
            Some(pod) => mark(view, &pod.object(), context),
            None => Ok(Plan::default()),
        }
    }
}

fn notice_key() -> Key {
    Key::of::<ConfigMap>(TRIAL_NOTICE.0, TRIAL_NOTICE.1)
}

fn notice(view: &View) -> Result<Plan, PlanError> {
    let (mut plan, (namespace, name)) = (Plan::default(), TRIAL_NOTICE);
    let has_home = is_live(view, &Key::of::<Namespace>("", namespace));
    let Some(trial) = Trial::of(view).filter(|_| has_home) else {
        return Ok(plan);
    };
    let data = json!({TRIAL_ORIGINAL: trial.original});
    match view.get(&notice_key()) {
        None => plan.create(json!({
            "apiVersion": "v1", "kind": "ConfigMap",
            "metadata": {"namespace": namespace, "name": name}, "data": data,
        }))?,
        Some(base) if base.meta.deleting || base.value()?["data"] == data => {}
        Some(base) => plan.edit(base, |object| object["data"] = data)?,
    }
    Ok(plan)
}

fn mark(view: &View, pod: &Arc<Object>, context: &Context<'_>) -> Result<Plan, PlanError> {
    let (mut plan, value, hold) = (Plan::default(), pod.value()?, trial::hold(view, pod)?);
    let grace = value["metadata"]["deletionGracePeriodSeconds"].as_i64();
    if hold.is_some() && grace > Some(0) {
        // No node has it, so none would report its end.
        let options = Options {
            grace_seconds: Some(0),
            propagation: None,
        };
        let base = pod.clone();
        return Ok(Plan::of([Intent::Delete { base, options }]));
    }
    let present = value.condition(HELD_BACK);
    let (status, reason, message) = match hold {
        Some(Hold::HostNetwork) => (
            "True",
            "HostNetwork",
            "It has hostNetwork, so it could reach the original cluster or take its addresses.",
        ),
        Some(Hold::SharedStorage) => (
            "True",
            "SharedStorage",
            "It has a CSI, NFS or other network volume, which the original cluster may be using.",
        ),
        Some(Hold::HostPath) => (
            "True",
            "HostPath",
            "It can write to a host path, which may hold the original's data. A restore with --trial-host-paths allows that.",
        ),
        None if present.is_some() => ("False", "Released", ""),
        None => return Ok(plan),
    };
    if present.is_none_or(|it| it["reason"] != reason) {
        let condition = conditions::new(HELD_BACK, status, reason, message, context.now);
        plan.set_condition(pod, condition);
    }
    Ok(plan)
}
