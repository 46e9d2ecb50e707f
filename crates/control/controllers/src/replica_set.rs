//! ReplicaSets and ReplicationControllers: as many active pods as asked for.
//!
//! Follows Kubernetes' ReplicaSet controller: adoption and release by selector, creation that
//! doubles as plans succeed, and deletion of the pods that are missed least
//! first. A template whose pods would not be admitted makes none: the condition ReplicaFailure says
//! why.

mod exited;
mod numbered;
mod rejections;
mod spares;
mod stopping;

use crate::controller::{Context, Controller, Intent, Plan, PlanError, Requeue};
use crate::limits::{ADMISSION_RETRY, BURST_REPLICAS, HEAD_START};
use crate::node_health::suspicion;
use crate::ownership::{OwnerKind, claim_among, selector};
use crate::pod::{self, Availability, Summarized};
use crate::workload::{self, PODS};
use exited::ExitedReplicas;
use jiff::Timestamp;
use k8s_openapi::api::admissionregistration::v1::{
    MutatingWebhookConfiguration, ValidatingWebhookConfiguration,
};
use k8s_openapi::api::apps::v1::{ReplicaSet, ReplicaSetCondition, ReplicaSetStatus};
use k8s_openapi::api::core::v1::{Pod, ServiceAccount};
use k8s_openapi::api::node::v1::RuntimeClass;
use pontoon_api::Part;
use pontoon_api::Resource as _;
use pontoon_api::internal::admission;
use pontoon_api::volume::annotation;
use pontoon_objects::internal::has_label;
use pontoon_objects::limits::GENERATE_PREFIX_BYTES;
use pontoon_objects::quota::QUOTAS;
use pontoon_objects::summaries::PodSummary;
use pontoon_state::{Change, Key, Object, View};
use pontoon_types::internal::conditions::{self, Conditions as _};
use serde::Deserialize;
use serde_json::{Value, json};
use spares::Spares;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

pub(crate) const RESOURCE: &str = ReplicaSet::RESOURCE;
pub(crate) const KIND: OwnerKind = OwnerKind {
    api_version: "apps/v1",
    kind: "ReplicaSet",
    resource: RESOURCE,
};
const LEGACY: OwnerKind = OwnerKind {
    api_version: "v1",
    kind: "ReplicationController",
    resource: k8s_openapi::api::core::v1::ReplicationController::RESOURCE,
};
const WEBHOOKS: [&str; 2] = [
    MutatingWebhookConfiguration::RESOURCE,
    ValidatingWebhookConfiguration::RESOURCE,
];
const DELETION_COST: &str = "controller.kubernetes.io/pod-deletion-cost";
pub(crate) const REPLICA_FAILURE: &str = "ReplicaFailure";
const FAILED_CREATE: &str = "FailedCreate";

/// See the module.
#[derive(Debug, Clone, Copy)]
pub struct ReplicaSetController;

/// The same for ReplicationControllers.
#[derive(Debug, Clone, Copy)]
pub struct ReplicationController;

impl Controller for ReplicaSetController {
    fn name(&self) -> &'static str {
        "replicaset-controller"
    }

    fn wakes(&self, change: &Change, view: &View, wake: &mut dyn FnMut(Key)) {
        KIND.wakes(&[PODS], change, view, wake);
        spares::wakes(KIND, change, view, wake);
        stopping::wakes(change, view, wake);
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        KIND.keys(view)
    }

    fn plan(&self, view: &View, key: &Key, context: &Context<'_>) -> Result<Plan, PlanError> {
        plan(view, key, context, None)
    }

    fn is_final(&self, plan: &Plan) -> bool {
        matches!(
            plan.writes[..],
            [Intent::Update {
                part: Part::Status,
                ..
            }]
        )
    }

    fn awaits_pods(&self, view: &View, key: &Key) -> bool {
        view.get(key).is_some_and(|set| {
            let pods = || view.of::<Pod>().owned_by(&set.meta.uid);
            let is_whole = |it: Counts| it.spec.replicas == pods().count();
            pods().any(pod::is_pending) && set.select().is_ok_and(is_whole)
        })
    }

    fn head_start(&self, view: &View, key: &Key) -> u32 {
        head_start(view, key)
    }

    fn refused(&self, view: &View, key: &Key, context: &Context<'_>, message: &str) -> Plan {
        plan(view, key, context, Some(message)).unwrap_or_default()
    }
}

impl Controller for ReplicationController {
    fn name(&self) -> &'static str {
        "replication-controller"
    }

    fn wakes(&self, change: &Change, view: &View, wake: &mut dyn FnMut(Key)) {
        LEGACY.wakes(&[PODS], change, view, wake);
        spares::wakes(LEGACY, change, view, wake);
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        LEGACY.keys(view)
    }

    fn plan(&self, view: &View, key: &Key, context: &Context<'_>) -> Result<Plan, PlanError> {
        plan(view, key, context, None)
    }

    fn head_start(&self, view: &View, key: &Key) -> u32 {
        head_start(view, key)
    }

    fn refused(&self, view: &View, key: &Key, context: &Context<'_>, message: &str) -> Plan {
        plan(view, key, context, Some(message)).unwrap_or_default()
    }
}

/// What a ReplicaSet asks for and has.
#[derive(Deserialize)]
struct Counts {
    spec: Replicas,
    status: Option<Replicas>,
}

#[derive(Deserialize)]
struct Replicas {
    #[serde(default)]
    replicas: usize,
}

/// `spec.replicas`, also of a Deployment. One that cannot be read fails in its plan.
pub(crate) fn wanted(object: &Object) -> usize {
    object.select().map_or(0, |it: Counts| it.spec.replicas)
}

/// Whether a ReplicaSet asks for pods, and its status tells of none.
pub(crate) fn is_starting(set: &Object) -> bool {
    let is_new = |it: Counts| it.spec.replicas > 0 && it.status.is_none_or(|it| it.replicas == 0);
    set.select().is_ok_and(is_new)
}

/// The plan for a set. After admission has `refused` one, it only writes the status.
fn plan(
    view: &View,
    key: &Key,
    context: &Context<'_>,
    refused: Option<&str>,
) -> Result<Plan, PlanError> {
    let Some(object) = view.get(key) else {
        return Ok(Plan::default());
    };
    let (kind, set) = read(object)?;
    let Some(spec) = &set.spec else {
        return Ok(Plan::default());
    };
    let owner = kind.owner(object);
    // What has ended is no replica of anybody.
    let is_running = |pod: &Object| pod::outline(pod).is_ok_and(|pod| !pod::is_terminal(&pod));
    let selector = selector(&spec.selector)?;
    let claimed = claim_among(view.of::<Pod>(), &owner, &selector, is_running)?;
    let mut plan = Plan::default();
    if !claimed.writes.is_empty() && refused.is_none() {
        // What is adopted or released counts from the next plan on; that change wakes this key.
        plan.writes = claimed.writes;
        return Ok(plan.only_while(object));
    }
    let pods = claimed.owned.iter().map(|pod| Summarized::of(view, *pod));
    let mut pods = pods.collect::<Result<Vec<_>, _>>()?;
    let wanted = usize::try_from(spec.replicas.unwrap_or(1)).unwrap_or(0);
    let active = pods.iter().filter(|pod| pod.is_active());
    let template = spec.template.as_ref().and_then(|it| it.spec.as_ref());
    let spares = Spares::of(view, object, template, &pods, wanted, context)?;
    let mut exited = ExitedReplicas::of(object, &set, &pods, wanted)?;
    let count = active.clone().count();
    let aim = count.clamp(wanted + spares.least, wanted + spares.most);
    let (mut failure, mut backoff) = (None, None);
    match (aim.checked_sub(count), refused) {
        _ if object.meta.deleting => {}
        (Some(1..), Some(why)) => failure = Some(why.to_owned()),
        (_, Some(why)) => plan.warn(object, "FailedUpdate", why.to_owned()),
        (Some(0), None) => {}
        (Some(missing), None) => {
            let pod = workload::pod_of(&owner, &spec.template.clone().unwrap_or_default());
            failure = refusal(view, &pod);
            backoff = rejections::backoff(view, object, context.now)?;
            if failure.is_none() && backoff.is_none() {
                let free = missing.saturating_sub(stopping::count(view, object, &pods));
                let count = free.min(workload::allowance(view, object, context));
                failure =
                    numbered::create(&mut plan, view, object, &pod, &pods, count, &mut exited)?;
            }
        }
        (None, None) => {
            let active: Vec<_> = active.cloned().collect();
            delete_surplus(&mut plan, view, object, &active, aim, context.now)?;
        }
    }
    if refused.is_none() && exited.record(&mut plan, object)? {
        return Ok(plan);
    }
    if !plan.writes.is_empty() {
        // Whoever asked for another size meanwhile goes by the pods that there were.
        return Ok(plan.only_while(object));
    }
    // The status follows once the pods are as many as they should be, or nothing else is to be
    // done.
    spares.leave_out_replaced(&mut pods, wanted);
    update_status(&mut plan, object, &set, &pods, failure, context.now)?;
    if let Some(wait) = spares.changes_in.into_iter().chain(backoff).min() {
        plan.look_again(wait);
    }
    Ok(plan)
}

/// A plan is admitted whole or not at all. Only a quota or a webhook may take some equal pods and
/// refuse others, so without them the first plan need not be small.
fn head_start(view: &View, set: &Key) -> u32 {
    let has_webhooks = WEBHOOKS.iter().any(|it| view.count(it, None) > 0);
    let is_limited = has_webhooks || view.count(QUOTAS, Some(&set.namespace)) > 0;
    if is_limited { 0 } else { HEAD_START }
}

/// A ReplicaSet, or a ReplicationController in the shape of one.
fn read(object: &Object) -> Result<(OwnerKind, ReplicaSet), PlanError> {
    if &*object.key.resource == RESOURCE {
        return Ok((KIND, object.content()?));
    }
    let mut value = object.value()?;
    value["spec"]["selector"] = json!({"matchLabels": value["spec"]["selector"]});
    let set = json!({"spec": value["spec"], "status": value["status"]});
    Ok((LEGACY, pontoon_api::decode::typed(&set)?))
}

/// Why the pod must wait for its service account or runtime class, if so. These often come a moment
/// after the set, so their absence is no failure of the plan. Admission judges everything else.
fn refusal(view: &View, pod: &Pod) -> Option<String> {
    let namespace = pod.metadata.namespace.as_deref().unwrap_or_default();
    let (own, mut tried) = (pod.spec.as_ref()?, Pod::default());
    let spec = tried.spec.get_or_insert_default();
    spec.service_account_name = own.service_account_name.clone();
    spec.runtime_class_name = own.runtime_class_name.clone();
    let class = admission::named(&spec.runtime_class_name)
        .and_then(|name| view.of::<RuntimeClass>().find("", name)?.shared().ok());
    let account = (view.of::<ServiceAccount>()).find(namespace, admission::account_name(spec));
    let account = account.and_then(|it| it.shared().ok());
    let of_class = admission::create(spec, class.as_deref(), None);
    let refused = admission::service_account(&mut tried, namespace, None, account.as_deref())
        .and(of_class)
        .err()?;
    let name = pod.metadata.generate_name.as_deref().unwrap_or_default();
    Some(format!("pods \"{name}\" is forbidden: {refused}"))
}

/// Deletes those of a set's `active` pods that are missed least, until `wanted` are left.
pub(crate) fn delete_surplus(
    plan: &mut Plan,
    view: &View,
    set: &Arc<Object>,
    active: &[Summarized<'_>],
    wanted: usize,
    now: Timestamp,
) -> Result<(), PlanError> {
    let surplus = active.len().saturating_sub(wanted).min(BURST_REPLICAS);
    if surplus == 0 {
        return Ok(());
    }
    let on_node = neighbours(view, set)?;
    let mut ranked = Vec::with_capacity(active.len());
    for Summarized { stored, .. } in active {
        let object = stored.object();
        let mut pod = pod::outline(&object)?;
        suspicion::discount(view, &object, &mut pod);
        ranked.push((rank(&pod, &on_node, now), &stored.key().name, object));
    }
    ranked.sort_by_key(|(rank, name, pod)| (Reverse(numbered::number(pod)), *rank, *name));
    for (.., object) in ranked.into_iter().take(surplus) {
        workload::delete(plan, set, &object);
    }
    Ok(())
}

/// How many active pods of the same service each node has: those of the set, and of the others that
/// its own controller has. During a rollout, old pods go first from where new ones are.
fn neighbours(view: &View, set: &Object) -> Result<BTreeMap<Arc<str>, usize>, PlanError> {
    let siblings: Vec<&Arc<Object>> = match set.controller() {
        Some(owner) => view
            .owned_by(&owner.uid)
            .filter(|object| &*object.key.resource == RESOURCE)
            .collect(),
        None => view.get(&set.key).into_iter().collect(),
    };
    let mut on_node = BTreeMap::new();
    for pod in siblings
        .into_iter()
        .flat_map(|set| view.of::<Pod>().owned_by(&set.meta.uid))
    {
        if let Some(node) = &pod.meta().node
            && !pod.meta().deleting
            && !pod.summary::<PodSummary>()?.is_terminal()
        {
            *on_node.entry(node.clone()).or_insert(0) += 1;
        }
    }
    Ok(on_node)
}

/// Which pods are missed least: those first in this order (Kubernetes' `ActivePodsWithRanks`).
type Rank = (
    bool,
    u8,
    bool,
    i64,
    Reverse<usize>,
    Reverse<i64>,
    Reverse<i32>,
    Reverse<i64>,
);

fn rank(pod: &Pod, on_node: &BTreeMap<Arc<str>, usize>, now: Timestamp) -> Rank {
    let phase = match pod::phase(pod) {
        "Pending" => 0,
        "Unknown" => 1,
        _ => 2,
    };
    let cost = annotation(&pod.metadata, DELETION_COST).and_then(|it| it.parse().ok());
    let restarts = pod
        .status
        .iter()
        .flat_map(|status| status.container_statuses.iter().flatten())
        .map(|status| status.restart_count)
        .max();
    let seconds = |time: Option<Timestamp>| time.unwrap_or(now).as_second();
    let ready_since = pod::readiness_changed(pod).map(|time| time.0);
    (
        pod::node(pod).is_some(),
        phase,
        pod::is_ready(pod),
        cost.unwrap_or(0),
        Reverse(
            on_node
                .get(pod::node(pod).unwrap_or_default())
                .copied()
                .unwrap_or(0),
        ),
        Reverse(seconds(ready_since)),
        Reverse(restarts.unwrap_or(0)),
        Reverse(seconds(pod::created(pod))),
    )
}

fn update_status(
    plan: &mut Plan,
    object: &Arc<Object>,
    set: &ReplicaSet,
    pods: &[Summarized<'_>],
    failure: Option<String>,
    now: Timestamp,
) -> Result<(), PlanError> {
    let before = set.status.clone().unwrap_or_default();
    let (mut status, next) = counts(object, set, pods, now);
    if let Some(wait) = next {
        plan.requeue = Requeue::After(wait);
    }
    status.conditions.clone_from(&before.conditions);
    tell_failure(&mut status, &object.key.name, failure.as_deref(), now);
    if failure.is_some() {
        plan.requeue = Requeue::After(ADMISSION_RETRY);
    }
    if status != before {
        if let Some(why) = failure.filter(|_| status.conditions != before.conditions) {
            plan.warn(object, FAILED_CREATE, format!("Error creating: {why}"));
        }
        let mut value: Value = object.content()?;
        value["status"] = serde_json::to_value(status)?;
        plan.writes.push(Intent::update_status(object, value));
    }
    Ok(())
}

/// What the pods come to, and when the next of them will have been ready for long enough.
fn counts(
    object: &Object,
    set: &ReplicaSet,
    pods: &[Summarized<'_>],
    now: Timestamp,
) -> (ReplicaSetStatus, Option<Duration>) {
    let spec = set.spec.as_ref();
    let labels = spec
        .and_then(|spec| spec.template.as_ref()?.metadata.as_ref()?.labels.as_ref())
        .into_iter()
        .flatten();
    let min_ready = spec.and_then(|spec| spec.min_ready_seconds).unwrap_or(0);
    let (mut replicas, mut labelled, mut ready, mut available, mut terminating) = (0, 0, 0, 0, 0);
    let mut next: Option<Duration> = None;
    for pod in pods.iter().filter(|pod| !pod.summary.is_terminal()) {
        let meta = pod.stored.meta();
        if meta.deleting {
            terminating += 1;
            continue;
        }
        let availability = pod.availability(min_ready, now);
        replicas += 1;
        labelled += i32::from(
            labels
                .clone()
                .all(|(label, value)| has_label(meta, label, value)),
        );
        ready += i32::from(availability != Availability::NotReady);
        available += i32::from(availability == Availability::Available);
        if let Availability::In(wait) = availability {
            next = Some(next.map_or(wait, |next| next.min(wait)));
        }
    }
    let some = |count: i32| (count > 0).then_some(count);
    let status = ReplicaSetStatus {
        observed_generation: Some(object.meta.generation).filter(|generation| *generation > 0),
        replicas,
        fully_labeled_replicas: some(labelled),
        ready_replicas: some(ready),
        available_replicas: some(available),
        terminating_replicas: (&*object.key.resource == RESOURCE).then_some(terminating),
        conditions: None,
    };
    (status, next)
}

/// Keeps the condition ReplicaFailure as long as no pod can be made.
fn tell_failure(status: &mut ReplicaSetStatus, set: &str, failure: Option<&str>, now: Timestamp) {
    let mut conditions = status.conditions.take().unwrap_or_default();
    let told = conditions.condition(REPLICA_FAILURE);
    // A refusal may have the pod's name, which is another one at each try.
    let [told, cause] = [
        told.and_then(|condition| condition.message.as_deref()),
        failure,
    ]
    .map(|text| text.map(|text| without_pod_names(text, set)));
    if told != cause {
        conditions::remove(&mut conditions, REPLICA_FAILURE);
        let failed = |why| conditions::new(REPLICA_FAILURE, "True", FAILED_CREATE, why, now);
        conditions.extend(failure.map::<ReplicaSetCondition, _>(failed));
    }
    status.conditions = Some(conditions).filter(|conditions| !conditions.is_empty());
}

/// The words of a text, apart from those that can be generated names of a set's pods.
fn without_pod_names<'a>(text: &'a str, set: &str) -> Vec<&'a str> {
    let mut stem = format!("{set}-");
    stem.truncate(stem.floor_char_boundary(GENERATE_PREFIX_BYTES));
    let words = text.split(|it: char| !it.is_alphanumeric() && it != '-' && it != '.');
    words.filter(|word| !word.starts_with(&stem)).collect()
}
