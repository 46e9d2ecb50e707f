//! Pods that nobody will finish: their node is gone from the cluster, or somebody says that it is
//! out of service.
//!
//! Follows Kubernetes' pod garbage collector, which waits 40 seconds before it believes that a node
//! is gone. The wait begins when this leadership saw the node go, or when the pod came to a node
//! that was never there. Finalizers are honoured: only the node is not waited for.

use crate::controller::{Context, Controller, Intent, Plan, PlanError};
use crate::node_health::NodeHealth;
use crate::pod;
use crate::summaries::may;
use k8s_openapi::api::core::v1::{Node, Pod};
use pontoon_api::Resource as _;
use pontoon_api::deletion::Options;
use pontoon_state::{Change, Key, Meta, View};
use pontoon_types::internal::conditions::disruption;
use std::time::Duration;

/// How long a node must have been gone: `quarantineTime` of Kubernetes' pod garbage collector.
pub const QUARANTINE: Duration = Duration::from_secs(40);

/// Has the pod go without its node; what else holds it still does.
const AT_ONCE: Options = Options {
    grace_seconds: Some(0),
    propagation: None,
};

/// See the module.
#[derive(Debug, Clone, Copy)]
pub struct PodCleanup;

impl Controller for PodCleanup {
    fn name(&self) -> &'static str {
        "pod-garbage-collector"
    }

    fn wakes(&self, change: &Change, view: &View, wake: &mut dyn FnMut(Key)) {
        let object = change.object();
        match &*object.key.resource {
            Pod::RESOURCE
                if change
                    .after
                    .as_ref()
                    .is_some_and(|pod| is_left(view, &pod.meta)) =>
            {
                wake(object.key.clone());
            }
            Node::RESOURCE
                if change.after.is_none() || may(view, object, NodeHealth::is_out_of_service) =>
            {
                view.of::<Pod>()
                    .on_node(&object.key.name)
                    .filter(|pod| is_left(view, pod.meta()))
                    .for_each(|pod| wake(pod.key().clone()));
            }
            _ => {}
        }
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        view.of::<Pod>()
            .list(None)
            .filter(|pod| is_left(view, pod.meta()))
            .map(|pod| pod.key().clone())
            .collect()
    }

    fn plan(&self, view: &View, key: &Key, context: &Context<'_>) -> Result<Plan, PlanError> {
        let mut plan = Plan::default();
        let Some(object) = view.get(key).filter(|pod| is_left(view, &pod.meta)) else {
            return Ok(plan);
        };
        let node = object.meta.node.as_deref().unwrap_or_default();
        if let Some(found) = view.get(&Key::of::<Node>("", node)) {
            if object.meta.deleting && view.summary::<NodeHealth>(found)?.is_out_of_service() {
                plan.writes.push(Intent::Delete {
                    base: object.clone(),
                    options: AT_ONCE,
                });
            }
            return Ok(plan);
        }
        let pod: Pod = object.decode()?;
        let liveness = context.liveness;
        let gone = liveness
            .gone_since(node)
            .unwrap_or_else(|| liveness.leading_since())
            .max(pod::arrived(&pod).unwrap_or_default());
        let waited = Duration::try_from(context.now.duration_since(gone)).unwrap_or_default();
        if waited < QUARANTINE {
            plan.look_again(QUARANTINE - waited);
            return Ok(plan);
        }
        plan.writes.push(Intent::Evict {
            base: object.clone(),
            condition: disruption(
                "DeletionByPodGC",
                "PodGC: node no longer exists",
                context.now,
            ),
            options: AT_ONCE,
        });
        Ok(plan)
    }
}

/// Whether a pod may be one to look at: its node is gone or out of service.
fn is_left(view: &View, pod: &Meta) -> bool {
    let Some(node) = &pod.node else {
        return false;
    };
    match view.find(Node::RESOURCE, "", node) {
        None => true,
        Some(node) => pod.deleting && may(view, node, NodeHealth::is_out_of_service),
    }
}
