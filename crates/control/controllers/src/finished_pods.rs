//! Pods that have ended are kept to be looked at, up to a number: then the oldest go.
//!
//! Follows Kubernetes' pod garbage collector (`--terminated-pod-gc-threshold`). All pods are one key, looked at from time to time.

use crate::controller::{Context, Controller, Intent, Plan, PlanError};
use crate::pod::created;
use k8s_openapi::api::core::v1::Pod;
use pontoon_api::Resource as _;
use pontoon_objects::summaries::PodSummary;
use pontoon_state::{Change, Key, View};
use std::time::Duration;

/// How often it is looked.
const PERIOD: Duration = Duration::from_secs(60);

/// Pods deleted in one plan.
const AT_ONCE: usize = 500;

/// See the module.
#[derive(Debug, Clone, Copy)]
pub struct FinishedPods {
    /// How many are kept.
    pub kept: usize,
}

impl FinishedPods {
    /// How many Kubernetes keeps.
    pub const KEPT: usize = 12_500;
}

impl Controller for FinishedPods {
    fn name(&self) -> &'static str {
        "finished-pods"
    }

    fn wakes(&self, _change: &Change, _view: &View, _wake: &mut dyn FnMut(Key)) {}

    fn keys(&self, _view: &View) -> Vec<Key> {
        vec![Key::of::<Pod>("", "")]
    }

    fn plan(&self, view: &View, _key: &Key, _context: &Context<'_>) -> Result<Plan, PlanError> {
        let mut plan = Plan::default();
        plan.look_again(PERIOD);
        if view.count(Pod::RESOURCE, None) <= self.kept {
            return Ok(plan);
        }
        let mut ended = Vec::new();
        for pod in view
            .of::<Pod>()
            .list(None)
            .filter(|pod| !pod.meta().deleting)
        {
            if pod.summary::<PodSummary>()?.is_terminal() {
                ended.push((created(&pod.content()?), pod));
            }
        }
        ended.sort_by_key(|(created, pod)| (*created, pod.key()));
        let surplus = ended.len().saturating_sub(self.kept);
        if surplus > AT_ONCE {
            plan.look_again(Duration::ZERO);
        }
        plan.writes = ended
            .into_iter()
            .take(surplus.min(AT_ONCE))
            .map(|(_, pod)| Intent::delete(&pod.object()))
            .collect();
        Ok(plan)
    }
}
