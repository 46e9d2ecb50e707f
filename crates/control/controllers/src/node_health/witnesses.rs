//! Suspects a node that neither servers nor other nodes reach (ADR 26).
//!
//! A suspicion begins only on evidence of witnesses, and ends only on a sign of life. So a new
//! leader, which knows nothing yet, changes nothing. Signs of life are soft state and wake no key:
//! each plan says when the answer can be another.

use super::NodeHealth;
use super::suspicion::{FLAPPING, SUSPECTED, Suspicion, left};
use super::{silence, wake_node, write_condition};
use crate::controller::{Context, Controller, Plan, PlanError, keys_of};
use crate::limits::{
    FLAP_WINDOW, RETURN_WAIT, RETURN_WAIT_FLAPPING, SUSPICION_POLL, SUSPICION_REVIEW, WITNESS_LEAD,
};
use pontoon_state::{Change, Key, Object, View};
use pontoon_types::internal::conditions;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;

/// How far a witness reaches a node that has answered it before.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Reach {
    /// The network of the node's pods answers.
    Pods,
    /// Only the machine answers. It does so while it boots, too.
    Machine,
    /// Nothing has answered for this long.
    Lost(Duration),
}

/// See the module.
#[derive(Debug, Clone, Copy)]
pub struct SuspicionController;

impl Controller for SuspicionController {
    fn name(&self) -> &'static str {
        "node-suspicion-controller"
    }

    fn wakes(&self, change: &Change, _view: &View, wake: &mut dyn FnMut(Key)) {
        wake_node(change, wake);
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        keys_of(view, super::RESOURCE)
    }

    fn plan(&self, view: &View, key: &Key, context: &Context<'_>) -> Result<Plan, PlanError> {
        let Some(node) = view.get(key) else {
            return Ok(Plan::default());
        };
        let mut case = Case {
            node,
            context,
            plan: Plan::default(),
        };
        let health = view.summary::<NodeHealth>(node)?;
        match (health.suspicion.clone(), context.liveness.timing().suspect) {
            (Some(stored), Some(after)) if stored.holds => case.review(stored, after)?,
            (Some(stored), None) if stored.holds => {
                case.acquit(stored, "The servers are set to suspect no node.")?;
            }
            (stored, Some(after)) if health.is_watched => case.judge(view, stored, after)?,
            _ => {}
        }
        Ok(case.plan)
    }
}

/// One plan for one node.
struct Case<'a> {
    node: &'a Arc<Object>,
    context: &'a Context<'a>,
    plan: Plan,
}

impl Case<'_> {
    /// Begins a suspicion if there is evidence.
    fn judge(
        &mut self,
        view: &View,
        last: Option<Suspicion>,
        after: Duration,
    ) -> Result<(), PlanError> {
        let (name, now) = (&self.node.key.name, self.context.now);
        let silent = silence(name, self.context);
        if silent < after {
            self.plan.look_again(after - silent);
            return Ok(());
        }
        let accusers = accusers(&self.testimony(after), after, silent);
        if accusers.is_empty() {
            let is_recent = silent < after + WITNESS_LEAD;
            let wait = if is_recent {
                SUSPICION_POLL
            } else {
                SUSPICION_REVIEW
            };
            self.plan.look_again(wait);
            return Ok(());
        }
        if self.context.survey.is_mass_loss(view, self.context) {
            self.plan.look_again(SUSPICION_REVIEW);
            return Ok(());
        }
        let message = format!(
            "Node {name} sends nothing to the servers and does not answer {}: its machine is \
             probably off or cut from the network. Its pods get no traffic.",
            accusers.join(", ")
        );
        self.plan.warn(self.node, "NodeSuspected", message.clone());
        self.write(&Suspicion {
            holds: true,
            since: now,
            flaps: last.is_some_and(|last| left(last.since, FLAP_WINDOW, now).is_some()),
            answers_since: None,
            message,
        })
    }

    /// Ends a suspicion when the node has answered for a while.
    fn review(&mut self, stored: Suspicion, after: Duration) -> Result<(), PlanError> {
        let (name, now) = (&self.node.key.name, self.context.now);
        let is_heard =
            self.context.liveness.last_heard(name).is_some() && silence(name, self.context) < after;
        let mut reaches = self.testimony(after).into_iter().map(|(_, reach)| reach);
        let answers = is_heard || reaches.any(|reach| reach == Reach::Pods);
        let wait = if stored.flaps {
            RETURN_WAIT_FLAPPING
        } else {
            RETURN_WAIT
        };
        match (answers, stored.answers_since) {
            (true, Some(since)) if left(since, wait, now).is_none() => {
                self.acquit(stored, &format!("Node {name} answers again."))
            }
            (true, Some(_)) | (false, None) => {
                self.plan.look_again(SUSPICION_POLL);
                Ok(())
            }
            _ => self.write(&Suspicion {
                answers_since: answers.then_some(now),
                ..stored
            }),
        }
    }

    fn acquit(&mut self, stored: Suspicion, message: &str) -> Result<(), PlanError> {
        self.plan.tell(self.node, "NodeReturned", message.into());
        self.write(&Suspicion {
            holds: false,
            since: self.context.now,
            message: message.into(),
            ..stored
        })
    }

    /// What those witnesses say that are not silent themselves.
    fn testimony(&self, after: Duration) -> Vec<(String, Reach)> {
        let mut all = self.context.liveness.testimony(&self.node.key.name);
        all.retain(|(witness, _)| silence(witness, self.context) < after);
        all
    }

    fn write(&mut self, suspicion: &Suspicion) -> Result<(), PlanError> {
        let reason = match (suspicion.flaps, suspicion.holds) {
            (true, _) => FLAPPING,
            (false, true) => "NotReached",
            (false, false) => "Returned",
        };
        let (status, message) = (conditions::truth(suspicion.holds), &suspicion.message);
        let mut condition: Value =
            conditions::new(SUSPECTED, status, reason, message, suspicion.since);
        if let Some(since) = suspicion.answers_since {
            condition["lastHeartbeatTime"] = json!(conditions::time(since));
        }
        let write = write_condition(self.node, SUSPECTED, Some(condition))?;
        self.plan.writes.push(write);
        Ok(())
    }
}

/// The witnesses that have lost a node that is `silent` for so long; none if one reaches it. A
/// witness that lost it long before it fell silent knows of a filter or a cut, not of a death.
fn accusers(testimony: &[(String, Reach)], after: Duration, silent: Duration) -> Vec<String> {
    let mut accusers = Vec::new();
    for (witness, reach) in testimony {
        match *reach {
            Reach::Lost(lost) if lost > silent + WITNESS_LEAD => {}
            Reach::Lost(lost) if lost >= after => accusers.push(witness.clone()),
            _ => return Vec::new(),
        }
    }
    accusers.sort();
    accusers
}
