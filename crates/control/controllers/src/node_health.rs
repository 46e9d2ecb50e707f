//! Nodes that fall silent or are not Ready: their conditions, their taints, and the pods that leave
//! them.
//!
//! Follows Kubernetes' node lifecycle controller. After a grace without a sign of life the node's
//! conditions become Unknown. Taints follow the conditions. The pods of a silent node are not
//! Ready, and leave once they no longer tolerate its taint. When most nodes vanish at once
//! ([`Survey`]), the control plane was probably the one cut off: then nodes are tainted against
//! further pods only, until most are back.
//!
//! [`SuspicionController`] acts much sooner, but does only what can be taken back.
//! [`SilenceController`] only tells.

mod eviction;
mod silence;
mod summary;
mod survey;
pub(crate) mod suspicion;
mod taints;
mod timing;
mod witnesses;

use crate::controller::{Context, Controller, Intent, Plan, PlanError, keys_of};
use crate::limits::PLAN_BYTES;
use crate::pod;
use crate::summaries::may;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Node, NodeCondition, Pod};
use pontoon_api::Resource as _;
use pontoon_objects::internal::members::conditions_mut;
use pontoon_state::{Change, Key, Object, View};
use pontoon_types::internal::conditions::{self, Conditions as _};
use serde_json::Value;
use std::sync::Arc;
use std::time::Duration;

pub(crate) use eviction::stays_on_lost_node;
pub use silence::SilenceController;
pub(crate) use summary::NodeHealth;
pub use survey::Survey;
pub use timing::Timing;
pub use witnesses::{Reach, SuspicionController};

const RESOURCE: &str = Node::RESOURCE;
const UNREACHABLE: &str = "node.kubernetes.io/unreachable";

/// Silence after which a node is Unknown: kube-controller-manager's `--node-monitor-grace-period`
/// (40 s until 1.31, 50 s since).
pub const GRACE: Duration = Duration::from_secs(50);

/// The same for a node that has not said yet whether it is ready: `--node-startup-grace-period`.
pub const STARTUP_GRACE: Duration = Duration::from_secs(60);

/// How often it is looked whether most nodes are back.
const REVIEW: Duration = Duration::from_secs(10);

/// The conditions that only the node itself can know.
const OWN_CONDITIONS: [&str; 4] = ["Ready", "MemoryPressure", "DiskPressure", "PIDPressure"];

/// See the module.
#[derive(Debug, Clone, Copy)]
pub struct NodeHealthController;

impl Controller for NodeHealthController {
    fn name(&self) -> &'static str {
        "node-controller"
    }

    fn wakes(&self, change: &Change, view: &View, wake: &mut dyn FnMut(Key)) {
        let object = change.object();
        match &*object.key.resource {
            RESOURCE => wake(object.key.clone()),
            // A pod that comes to a tainted node has its own time to leave, and new tolerations may
            // change it.
            Pod::RESOURCE => {
                let is_as_before = |before: &Arc<Object>| {
                    before.meta.node == object.meta.node
                        && before.meta.generation == object.meta.generation
                };
                if let Some(node) = &object.meta.node
                    && !change.before.as_ref().is_some_and(is_as_before)
                {
                    let key = Key::new(RESOURCE, "", node);
                    if view
                        .get(&key)
                        .is_some_and(|node| may(view, node, NodeHealth::evicts))
                    {
                        wake(key);
                    }
                }
            }
            _ => {}
        }
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        keys_of(view, RESOURCE)
    }

    fn plan(&self, view: &View, key: &Key, context: &Context<'_>) -> Result<Plan, PlanError> {
        let mut plan = Plan::default();
        let Some(object) = view.get(key) else {
            return Ok(plan);
        };
        let node: Node = object.content()?;
        let status = node.condition("Ready").map(|ready| ready.status.as_str());
        let silence = silence(&key.name, context);
        let grace = context.liveness.timing().grace;
        let grace = if status.is_some() {
            grace
        } else {
            grace.max(STARTUP_GRACE)
        };
        if silence < grace {
            plan.look_again(grace - silence);
        } else if status != Some("Unknown") {
            mark_unknown(&mut plan, object, &node, context.now)?;
            return Ok(plan);
        }
        let is_unwell = status.is_some_and(|status| status != "True");
        let evicts = is_unwell && !context.survey.is_disrupted(view, context);
        if is_unwell && !evicts {
            plan.look_again(REVIEW);
        }
        let Some(changed) = taints::changed(&node, evicts, context.now) else {
            eviction::evict(&mut plan, view, object, &node, context.now)?;
            return Ok(plan);
        };
        if changed.gives_up {
            unready_pods(&mut plan, view, object, context.now)?;
        }
        plan.writes
            .insert(0, taints::write(object, &changed.taints)?);
        Ok(plan)
    }
}

fn wake_node(change: &Change, wake: &mut dyn FnMut(Key)) {
    let key = &change.object().key;
    if &*key.resource == RESOURCE {
        wake(key.clone());
    }
}

/// Sets or removes the condition of a type.
fn write_condition(
    node: &Arc<Object>,
    kind: &str,
    condition: Option<Value>,
) -> Result<Intent, PlanError> {
    let mut object = node.value()?;
    let all = conditions_mut(&mut object);
    conditions::remove(all, kind);
    // Scripts take the last condition for Ready.
    if let Some(condition) = condition {
        all.insert(0, condition);
    }
    Ok(Intent::update_status(node, object))
}

/// How long a node has been silent under this leadership.
fn silence(name: &str, context: &Context<'_>) -> Duration {
    let since = context
        .liveness
        .last_heard(name)
        .unwrap_or_else(|| context.liveness.leading_since());
    Duration::try_from(context.now.duration_since(since)).unwrap_or_default()
}

fn mark_unknown(
    plan: &mut Plan,
    object: &Arc<Object>,
    node: &Node,
    now: Timestamp,
) -> Result<(), PlanError> {
    let mut status = node.status.clone().unwrap_or_default();
    let conditions = status.conditions.get_or_insert_default();

    for kind in OWN_CONDITIONS {
        let found = conditions.condition(kind);
        let (reason, message) = match found {
            Some(condition) if condition.status == "Unknown" => continue,
            Some(_) => (
                "NodeStatusUnknown",
                "The node's agent stopped sending heartbeats.",
            ),
            None => (
                "NodeStatusNeverUpdated",
                "The node's agent never reported its status.",
            ),
        };
        let unknown = NodeCondition {
            last_heartbeat_time: found.and_then(|it| it.last_heartbeat_time.clone()),
            ..conditions::new(kind, "Unknown", reason, message, now)
        };
        conditions::set(conditions, unknown);
    }
    plan.set_status(object, status)?;
    plan.warn(
        object,
        "NodeNotReady",
        format!("Node {} status is now: NodeNotReady", object.key.name),
    );
    Ok(())
}

/// Has the pods of a node that fell silent leave their services. Once, when the node is given up:
/// whoever tells of them again is alive.
fn unready_pods(
    plan: &mut Plan,
    view: &View,
    node: &Object,
    now: Timestamp,
) -> Result<(), PlanError> {
    let mut bytes = 0;
    for object in view.on_node(&node.key.name) {
        if !pod::is_ready(&object.decode()?) {
            continue;
        }
        let message = "The pod's node is out of reach.";
        let condition = conditions::of_pod("Ready", "False", "NodeNotReady", message, now);
        plan.set_condition(object, condition);
        plan.warn(object, "NodeNotReady", "Node is not ready".into());
        bytes += object.json.len();
        if bytes > PLAN_BYTES {
            break;
        }
    }
    Ok(())
}
