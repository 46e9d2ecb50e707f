//! When a fault began, and what it depends on. Times are seconds since 1970.

use super::{
    ChangedObject,
    config::{self, Reference},
    guards::is_route,
    limits::{
        LEAD_SECONDS, ROUTE_LEAD_SECONDS, SIGNAL_SLACK_SECONDS, STANDING_SECONDS,
        STATUS_SLACK_SECONDS,
    },
    objects::Objects,
    onset::{created, first_crash, lacks},
    relevance::Area,
    standing::Setting,
};
use crate::{
    Subject,
    finding::Finding,
    object::{Items as _, Kind as _, Labels, Pod, Service, Text as _},
    pod::Status as _,
    wording::{Evidence, State},
};
use jiff::Timestamp;
use pontoon_api::{rollout::ROLLED_BACK, selector::LabelSelector};
use std::{cmp::Reverse, collections::BTreeSet};

#[derive(Debug)]
pub(super) struct Fault {
    pub(super) onset: i64,
    /// If not, `onset` is the creation of `root`.
    pub(super) is_dated: bool,
    /// The fields that its state is about.
    pub(super) settings: Vec<Setting>,
    /// How much later than `onset` it may have begun.
    pub(super) slack: i64,
    /// Until when its route had steady successes, if it has none now.
    pub(super) worked_until: Option<i64>,
    /// Since when the routes among its effects fail.
    pub(super) routes_onset: Option<i64>,
    /// Requests end in a 5xx or are slow.
    pub(super) has_errors: bool,
    pub(super) area: Area,
    /// The object or its workload. What changed before its creation did not break it.
    pub(super) root: Subject,
    pub(super) root_created: i64,
    /// The object, its cause and its workload.
    pub(super) own: Vec<Subject>,
    pub(super) involved: Vec<Subject>,
    /// One pod for each workload among these.
    pub(super) pods: Vec<PodFacts>,
    /// The namespace and selector of each Service among these that has no pods.
    pub(super) empty_services: Vec<(String, LabelSelector)>,
    /// If requests fail for no known cause, the selectors of the namespace's Services.
    pub(super) neighbours: Vec<LabelSelector>,
}

#[derive(Debug)]
pub(super) struct PodFacts {
    pub(super) workload: Subject,
    pub(super) labels: Labels,
    pub(super) created: i64,
    /// When its containers last started, if all of them run.
    pub(super) running_since: Option<i64>,
    pub(super) is_ready: bool,
    pub(super) is_rolled_back: bool,
    /// The creation of its workload's newest pod that works, if this one does not.
    pub(super) last_good: Option<i64>,
    /// That pod is ready, but fails its requests.
    pub(super) last_good_errs: bool,
    pub(super) config: Vec<Reference>,
    pub(super) claims: Vec<String>,
    pub(super) account: String,
    pub(super) node: String,
}

impl Fault {
    /// `None` if it is no fault, or neither its beginning nor a field at fault is known.
    pub(super) fn of(
        objects: &Objects<'_>,
        finding: &Finding,
        effects: &[Finding],
    ) -> Option<Self> {
        let object = objects
            .get(&finding.subject)
            .filter(|_| finding.is_fault())?;
        let (root, states) = (objects.root(object.head()), states(finding));
        let own = finding
            .cause
            .iter()
            .chain([&finding.subject])
            .chain(&finding.workload);
        let own = Vec::from_iter(own.cloned());
        let is_crashing = states
            .iter()
            .any(|it| matches!(it, State::CrashLoop { .. } | State::BetweenCrashes { .. }));
        let mut onsets = Vec::from_iter(finding.since.map(Timestamp::as_second));
        let (mut pods, mut empty_services) = (Vec::<PodFacts>::new(), Vec::new());
        let mut slack = SIGNAL_SLACK_SECONDS;
        for subject in own.iter().chain(&finding.involved) {
            let Some(object) = objects.get(subject) else {
                continue;
            };
            let selected = objects.pods(object.head()).into_iter();
            let worst = selected.min_by_key(|it| (it.is_ready(), Reverse(it.created)));
            let Some(pod) = Pod::of(object).or(worst) else {
                let service = Service::of(object).filter(|it| !it.selector.is_empty());
                empty_services
                    .extend(service.map(|it| (it.namespace.clone(), it.selector.clone())));
                continue;
            };
            let is_down =
                pods.is_empty() && own.contains(subject) && (is_crashing || !pod.is_ready());
            if is_down {
                slack = STATUS_SLACK_SECONDS;
                onsets.extend(first_crash(pod).filter(|_| is_crashing));
                onsets.extend(lacks(pod, "Ready").or_else(|| lacks(pod, "PodScheduled")));
                // New pods of a workload that was down already continue its fault.
                onsets.extend(lacks(objects.root(pod), "Available"));
            }
            let workload = objects.root(pod).subject();
            if pods.iter().all(|it| it.workload != workload) {
                pods.push(PodFacts::of(objects, pod, is_down));
            }
        }
        let of_effects = effects.iter().filter_map(|it| it.since).min();
        let onset = onsets
            .into_iter()
            .min()
            .or(of_effects.map(Timestamp::as_second));
        let mut settings = settings(objects, finding, !empty_services.is_empty());
        let mut involved = objects.lacking_ports(object);
        settings.extend(involved.iter().map(|it| (it.clone(), "ports")));
        let has_errors = states.iter().any(|it| {
            matches!(
                it,
                State::RouteDown | State::RouteErrors { .. } | State::RouteSlow { .. }
            )
        });
        let is_open = involved.is_empty() && finding.cause.is_none() && has_errors;
        let neighbours = match is_open {
            true => objects.selectors(&root.namespace),
            false => Vec::new(),
        };
        involved.extend_from_slice(&finding.involved);
        let routes = effects.iter().filter(|it| is_route(&it.subject.kind));
        Some(Self {
            onset: onset.or_else(|| settings.first().map(|_| created(root)))?,
            is_dated: onset.is_some(),
            settings,
            slack,
            worked_until: worked_until(objects, finding),
            routes_onset: routes
                .filter_map(|it| it.since)
                .min()
                .map(Timestamp::as_second),
            has_errors,
            area: states
                .into_iter()
                .find_map(Area::of)
                .unwrap_or(Area::Program),
            root: root.subject(),
            root_created: created(root),
            own,
            involved,
            neighbours,
            pods,
            empty_services,
        })
    }

    /// The earliest time at which a change can matter.
    pub(super) fn horizon(&self) -> Timestamp {
        let looks_back = |it: &PodFacts| {
            self.began_with(it) && (it.last_good.is_some() || !it.config.is_empty())
        };
        let second = if !self.settings.is_empty() {
            self.root_created.min(self.onset - STANDING_SECONDS)
        } else if self.pods.iter().any(looks_back) {
            self.root_created
        } else {
            self.onset - LEAD_SECONDS
        };
        Timestamp::from_second(second - self.slack).unwrap_or_default()
    }

    pub(super) fn namespaces(&self) -> BTreeSet<&str> {
        let subjects = self.own.iter().chain(&self.involved);
        subjects
            .map(|it| it.namespace.as_str())
            .chain([""])
            .collect()
    }

    /// Whether a time is shortly before the onset.
    pub(super) fn follows(&self, time: i64) -> bool {
        (-self.slack..=LEAD_SECONDS).contains(&(self.onset - time))
    }

    /// Whether its route still worked well after a write of it, which takes effect at once.
    pub(super) fn worked_with(&self, object: &ChangedObject) -> bool {
        let applied = object.time.as_second() + ROUTE_LEAD_SECONDS;
        is_route(&object.subject.kind) && self.worked_until.is_some_and(|it| it > applied)
    }

    pub(super) fn began_with(&self, pod: &PodFacts) -> bool {
        self.follows(pod.created) || pod.running_since.is_some_and(|it| self.follows(it))
    }
}

impl PodFacts {
    fn of<'a>(objects: &Objects<'a>, pod: &'a Pod, is_down: bool) -> Self {
        let workload = objects.root(pod);
        // A pod without probes is ready between its crashes.
        let works = |it: &&Pod| {
            it.is_ready() && it.name != pod.name && first_crash(it) != Some(created(it))
        };
        let good = objects.pods(workload).into_iter().filter(works);
        let good = good.max_by_key(|it| created(it)).filter(|_| is_down);
        let errs = |pod: &Pod| objects.signals.iter().any(|it| it.fails_requests(pod));
        let runs = pod
            .status
            .container_statuses
            .items()
            .all(|it| it.is_running());
        let started = pod.statuses().filter_map(|it| it.started_at()).max();
        let claims = pod
            .spec
            .volumes
            .items()
            .filter_map(|it| it.persistent_volume_claim.as_ref());
        Self {
            workload: workload.subject(),
            labels: pod.labels.clone(),
            created: created(pod),
            running_since: started.filter(|_| runs).map(Timestamp::as_second),
            is_ready: !is_down,
            is_rolled_back: workload.annotation(ROLLED_BACK).is_some(),
            last_good: good.map(|it| created(it)),
            last_good_errs: good.is_some_and(errs),
            config: config::references(pod),
            claims: claims.map(|it| it.claim_name.clone()).collect(),
            account: pod.spec.service_account_name.text().to_owned(),
            node: pod.node().to_owned(),
        }
    }
}

fn worked_until(objects: &Objects<'_>, finding: &Finding) -> Option<i64> {
    let mut subjects = std::iter::once(&finding.subject).chain(&finding.cause);
    let route = subjects.find(|it| is_route(&it.kind))?;
    let mut signals = objects.signals.iter();
    let pause = signals.find_map(|it| it.pause_before_outage(route))?;
    Some(finding.since?.as_second() - i64::from(pause))
}

fn settings(objects: &Objects<'_>, finding: &Finding, has_empty_service: bool) -> Vec<Setting> {
    let subject = &finding.subject;
    match finding.state {
        State::NoEndpoints if has_empty_service && finding.involved.is_empty() => {
            vec![(subject.clone(), "selector")]
        }
        State::TargetPortClosed { .. } | State::TargetPortUnknown { .. } => {
            vec![(subject.clone(), "ports")]
        }
        State::Unschedulable if finding.evidence.contains(&Evidence::NodesCordoned) => {
            for it in &finding.evidence {
                if let Evidence::ClaimNodeCordoned { node, .. } = it {
                    return vec![(Subject::new("Node", "", node), "unschedulable")];
                }
            }
            let pod = objects.get(subject).and_then(Pod::of);
            let nodes = pod.into_iter().flat_map(|it| objects.cordoned_for(it));
            nodes.map(|it| (it, "unschedulable")).collect()
        }
        _ => Vec::new(),
    }
}

/// Its own state, then those that its evidence cites.
fn states(finding: &Finding) -> Vec<&State> {
    let mut states = vec![&finding.state];
    for mut evidence in &finding.evidence {
        while let Evidence::Related { state, reason, .. } = evidence {
            states.push(state);
            let Some(inner) = reason.as_deref() else {
                break;
            };
            evidence = inner;
        }
    }
    states
}
