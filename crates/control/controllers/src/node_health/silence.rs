//! The condition `AgentSilent`: it tells people that what the cluster shows of a node may be out of
//! date, long before the node is Unknown. No controller acts on it.
//!
//! It is true or absent, and only a few nodes have it at a time. So a mass loss costs a few writes.

use super::{NodeHealth, RESOURCE, silence, wake_node, write_condition};
use crate::controller::{Context, Controller, Plan, PlanError, keys_of};
use crate::limits::{
    AGENT_SILENCE, AGENT_SILENCE_ALONE, AGENT_SILENCE_NEW_LEADER, SILENT_AGENTS_COUNT,
    SUSPICION_POLL,
};
use pontoon_state::{Change, Key, View};
use pontoon_types::internal::conditions;
use std::sync::Arc;
use std::time::Duration;

pub(super) const AGENT_SILENT: &str = "AgentSilent";

/// See the module.
#[derive(Debug, Clone, Copy)]
pub struct SilenceController;

impl Controller for SilenceController {
    fn name(&self) -> &'static str {
        "node-silence-controller"
    }

    fn wakes(&self, change: &Change, _view: &View, wake: &mut dyn FnMut(Key)) {
        wake_node(change, wake);
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        keys_of(view, RESOURCE)
    }

    fn plan(&self, view: &View, key: &Key, context: &Context<'_>) -> Result<Plan, PlanError> {
        let mut plan = Plan::default();
        let Some(node) = view.get(key) else {
            return Ok(plan);
        };
        let health = view.summary::<NodeHealth>(node)?;
        let Some(left) = time_left(&key.name, &health, context) else {
            return Ok(plan);
        };
        if health.is_marked_silent {
            // A new leader has heard nobody yet, and changes nothing.
            let is_back = !left.is_zero() && context.liveness.last_heard(&key.name).is_some();
            if is_back || health.is_unknown() {
                plan.writes.push(write_condition(node, AGENT_SILENT, None)?);
            } else {
                plan.look_again(SUSPICION_POLL);
            }
        } else if !left.is_zero() {
            plan.look_again(left);
        } else if context
            .survey
            .silent_agents(view, context)
            .contains(&key.name)
        {
            let message = format!(
                "The agent of node {0} sends nothing to the servers: it has stopped, or does not \
                 reach them. Its pods may run on, but no change of them is seen or made. \
                 Next: run `systemctl status pontoon-agent` on {0}",
                key.name
            );
            let condition =
                conditions::new(AGENT_SILENT, "True", "NoHeartbeat", &message, context.now);
            plan.writes
                .push(write_condition(node, AGENT_SILENT, Some(condition))?);
        } else if !is_told_otherwise(&health) {
            plan.look_again(AGENT_SILENCE);
        }
        Ok(plan)
    }
}

/// The nodes that get the condition next.
pub(super) fn due(view: &View, context: &Context<'_>) -> Vec<Arc<str>> {
    let nodes = || {
        let all = view.list(RESOURCE, None);
        all.map(|node| (&node.key.name, NodeHealth::or_unreported(view, node)))
    };
    let marked = nodes().filter(|(_, node)| node.is_marked_silent).count();
    let due = nodes().filter(|(name, node)| {
        time_left(name, node, context) == Some(Duration::ZERO)
            && !node.is_marked_silent
            && !is_told_otherwise(node)
    });
    let due = due.take(SILENT_AGENTS_COUNT.saturating_sub(marked));
    due.map(|(name, _)| name.clone()).collect()
}

/// How much longer a node may be silent. `None` for one whose signs of life may be far apart.
fn time_left(name: &str, node: &NodeHealth, context: &Context<'_>) -> Option<Duration> {
    let patience = match context.liveness.last_heard(name) {
        _ if !node.probes && !node.is_marked_silent => return None,
        None => AGENT_SILENCE_NEW_LEADER,
        Some(_) if node.is_watched => AGENT_SILENCE,
        Some(_) => AGENT_SILENCE_ALONE,
    };
    Some(patience.saturating_sub(silence(name, context)))
}

fn is_told_otherwise(node: &NodeHealth) -> bool {
    node.is_unknown() || node.suspicion.as_ref().is_some_and(|it| it.holds)
}
