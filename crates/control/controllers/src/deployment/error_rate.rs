//! Fails a revision on trial by the errors that gateways count for its pods.
//!
//! A rollback helps only if the good revision does better. Its pods may be gone before the new ones
//! have had requests, so its ReplicaSet keeps a mark that they failed too.

use super::trial::Pods;
use super::{DeploymentController, Rollout, Set};
use crate::controller::{Context, Controller, Plan, PlanError};
use crate::limits::{
    ERROR_RATE_ERRORS, ERROR_RATE_PERIOD, ERROR_RATE_REQUESTS, REJECTED_PERCENT, REJECTED_REQUESTS,
};
use pontoon_api::internal::rollout::FAILING_DURING;
use pontoon_api::rollout::Policy;
use pontoon_objects::internal::members::annotate;
use pontoon_state::{Change, Key, View};
use pontoon_types::internal::signals::RouteTraffic;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// Gives what each gateway has sent to the Services of a namespace.
pub(super) type Traffic = dyn Fn(&View, &str) -> Vec<RouteTraffic> + Send + Sync;

/// The Deployment controller of a server that hears from gateways.
struct WithTraffic(Box<Traffic>);

/// What the recent requests say of a revision on trial.
pub(super) enum Verdict {
    /// Gateways list none for its pods.
    Unknown,
    /// They are no reason to stop it.
    Acceptable,
    /// Most failed, but too few for a rollback. Pods that hang block their clients, and so get few.
    Suspect,
    /// It has failed, for this reason.
    Failed(String),
}

/// The recent requests to some pods.
#[derive(Clone, Copy, Default)]
struct ErrorRate {
    requests: u128,
    errors: u128,
}

/// The recent requests to one Service.
#[derive(Default)]
struct ServiceRequests {
    /// Those that gateways list by pod.
    listed: u128,
    /// Those of them that went to the pods in question.
    own: u128,
    /// Those of routes without errors, which list no pods.
    unlisted: u128,
}

/// Lets the Deployment controller among these read what each gateway has sent to the Services of a
/// namespace. Without that, no error rate is too high.
pub fn judge_error_rates(
    controllers: &mut [Box<dyn Controller>],
    traffic: impl Fn(&View, &str) -> Vec<RouteTraffic> + Send + Sync + 'static,
) {
    let name = DeploymentController.name();
    if let Some(controller) = controllers.iter_mut().find(|it| it.name() == name) {
        *controller = Box::new(WithTraffic(Box::new(traffic)));
    }
}

impl Controller for WithTraffic {
    fn name(&self) -> &'static str {
        DeploymentController.name()
    }

    fn wakes(&self, change: &Change, view: &View, wake: &mut dyn FnMut(Key)) {
        DeploymentController.wakes(change, view, wake);
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        DeploymentController.keys(view)
    }

    fn first_pods(&self, view: &View, key: &Key) -> usize {
        DeploymentController.first_pods(view, key)
    }

    fn awaits_pods(&self, view: &View, key: &Key) -> bool {
        DeploymentController.awaits_pods(view, key)
    }

    fn plan(&self, view: &View, key: &Key, context: &Context<'_>) -> Result<Plan, PlanError> {
        DeploymentController::plan_with(view, key, context, &*self.0)
    }
}

impl Rollout<'_> {
    /// Judges the revision with these pods. It may write the good set's mark.
    pub(super) fn judge_errors(
        &self,
        plan: &mut Plan,
        policy: &Policy,
        traffic: &Traffic,
        good: &Set,
        revision: i64,
        pods: &Pods,
    ) -> Result<Verdict, PlanError> {
        let Some(limit) = policy.max_error_percent.filter(|_| self.replicas() > 0) else {
            return Ok(Verdict::Acceptable);
        };
        plan.look_again(ERROR_RATE_PERIOD);
        let routes = traffic(self.view, &self.owner.object.key.namespace);
        let old = ErrorRate::of(&routes, &self.active_pods(good)?);
        let new = ErrorRate::of(&routes, pods);
        let is_marked = good.number::<i64>(FAILING_DURING) == Some(revision);
        let is_shared = old.exceeds(limit) || (is_marked && !old.has_recovered(limit));
        if is_shared != is_marked {
            let mark = is_shared.then(|| revision.to_string());
            plan.edit(&good.object, |set| {
                annotate(set, FAILING_DURING, mark.as_deref())
            })?;
            if is_shared {
                let message = format!(
                    "Revision {} fails over {limit}% of its requests, so errors do not roll revision {revision} back",
                    good.revision()
                );
                plan.tell(self.owner.object, "ErrorRateIgnored", message);
            }
        }
        let rejections = rejections(&routes, pods);
        let is_proven = |it: &&[ErrorRate; 2]| it.iter().all(|it| it.is_significant());
        if let Some([ErrorRate { requests, errors }, _]) = rejections.iter().find(is_proven) {
            return Ok(Verdict::Failed(format!(
                "its pods answered {errors} of {requests} requests with a 4xx, and other pods did not"
            )));
        }
        let ErrorRate { requests, errors } = new;
        let is_worse = !is_shared && new.is_far_above(old);
        let most_fail = new.is_above(limit.max(50));
        Ok(
            if is_worse && new.exceeds(limit) && (new.is_significant() || most_fail) {
                Verdict::Failed(format!(
                    "its pods failed {errors} of {requests} requests at the gateway (allowed: {limit}%)"
                ))
            } else if (is_worse && most_fail) || !rejections.is_empty() {
                Verdict::Suspect
            } else if is_worse && requests == 0 {
                Verdict::Unknown
            } else {
                Verdict::Acceptable
            },
        )
    }
}

fn addresses(pods: &Pods) -> BTreeSet<IpAddr> {
    let all = pods
        .iter()
        .filter_map(|it| it.1.status.as_ref()?.pod_ip.as_ref());
    all.filter_map(|it| it.parse().ok()).collect()
}

/// The 4xx of these pods and of the others, for each Service at which only these reject nearly all.
/// A scanner's requests reach both. The others may have gone within the last minute.
fn rejections(routes: &[RouteTraffic], pods: &Pods) -> Vec<[ErrorRate; 2]> {
    let addresses = addresses(pods);
    let mut services = BTreeMap::<&str, [ErrorRate; 2]>::new();
    for route in routes {
        for endpoint in &route.endpoints {
            let [own, others] = services.entry(&route.service).or_default();
            let rate = if addresses.contains(&endpoint.address) {
                own
            } else {
                others
            };
            rate.requests += u128::from(endpoint.requests);
            rate.errors += u128::from(endpoint.rejections);
        }
    }
    let uneven = services.into_values().filter(|[own, others]| {
        own.requests.min(others.requests) >= REJECTED_REQUESTS
            && own.is_above(REJECTED_PERCENT)
            && own.is_far_above(*others)
    });
    uneven.collect()
}

impl Verdict {
    pub(super) fn failure(self) -> Option<String> {
        match self {
            Self::Failed(why) => Some(why),
            _ => None,
        }
    }
}

impl ErrorRate {
    fn of(routes: &[RouteTraffic], pods: &Pods) -> Self {
        let addresses = addresses(pods);
        let mut services = BTreeMap::<&str, ServiceRequests>::new();
        let mut errors = 0;
        for route in routes {
            let service = services.entry(&route.service).or_default();
            if route.endpoints.is_empty() && route.errors.recent == 0 {
                service.unlisted += u128::from(route.requests.recent);
            }
            for endpoint in &route.endpoints {
                service.listed += u128::from(endpoint.requests);
                if addresses.contains(&endpoint.address) {
                    service.own += u128::from(endpoint.requests);
                    errors += u128::from(endpoint.errors);
                }
            }
        }
        let requests = services.values().map(ServiceRequests::of_own_pods).sum();
        Self { requests, errors }
    }

    const fn is_significant(self) -> bool {
        self.requests >= ERROR_RATE_REQUESTS
    }

    fn exceeds(self, percent: u8) -> bool {
        self.errors >= ERROR_RATE_ERRORS && self.is_above(percent)
    }

    fn is_above(self, percent: u8) -> bool {
        self.errors * 100 > self.requests * u128::from(percent)
    }

    /// At most half the limit, so that neither chance nor dwindling requests look like a recovery.
    fn has_recovered(self, percent: u8) -> bool {
        self.is_significant() && self.errors * 200 <= self.requests * u128::from(percent)
    }

    /// Whether it is at least twice the other rate, or there is no other.
    const fn is_far_above(self, other: Self) -> bool {
        self.errors.saturating_mul(other.requests) >= self.requests.saturating_mul(2 * other.errors)
    }
}

impl ServiceRequests {
    /// The pods are taken to have the same share of the unlisted requests as of the listed ones.
    fn of_own_pods(&self) -> u128 {
        self.own + self.unlisted.saturating_mul(self.own) / self.listed.max(1)
    }
}
