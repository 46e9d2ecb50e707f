//! Sleep when idle (ADR 40). A sleeping Deployment is planned as if it asked for no replicas.
//!
//! Nodes make two of the steps: they leave the list of `Asking`, and they tell of a request. The
//! other steps are here.

use super::{Revisions, Rollout};
use crate::clock;
use crate::controller::{Plan, PlanError};
use crate::limits::{SLEEP_CHECK_PERIOD, SLEEP_GATEWAYS};
use k8s_openapi::api::apps::v1::{Deployment, DeploymentCondition};
use k8s_openapi::api::core::v1::Node;
use pontoon_api::sleep::internal::write_state;
use pontoon_api::sleep::{CONDITION, NODE_WAKES, NODE_WITHOUT_GATEWAY, Stage, State};
use pontoon_objects::routing;
use pontoon_objects::sleep::Sleeper;
use pontoon_routes::internal::{Entry, table};
use pontoon_routes::{GATEWAY_LABEL, Port};
use pontoon_state::{DecodeError, Object, Summary, View};
use std::sync::Arc;

/// What one plan knows of a Deployment that may sleep.
pub(super) struct Sleep {
    sleeper: Arc<Sleeper>,
    /// The nodes through which requests come, or why it must not sleep.
    gateways: Result<Vec<String>, String>,
    /// Whether its author has changed nothing since the last status.
    is_observed: bool,
}

/// What the gateway of a node can do.
enum Gateway {
    Wakes,
    Older,
    Absent,
}

impl Summary for Gateway {
    fn of(object: &Object) -> Result<Self, DecodeError> {
        let status = object.content::<Node>()?.status.unwrap_or_default();
        let has_agent = status
            .node_info
            .is_some_and(|it| it.kubelet_version.contains("-pontoon"));
        let features = status.declared_features.unwrap_or_default();
        let declares = |name: &str| features.iter().any(|it| it == name);
        Ok(if declares(NODE_WAKES) {
            Self::Wakes
        } else if has_agent && !declares(NODE_WITHOUT_GATEWAY) {
            Self::Older
        } else {
            Self::Absent
        })
    }
}

impl Sleep {
    pub(super) fn of(view: &View, object: &Arc<Object>, deployment: &Deployment) -> Option<Self> {
        let sleeper = Sleeper::of(view, object)?;
        let observed = deployment
            .status
            .as_ref()
            .and_then(|it| it.observed_generation);
        Some(Self {
            gateways: check_routes(view, &object.key.namespace, &sleeper)
                .and_then(|()| gateways(view)),
            is_observed: observed == deployment.metadata.generation,
            sleeper,
        })
    }

    /// Any change wakes a Deployment, so that a fault shows while its author is still looking.
    pub(super) fn stays_asleep(&self) -> bool {
        self.sleeper.is_asleep() && self.is_observed && self.gateways.is_ok()
    }
}

fn check_routes(view: &View, namespace: &str, sleeper: &Sleeper) -> Result<(), String> {
    let fronts = sleeper.fronts(view);
    if let Some(exposed) = fronts.iter().find(|it| it.is_exposed) {
        return Err(format!(
            "Service {} has a node port or an external address, and requests to those wake nothing.",
            exposed.name
        ));
    }
    let mut is_routed = false;
    for entry in table(&routing::compilation(view)).values() {
        if entry.targets().iter().any(|target| {
            target.namespace == namespace && fronts.iter().any(|it| *it.name == *target.service)
        }) {
            if matches!(entry, Entry::Relay(relay) if matches!(relay.port, Port::Udp(_))) {
                return Err("A UDPRoute leads to it, and datagrams wake nothing.".to_owned());
            }
            is_routed = true;
        }
    }
    if !is_routed {
        return Err("No Ingress or route leads to it, so no request could wake it.".to_owned());
    }
    Ok(())
}

/// A node that is not ready counts too: its gateway may serve on without its agent.
fn gateways(view: &View) -> Result<Vec<String>, String> {
    let mut nodes: Vec<_> = view
        .of::<Node>()
        .labelled(None, GATEWAY_LABEL, "true")
        .collect();
    if nodes.is_empty() {
        nodes.extend(view.of::<Node>().list(None));
    }
    let mut names = Vec::new();
    for node in nodes {
        let name = &node.key().name;
        match *node
            .summary::<Gateway>()
            .map_err(|error| error.to_string())?
        {
            Gateway::Wakes => names.push(name.to_string()),
            Gateway::Older => {
                return Err(format!(
                    "Node {name} runs an older agent, which could not wake it."
                ));
            }
            Gateway::Absent => {}
        }
        if names.len() > SLEEP_GATEWAYS {
            return Err(format!(
                "More than {SLEEP_GATEWAYS} nodes run a gateway. Choose some with the label {GATEWAY_LABEL}=true."
            ));
        }
    }
    if names.is_empty() {
        return Err("No node runs a gateway that could wake it.".to_owned());
    }
    Ok(names)
}

impl Rollout<'_> {
    /// Gives the revision that fell asleep its pods back. A new template then rolls out as it would
    /// have without sleep, with its canary. Recreate needs no old pods.
    pub(super) fn wake(&self, plan: &mut Plan) -> Result<(), PlanError> {
        let stored = self.condition(CONDITION).and_then(State::read);
        if stored.is_some_and(|it| matches!(it.stage, Stage::Asleep | Stage::Waking))
            && self.replicas() > 0
            && !self.is_recreate()
            && self.sets.iter().all(|set| set.desired() == 0)
            && let Some(last) = self
                .sets
                .iter()
                .max_by_key(|set| (!set.has_failed(), set.revision()))
        {
            self.resize(plan, last, self.replicas())?;
        }
        Ok(())
    }

    /// Brings the condition up to date. `is_settled` is whether the rollout and its trial are over.
    pub(super) fn set_sleeping(
        &self,
        plan: &mut Plan,
        conditions: &mut Vec<DeploymentCondition>,
        revisions: &Revisions<'_>,
        is_settled: bool,
    ) -> Result<(), PlanError> {
        let Some(sleep) = &self.sleep else {
            write_state(conditions, None);
            return Ok(());
        };
        let stage = match sleep.sleeper.stage() {
            _ if sleep.stays_asleep() => Stage::Asleep,
            Some(Stage::Asleep | Stage::Waking) if !self.has_ready_pod(revisions)? => Stage::Waking,
            _ if !is_settled => Stage::Progressing,
            _ => self.settled_stage(plan, sleep),
        };
        if matches!(
            stage,
            Stage::Asleep | Stage::Asking(_) | Stage::CannotSleep(_)
        ) {
            plan.look_again(SLEEP_CHECK_PERIOD);
        }
        let since = match &sleep.sleeper.state {
            Some(was)
                if stage == Stage::Awake && clock::begins_anew(was.since, self.context.now) =>
            {
                self.context.now.as_second()
            }
            Some(was) if was.stage == stage && sleep.is_observed => return Ok(()),
            Some(was) if matches!((&was.stage, &stage), (Stage::Asking(_), Stage::Asking(_))) => {
                was.since
            }
            _ => self.context.now.as_second(),
        };
        if stage == Stage::Asleep {
            let message = format!("No request came for {}s", sleep.sleeper.after_seconds);
            plan.tell(self.owner.object, "FellAsleep", message);
        }
        write_state(conditions, Some(&State::new(stage, since)));
        Ok(())
    }

    fn settled_stage(&self, plan: &mut Plan, sleep: &Sleep) -> Stage {
        let gateways = match &sleep.gateways {
            Ok(gateways) => gateways,
            Err(why) => return Stage::CannotSleep(why.clone()),
        };
        let (after, now) = (i64::from(sleep.sleeper.after_seconds), self.context.now);
        let since = self
            .condition(CONDITION)
            .and_then(|it| it.last_update_time.as_ref());
        let since = since.map_or(now, |time| time.0);
        match sleep.sleeper.stage().filter(|_| sleep.is_observed) {
            Some(Stage::Asking(asked)) => {
                let left: Vec<String> = asked
                    .iter()
                    .filter(|it| gateways.contains(it))
                    .cloned()
                    .collect();
                if left.is_empty() {
                    Stage::Asleep
                } else {
                    Stage::Asking(left)
                }
            }
            Some(Stage::Awake) if plan.has_waited(since, after, now) => {
                Stage::Asking(gateways.clone())
            }
            _ => Stage::Awake,
        }
    }

    /// By the pods themselves: a status may still count those that sleep has deleted.
    fn has_ready_pod(&self, revisions: &Revisions<'_>) -> Result<bool, PlanError> {
        for set in revisions.all().filter(|set| set.desired() > 0) {
            if self.counted_pods(set)?.iter().any(|pod| pod.is_ready) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
