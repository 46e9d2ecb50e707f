//! What all controllers of pods share: the one way from a template to a pod, and how fast they go.

use crate::controller::{Context, EventNote, EventType, Intent, Plan, PlanError};
use crate::limits::{BURST_REPLICAS, PLAN_BYTES, SHORTEST_POD_LIFE_SECONDS};
use crate::ownership::OwnerOf;
use crate::pod::{self, Availability};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Namespace, Pod, PodTemplateSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use pontoon_api::Resource as _;
use pontoon_state::{Key, Object, View};
use serde::Serialize;
use std::sync::Arc;

pub(crate) const PODS: &str = Pod::RESOURCE;

/// A pod of a workload.
pub(crate) struct Member {
    pub(crate) object: Arc<Object>,
    /// Only what [`pod::outline`] reads.
    pub(crate) pod: Pod,
}

impl Member {
    pub(crate) fn read(object: &Arc<Object>) -> Result<Self, PlanError> {
        Ok(Self {
            object: object.clone(),
            pod: pod::outline(object)?,
        })
    }

    pub(crate) fn label(&self, name: &str) -> &str {
        self.object.meta.labels.get(name).map_or("", |value| value)
    }

    /// Whether it has been ready for long enough, and stays.
    pub(crate) fn is_available(&self, min_ready: Option<i32>, now: Timestamp) -> bool {
        pod::is_active(&self.pod)
            && pod::availability(&self.pod, min_ready.unwrap_or(0), now) == Availability::Available
    }

    /// Has the plan look again when the pod becomes available by time alone.
    pub(crate) fn await_availability(
        &self,
        plan: &mut Plan,
        min_ready: Option<i32>,
        now: Timestamp,
    ) {
        if let Availability::In(wait) = pod::availability(&self.pod, min_ready.unwrap_or(0), now) {
            plan.look_again(wait);
        }
    }
}

/// One plan of a workload while it is made.
pub(crate) struct Step<'a> {
    pub(crate) view: &'a View,
    pub(crate) object: &'a Arc<Object>,
    pub(crate) now: Timestamp,
    pub(crate) plan: Plan,
    /// Pods or Jobs that it may still create.
    pub(crate) allowance: usize,
    bytes: usize,
}

/// What a controller decides about one workload.
pub(crate) type Decide = fn(&mut Step<'_>) -> Result<(), PlanError>;

/// The plan for the workload at `key`. It is void if the workload changes meanwhile.
///
/// A plan that creates pods also counts them in the status. So when the outcome of a proposal is
/// unknown and the key is planned again, at most one of the two plans commits. Where a new pod
/// only takes the place of a lost one, the status first tells of the loss.
pub(crate) fn plan(
    view: &View,
    key: &Key,
    context: &Context<'_>,
    decide: Decide,
) -> Result<Plan, PlanError> {
    let Some(object) = view.get(key) else {
        return Ok(Plan::default());
    };
    let plan =
        Step::new(view, object, context.now, allowance(view, object, context)).run(decide)?;
    let generates = |write: &Intent| matches!(write, Intent::Create(made) if made["metadata"]["name"].is_null());
    let counts = |write: &Intent| matches!(write, Intent::Update { base, .. } if base.key == *key);
    if plan.writes.iter().any(generates) && !plan.writes.iter().any(counts) {
        let first = Step::new(view, object, context.now, 0).run(decide)?;
        if !first.writes.is_empty() {
            return Ok(first);
        }
    }
    Ok(plan)
}

/// The plan after admission has refused one: a warning, and all that needs no new pod. So a full
/// quota does not keep a Job from counting its pods.
pub(crate) fn refused(
    view: &View,
    key: &Key,
    context: &Context<'_>,
    message: &str,
    decide: Decide,
) -> Plan {
    let Some(object) = view.get(key) else {
        return Plan::default();
    };
    let mut plan = Step::new(view, object, context.now, 0)
        .run(decide)
        .unwrap_or_default();
    plan.warn(object, "FailedCreate", format!("Error creating: {message}"));
    plan
}

/// How many pods one plan may create: 1, 2, 4, ... as plans succeed.
pub(crate) fn allowance(view: &View, owner: &Object, context: &Context<'_>) -> usize {
    let namespace = view.get(&Key::of::<Namespace>("", &owner.key.namespace));
    if owner.meta.deleting || namespace.is_some_and(|namespace| namespace.meta.deleting) {
        return 0;
    }
    (PLAN_BYTES / owner.weight())
        .clamp(1, BURST_REPLICAS)
        .min(1 << context.successes.min(16))
}

impl<'a> Step<'a> {
    fn new(view: &'a View, object: &'a Arc<Object>, now: Timestamp, allowance: usize) -> Self {
        Self {
            view,
            object,
            now,
            plan: Plan::default(),
            allowance,
            bytes: 0,
        }
    }

    fn run(mut self, decide: Decide) -> Result<Plan, PlanError> {
        decide(&mut self)?;
        Ok(self.plan.only_while(self.object))
    }

    /// Takes room in the transaction for a write of this object. False leaves it to the next plan.
    pub(crate) fn has_room_for(&mut self, object: &Object) -> bool {
        let has_room = self.bytes < PLAN_BYTES && self.plan.writes.len() < BURST_REPLICAS;
        self.bytes += object.json.len();
        has_room
    }

    /// Creates a pod. The caller has seen that the allowance is not used up.
    pub(crate) fn create(&mut self, pod: &Pod) -> Result<(), PlanError> {
        self.allowance -= 1;
        create(&mut self.plan, self.object, serde_json::to_value(pod)?);
        Ok(())
    }

    /// Deletes a pod, unless it is being deleted or the plan is full.
    pub(crate) fn delete(&mut self, pod: &Arc<Object>) {
        if !pod.meta.deleting && self.has_room_for(pod) {
            delete(&mut self.plan, self.object, pod);
        }
    }

    /// Deletes a pod that has ended and must run again. One that ended at once stays for a moment.
    pub(crate) fn replace(&mut self, member: &Member, reason: &str) {
        let created = pod::created(&member.pod).unwrap_or(Timestamp::MIN);
        let waited = created > self.now
            || self
                .plan
                .has_waited(created, SHORTEST_POD_LIFE_SECONDS, self.now);
        if waited && !member.object.meta.deleting {
            self.warn(
                reason,
                format!("Pod {} has ended, and is replaced", member.object.key.name),
            );
            self.delete(&member.object);
        }
    }

    pub(crate) fn tell(&mut self, reason: &str, message: impl Into<String>) {
        self.plan.tell(self.object, reason, message.into());
    }

    pub(crate) fn warn(&mut self, reason: &str, message: impl Into<String>) {
        self.plan.warn(self.object, reason, message.into());
    }

    /// Writes the workload's status if it has changed.
    pub(crate) fn write_status<S: Serialize + PartialEq>(
        &mut self,
        status: &S,
        before: &S,
    ) -> Result<(), PlanError> {
        if status != before {
            self.plan.set_status(self.object, status)?;
        }
        Ok(())
    }
}

/// The pod that a template makes for its owner. It has no name yet.
pub(crate) fn pod_of(owner: &OwnerOf<'_>, template: &PodTemplateSpec) -> Pod {
    let metadata = template.metadata.clone().unwrap_or_default();
    Pod {
        metadata: ObjectMeta {
            generate_name: Some(format!("{}-", owner.object.key.name)),
            namespace: Some(owner.object.key.namespace.to_string()),
            labels: metadata.labels,
            annotations: metadata.annotations,
            finalizers: metadata.finalizers,
            owner_references: Some(vec![owner.reference()]),
            ..ObjectMeta::default()
        },
        spec: template.spec.clone(),
        status: None,
    }
}

/// Plans a new pod, with its event.
pub(crate) fn create(plan: &mut Plan, owner: &Arc<Object>, pod: serde_json::Value) {
    plan.events.push(EventNote {
        about: owner.clone(),
        kind: EventType::Normal,
        reason: "SuccessfulCreate".into(),
        message: "Created pod: ".into(),
        made: Some(plan.writes.len()),
    });
    plan.writes.push(Intent::Create(pod));
}

pub(crate) fn delete(plan: &mut Plan, owner: &Arc<Object>, pod: &Arc<Object>) {
    plan.writes.push(Intent::delete(pod));
    plan.tell(
        owner,
        "SuccessfulDelete",
        format!("Deleted pod: {}", pod.key.name),
    );
}

/// How many there are, as a status counts.
pub(crate) fn count(items: impl IntoIterator) -> i32 {
    i32::try_from(items.into_iter().count()).unwrap_or(i32::MAX)
}

/// A number of a status that is left out when it is zero.
pub(crate) fn nonzero(number: i32) -> Option<i32> {
    (number != 0).then_some(number)
}
