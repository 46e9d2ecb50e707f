//! HorizontalPodAutoscalers: each metric recommends a number of replicas, the largest wins, and
//! the behaviour says how soon and how fast the target follows.
//!
//! The rules are those of Kubernetes' `pkg/controller/podautoscaler`. The recent past is kept in a
//! note, not in memory, so a change of leader neither forgets nor restarts a window.

mod behaviour;
mod metrics;
mod ratio;
mod target;

use crate::controller::{Context, Controller, Intent, Plan, PlanError, keys_of};
use crate::summaries::may_differ;
use behaviour::History;
use jiff::Timestamp;
use k8s_openapi::api::autoscaling::v2::{
    HorizontalPodAutoscaler, HorizontalPodAutoscalerSpec, HorizontalPodAutoscalerStatus,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use metrics::{Meter, Missing};
use pontoon_api::Resource as _;
use pontoon_api::usage::Reports;
use pontoon_objects::internal::memory;
use pontoon_objects::notes::SCALING;
use pontoon_state::{Change, DecodeError, Key, Object, Summary, View};
use pontoon_types::internal::conditions;
use std::sync::Arc;
use std::time::Duration;
use target::Target;

/// How often an autoscaler looks, as in Kubernetes.
const PERIOD: Duration = Duration::from_secs(15);

/// How soon it looks for the answer of an adapter.
const ANSWER_PERIOD: Duration = Duration::from_secs(1);

const ABLE: &str = "AbleToScale";
const ACTIVE: &str = "ScalingActive";
const LIMITED: &str = "ScalingLimited";

/// See the module.
pub struct Autoscaler {
    reports: Arc<dyn Reports>,
}

/// One look at one autoscaler.
struct Look<'a> {
    base: &'a Arc<Object>,
    spec: &'a HorizontalPodAutoscalerSpec,
    status: HorizontalPodAutoscalerStatus,
    history: History,
    now: Timestamp,
    plan: Plan,
}

/// What the author of an autoscaler has written.
#[derive(PartialEq)]
struct Spec(HorizontalPodAutoscalerSpec);

impl Summary for Spec {
    fn of(object: &Object) -> Result<Self, DecodeError> {
        Ok(Self(object.content::<HorizontalPodAutoscaler>()?.spec))
    }
}

impl Autoscaler {
    /// A controller that reads its metrics here.
    #[must_use]
    pub fn new(reports: Arc<dyn Reports>) -> Self {
        Self { reports }
    }
}

impl Controller for Autoscaler {
    fn name(&self) -> &'static str {
        "horizontal-pod-autoscaler"
    }

    fn wakes(&self, change: &Change, view: &View, wake: &mut dyn FnMut(Key)) {
        let key = &change.object().key;
        if key.is::<HorizontalPodAutoscaler>() && may_differ::<Spec>(view, change) {
            wake(key.clone());
        }
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        keys_of(view, HorizontalPodAutoscaler::RESOURCE)
    }

    fn plan(&self, view: &View, key: &Key, context: &Context<'_>) -> Result<Plan, PlanError> {
        let Some(base) = view.get(key).filter(|object| !object.meta.deleting) else {
            return Ok(Plan::default());
        };
        let stored: HorizontalPodAutoscaler = base.decode()?;
        let before = serde_json::to_value(&stored)?;
        let past = memory::recall(view, SCALING, base, &before);
        let mut look = Look {
            base,
            spec: &stored.spec,
            status: stored.status.clone().unwrap_or_default(),
            history: History::read(past.as_deref(), context.now),
            now: context.now,
            plan: Plan::default(),
        };
        look.plan.look_again(PERIOD);
        match Target::find(view, &key.namespace, &stored.spec.scale_target_ref) {
            Ok(target) => look.at(view, target, &*self.reports)?,
            Err(why) => look.fail(ABLE, "FailedGetScale", why),
        }
        let mut object = before.clone();
        object["status"] = serde_json::to_value(&look.status)?;
        let past = serde_json::to_string(&look.history)?;
        let note = (&*past, "Recent recommendations and changes are remembered");
        look.plan
            .remember(view, SCALING, (base, &mut object), Some(note), context.now);
        if object != before {
            look.plan.writes.push(Intent::update_status(base, object));
        }
        Ok(look.plan)
    }
}

impl Look<'_> {
    fn at(&mut self, view: &View, target: Target, reports: &dyn Reports) -> Result<(), PlanError> {
        let (current, least, most) = (
            target.replicas,
            self.spec.min_replicas.unwrap_or(1),
            self.spec.max_replicas,
        );
        self.status.current_replicas = (current != 0).then_some(current);
        if current == 0 && least != 0 {
            self.status.desired_replicas = 0;
            self.idle(
                "ScalingDisabled",
                "the target has 0 replicas; scale it up to resume",
            );
        } else if target.is_asleep(view) {
            self.idle(
                "ScalingDisabled",
                "the target sleeps; scaling resumes when a request wakes it",
            );
        } else if target::has_rival(view, self.base, &self.spec.scale_target_ref)? {
            self.idle(
                "AmbiguousSelector",
                "another autoscaler has the same target; delete one",
            );
        } else if !(least..=most).contains(&current) {
            self.rescale(
                target,
                current.max(least).min(most),
                "minReplicas and maxReplicas",
            );
        } else if let Some(rest) = self.history.rest(PERIOD) {
            // The metrics are from before the last change, and would ask for it again.
            self.plan.look_again(rest);
        } else if let Some(pods) = target.pods(view)? {
            let (namespace, now) = (&*self.base.key.namespace, self.now);
            let tolerance = behaviour::tolerance(self.spec);
            let meter = Meter {
                view,
                reports,
                namespace,
                target: &target,
                pods,
                tolerance,
                now,
            };
            if let Some((wanted, metric)) = self.recommend(&meter) {
                self.follow(target, wanted, &metric);
            }
        } else {
            self.idle(
                "InvalidSelector",
                "the target does not say which pods are its own",
            );
        }
        Ok(())
    }

    /// The largest recommendation and its metric. While a metric is missing, the others may only
    /// add replicas.
    fn recommend(&mut self, meter: &Meter<'_>) -> Option<(i32, String)> {
        let metrics = self.spec.metrics.iter().flatten();
        let readings: Vec<_> = metrics.map(|metric| (metric, meter.read(metric))).collect();
        let (mut statuses, mut best, mut failure) = (Vec::new(), None, None);
        for (metric, reading) in readings {
            match reading {
                Ok(reading) => {
                    statuses.push(reading.status);
                    best = best.max(Some((reading.replicas, reading.name)));
                }
                Err(Missing::Asked) => {
                    self.plan.look_again(ANSWER_PERIOD);
                    return None;
                }
                Err(Missing::Failed(why)) => {
                    statuses.push(Default::default());
                    let reason = format!("FailedGet{}Metric", metric.type_);
                    self.plan.warn(self.base, &reason, why.clone());
                    failure.get_or_insert((reason, why));
                }
            }
        }
        self.status.current_metrics = Some(best.as_ref().map_or_else(Vec::new, |_| statuses));
        let current = meter.target.replicas;
        match failure {
            Some((reason, why)) if best.as_ref().is_none_or(|(wanted, _)| *wanted < current) => {
                // Time without metrics must not count as time without load.
                self.history.stabilize(self.spec, current, current);
                self.idle(&reason, &why);
                None
            }
            _ => best,
        }
    }

    fn follow(&mut self, target: Target, wanted: i32, metric: &str) {
        let current = target.replicas;
        let stable = self.history.stabilize(self.spec, current, wanted);
        let (reason, message) = match stable.cmp(&wanted) {
            std::cmp::Ordering::Greater => {
                ("ScaleDownStabilized", "recent recommendations were higher")
            }
            std::cmp::Ordering::Less => ("ScaleUpStabilized", "recent recommendations were lower"),
            std::cmp::Ordering::Equal => {
                ("ReadyForNewScale", "no recent recommendation holds it back")
            }
        };
        self.condition(ABLE, true, reason, message);
        self.condition(
            ACTIVE,
            true,
            "ValidMetricFound",
            &format!("the replicas follow {metric}"),
        );
        let (desired, limit) = self.history.limit(self.spec, current, stable);
        let (reason, message) =
            limit.unwrap_or(("DesiredWithinRange", "no limit holds the replicas back"));
        self.condition(LIMITED, limit.is_some(), reason, message);
        self.status.desired_replicas = desired;
        if desired != current {
            let side = if desired > current { "above" } else { "below" };
            self.rescale(target, desired, &format!("{metric} {side} target"));
        }
    }

    fn rescale(&mut self, target: Target, replicas: i32, why: &str) {
        let change = replicas - target.replicas;
        match target.scaled(replicas) {
            Ok(write) => self.plan.writes.push(write),
            Err(why) => return self.fail(ABLE, "FailedUpdateScale", why),
        }
        self.history.changed(change);
        self.status.desired_replicas = replicas;
        self.status.last_scale_time = Some(Time(self.now));
        self.condition(
            ABLE,
            true,
            "SucceededRescale",
            &format!("the target was scaled to {replicas}"),
        );
        self.plan.tell(
            self.base,
            "SuccessfulRescale",
            format!("New size: {replicas}; reason: {why}"),
        );
    }

    /// The target was found, and stays as it is.
    fn idle(&mut self, reason: &str, message: &str) {
        self.condition(
            ABLE,
            true,
            "SucceededGetScale",
            "the target's replicas were read",
        );
        self.condition(ACTIVE, false, reason, message);
    }

    fn fail(&mut self, condition: &str, reason: &str, message: String) {
        self.condition(condition, false, reason, &message);
        self.plan.warn(self.base, reason, message);
    }

    fn condition(&mut self, kind: &str, holds: bool, reason: &str, message: &str) {
        let condition = conditions::new(kind, conditions::truth(holds), reason, message, self.now);
        conditions::set(self.status.conditions.get_or_insert_default(), condition);
    }
}
