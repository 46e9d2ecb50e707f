//! Whether one dependency is met. Only pods of a workload's present template count.

use crate::controller::PlanError;
use crate::{deployment, ownership, revisions};
use k8s_openapi::api::apps::v1::{
    ControllerRevision, DaemonSet, Deployment, ReplicaSet, StatefulSet,
};
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{Pod, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use pontoon_api::Resource as _;
use pontoon_api::selector::LabelSelector;
use pontoon_api::start_order::{Condition, Dependency};
use pontoon_objects::sleep::Sleeper;
use pontoon_objects::start_order::workloads;
use pontoon_objects::summaries::{Phase, PodSummary};
use pontoon_state::{Meta, Object, Stored, View};
use pontoon_types::internal::conditions::Conditions as _;
use pontoon_types::internal::reports::START_BLOCKED;
use pontoon_types::internal::restart::{HOLD, Outcome, STOPPED_WORKLOAD};
use pontoon_types::volume::annotation;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

/// Why a dependency is not met.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Unmet {
    Missing,
    Failed,
    NotStarted,
    NotReady,
    /// A Job that may complete by itself.
    Running,
}

impl Unmet {
    pub(super) const fn needs_person(self) -> bool {
        matches!(self, Self::Missing | Self::Failed)
    }

    pub(super) const fn text(self) -> &'static str {
        match self {
            Self::Missing => "does not exist",
            Self::Failed => "has failed",
            Self::NotStarted => "has not started",
            Self::NotReady => "is not ready",
            Self::Running => "has not completed",
        }
    }
}

/// Which pods of a workload have its present template.
enum Present {
    All,
    /// `None` while its controller has made nothing of that template.
    Labelled(&'static str, Option<Arc<str>>),
}

pub(super) fn judge(
    view: &View,
    namespace: &str,
    dependency: &Dependency,
) -> Result<Option<Unmet>, PlanError> {
    let found = view.find(dependency.resource, namespace, &dependency.name);
    let Some(object) = found.filter(|it| !it.meta.deleting) else {
        return Ok(Some(Unmet::Missing));
    };
    let condition = dependency.condition;
    match dependency.resource {
        Job::RESOURCE => job(view, object, condition),
        Service::RESOURCE => service(view, object, condition),
        _ if asleep(view, object)?.is_some() => Ok(None),
        _ => by_pods(view, object, condition),
    }
}

/// Whether somebody has stopped a dependency, or its own start order blocks it.
pub(super) fn is_stopped(
    view: &View,
    namespace: &str,
    dependency: &Dependency,
) -> Result<bool, PlanError> {
    let Some(object) = view.find(dependency.resource, namespace, &dependency.name) else {
        return Ok(false);
    };
    let wants_no_pod = match dependency.resource {
        Deployment::RESOURCE => {
            object
                .content::<Deployment>()?
                .spec
                .and_then(|it| it.replicas)
                == Some(0)
        }
        Job::RESOURCE => object.content::<Job>()?.spec.and_then(|it| it.suspend) == Some(true),
        DaemonSet::RESOURCE => {
            let spec = object.content::<DaemonSet>()?.spec;
            let selector = spec.and_then(|it| it.template.spec?.node_selector);
            selector.is_some_and(|it| it.contains_key(STOPPED_WORKLOAD))
        }
        _ => false,
    };
    let pods = present_pods(view, object)?;
    let mut are_all_held = !pods.is_empty();
    for pod in pods {
        let pod = pod.content()?;
        are_all_held &= annotation(&pod.metadata, HOLD).is_some() || pod.is_true(START_BLOCKED);
    }
    Ok(wants_no_pod || are_all_held)
}

/// A Deployment sleeps only after it was ready, and a pod that waits would not wake it.
fn asleep(view: &View, object: &Arc<Object>) -> Result<Option<Arc<Sleeper>>, PlanError> {
    let Some(sleeper) = Sleeper::of(view, object).filter(|it| it.is_asleep()) else {
        return Ok(None);
    };
    let status = object.content::<Deployment>()?.status.unwrap_or_default();
    Ok((status.observed_generation == Some(object.meta.generation)).then_some(sleeper))
}

fn job(view: &View, job: &Object, condition: Condition) -> Result<Option<Unmet>, PlanError> {
    let status = job.content::<Job>()?.status.unwrap_or_default();
    let holds = |name: &str| pontoon_api::batch::holds(&status, name).is_some();
    if holds("Complete") {
        Ok(None)
    } else if holds("Failed") {
        Ok(Some(Unmet::Failed))
    } else {
        by_pods(view, job, condition)
    }
}

fn service(
    view: &View,
    service: &Object,
    condition: Condition,
) -> Result<Option<Unmet>, PlanError> {
    let (spec, key) = (
        service.content::<Service>()?.spec.unwrap_or_default(),
        &service.key,
    );
    if spec.type_.as_deref() == Some("ExternalName") {
        return Ok(None);
    }
    if spec.selector.is_some_and(|it| !it.is_empty()) {
        for deployment in view.list(Deployment::RESOURCE, Some(&*key.namespace)) {
            let fronts = asleep(view, deployment)?.map(|it| it.fronts(view));
            if fronts.iter().flatten().any(|it| it.name == key.name) {
                return Ok(None);
            }
        }
        let unmet = by_pods(view, service, condition)?;
        if unmet.is_some() || condition == Condition::Started {
            return Ok(unmet);
        }
    }
    let slices = view.of::<EndpointSlice>();
    for slice in slices.labelled(
        Some(&*key.namespace),
        "kubernetes.io/service-name",
        &key.name,
    ) {
        let slice = slice.content()?;
        let mut endpoints = slice.endpoints.iter().flatten();
        if endpoints.any(|it| it.conditions.as_ref().and_then(|it| it.ready) != Some(false)) {
            return Ok(None);
        }
    }
    Ok(Some(Unmet::NotReady))
}

fn by_pods(view: &View, object: &Object, condition: Condition) -> Result<Option<Unmet>, PlanError> {
    let (mut has_started, mut is_ready) = (false, false);
    let pods = present_pods(view, object)?;
    let mut have_all_exited = !pods.is_empty();
    for pod in pods {
        let summary = pod.summary::<PodSummary>()?;
        let is_stopped = summary.outcome == Some(Outcome::Stopped);
        let has_exited = summary.outcome.is_some() && !is_stopped;
        has_started |= has_exited
            || (summary.phase == Phase::Running && !is_stopped)
            || (summary.is_terminal() && object.key.is::<Job>());
        is_ready |= (summary.is_ready || summary.has_completed()) && !summary.is_terminal();
        have_all_exited &= has_exited;
    }
    Ok(match condition {
        Condition::Ready if have_all_exited && !is_ready => Some(Unmet::Failed),
        Condition::Ready => (!is_ready).then_some(Unmet::NotReady),
        _ if !has_started => Some(Unmet::NotStarted),
        Condition::Started => None,
        _ => Some(Unmet::Running),
    })
}

/// The pods of a workload or behind a Service that stay, and are of no earlier template.
pub(super) fn present_pods<'a>(
    view: &'a View,
    object: &Object,
) -> Result<Vec<Stored<'a, Pod>>, PlanError> {
    let (pods, namespace) = (view.of::<Pod>(), &*object.key.namespace);
    let mut all: Vec<_> = pods.owned_by(&object.meta.uid).collect();
    for set in view.of::<ReplicaSet>().owned_by(&object.meta.uid) {
        all.extend(pods.owned_by(&set.meta().uid));
    }
    if object.key.is::<Service>()
        && let Some(labels) = object.content::<Service>()?.spec.and_then(|it| it.selector)
        && !labels.is_empty()
    {
        let selector = LabelSelector::from_map(&labels);
        all.extend(ownership::selected(pods, &selector, namespace));
    }
    let (mut known, mut kept) = (BTreeMap::<_, Present>::new(), Vec::new());
    for pod in all.into_iter().filter(|it| !it.meta().deleting) {
        let present = match known.entry(pod.controller().map(|it| &it.uid)) {
            Entry::Occupied(found) => found.into_mut(),
            Entry::Vacant(place) => {
                let [near, far] = workloads(view, namespace, pod.controller());
                place.insert(
                    far.or(near)
                        .map_or(Ok(Present::All), |it| Present::of(view, it))?,
                )
            }
        };
        if present.has(pod.meta()) {
            kept.push(pod);
        }
    }
    Ok(kept)
}

impl Present {
    fn of(view: &View, workload: &Object) -> Result<Self, PlanError> {
        let (strategy, observed, value) = match &*workload.key.resource {
            Deployment::RESOURCE => {
                let hash = deployment::present_hash(view, workload)?;
                return Ok(Self::Labelled(deployment::TEMPLATE_HASH, hash));
            }
            StatefulSet::RESOURCE => {
                let set: StatefulSet = workload.content()?;
                let status = set.status.unwrap_or_default();
                let strategy = set.spec.and_then(|it| it.update_strategy?.type_);
                (
                    strategy,
                    status.observed_generation,
                    status.update_revision.map(Arc::<str>::from),
                )
            }
            DaemonSet::RESOURCE => {
                let set: DaemonSet = workload.content()?;
                let mut newest = (i64::MIN, None);
                for it in view.of::<ControllerRevision>().owned_by(&workload.meta.uid) {
                    let hash = it.meta().labels.get(revisions::LABEL).cloned();
                    newest = newest.max((it.content()?.revision, hash));
                }
                let strategy = set.spec.and_then(|it| it.update_strategy?.type_);
                (
                    strategy,
                    set.status.and_then(|it| it.observed_generation),
                    newest.1,
                )
            }
            _ => return Ok(Self::All),
        };
        // No rollout would end the wait.
        if strategy.as_deref() == Some("OnDelete") {
            return Ok(Self::All);
        }
        let is_observed = observed == Some(workload.meta.generation);
        Ok(Self::Labelled(
            revisions::LABEL,
            value.filter(|_| is_observed),
        ))
    }

    fn has(&self, pod: &Meta) -> bool {
        match self {
            Self::All => true,
            Self::Labelled(label, value) => {
                value.is_some() && pod.labels.get(*label) == value.as_ref()
            }
        }
    }
}
