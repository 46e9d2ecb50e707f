//! Deployments: one ReplicaSet for each version of the template, and an orderly way from one to the next.
//!
//! Follows Kubernetes' Deployment controller: a new template makes a new ReplicaSet at the next revision; RollingUpdate
//! moves replicas within maxSurge and maxUnavailable, Recreate waits for the old pods to be gone; a change of size during
//! a rollout is shared in proportion; old ReplicaSets are kept for rollback up to the history limit.
//!
//! A plan does one step and is woken by what it changed.

pub(crate) mod error_rate;
mod history;
mod prefetch;
mod progress;
mod rollout;
mod scale;
mod sleep;
mod trial;

pub(crate) use history::{present_hash, template_hash};
pub(crate) use rollout::resolve;

use crate::controller::{Context, Controller, Intent, Plan, PlanError};
use crate::ownership::{OwnerKind, OwnerOf, claim, selector};
use crate::replica_set;
use crate::summaries::{RolloutAnnotations, may};
use error_rate::Traffic;
use history::Revisions;
use k8s_openapi::api::apps::v1::{Deployment, DeploymentSpec, ReplicaSet, ReplicaSetStatus};
use k8s_openapi::api::core::v1::PodTemplateSpec;
use pontoon_api::Resource as _;
use pontoon_api::internal::rollout::{FAILED, GOOD};
use pontoon_api::rollout::STANDING;
use pontoon_api::volume::annotation;
use pontoon_objects::internal::memory::rollback::Rollback;
use pontoon_state::{Change, Key, Object, View};
use sleep::Sleep;
use std::sync::Arc;

pub(crate) const RESOURCE: &str = Deployment::RESOURCE;
pub(crate) const KIND: OwnerKind = OwnerKind {
    api_version: "apps/v1",
    kind: "Deployment",
    resource: RESOURCE,
};
pub(crate) const REVISION: &str = "deployment.kubernetes.io/revision";
pub(crate) const DESIRED: &str = "deployment.kubernetes.io/desired-replicas";
pub(crate) const MAX: &str = "deployment.kubernetes.io/max-replicas";
pub(crate) const TEMPLATE_HASH: &str = "pod-template-hash";

/// See the module.
#[derive(Debug, Clone, Copy)]
pub struct DeploymentController;

impl Controller for DeploymentController {
    fn name(&self) -> &'static str {
        "deployment-controller"
    }

    fn wakes(&self, change: &Change, view: &View, wake: &mut dyn FnMut(Key)) {
        KIND.wakes(&[replica_set::RESOURCE], change, view, wake);
        if let Some(deployment) = prefetch::requester(change.object()) {
            wake(deployment);
        }
        // Recreate waits for old pods to be gone, and a trial watches the new ones.
        if let Some(set) = replica_set::KIND
            .controller_of(change.object())
            .and_then(|key| view.get(&key))
            && (change.after.is_none() || may(view, set, RolloutAnnotations::exist))
            && let Some(deployment) = KIND.controller_of(set)
        {
            wake(deployment);
        }
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        KIND.keys(view)
    }

    fn first_pods(&self, view: &View, key: &Key) -> usize {
        let object = view.get(key).filter(|it| !it.meta.deleting);
        let new = object.filter(|it| view.dependents(&it.meta.uid).next().is_none());
        new.map_or(0, |it| replica_set::wanted(it))
    }

    fn awaits_pods(&self, view: &View, key: &Key) -> bool {
        view.get(key).is_some_and(|object| {
            let mut sets = view.owned_by(&object.meta.uid);
            sets.next().is_some_and(|it| replica_set::is_starting(it)) && sets.next().is_none()
        })
    }

    fn plan(&self, view: &View, key: &Key, context: &Context<'_>) -> Result<Plan, PlanError> {
        Self::plan_with(view, key, context, &|_, _| Vec::new())
    }
}

impl DeploymentController {
    fn plan_with(
        view: &View,
        key: &Key,
        context: &Context<'_>,
        traffic: &Traffic,
    ) -> Result<Plan, PlanError> {
        let Some(object) = view.get(key) else {
            return Ok(Plan::default());
        };
        let deployment: Deployment = object.content()?;
        let Some(spec) = deployment.spec.clone() else {
            return Ok(Plan::default());
        };
        let owner = KIND.owner(object);
        let claimed = claim(
            view,
            &owner,
            &selector(&spec.selector)?,
            replica_set::RESOURCE,
            |_| true,
        )?;
        if !claimed.writes.is_empty() {
            return Ok(Plan::of(claimed.writes).only_while(object));
        }
        let mut sets = Vec::with_capacity(claimed.owned.len());
        for set in &claimed.owned {
            sets.push(Set {
                object: set.clone(),
                set: set.content()?,
            });
        }
        let rollout = Rollout::new(view, &owner, &deployment, spec, sets, context);
        // Whoever asks for something else meanwhile, a rollback or another size, gets no step of what was asked before.
        Ok(rollout.plan(traffic)?.only_while(object))
    }
}

/// One ReplicaSet of a Deployment.
#[derive(Debug, Clone)]
pub(crate) struct Set {
    pub(crate) object: Arc<Object>,
    pub(crate) set: ReplicaSet,
}

impl Set {
    fn template(&self) -> Option<&PodTemplateSpec> {
        self.set.spec.as_ref()?.template.as_ref()
    }

    /// The number that an annotation holds.
    fn number<T: std::str::FromStr>(&self, name: &str) -> Option<T> {
        self.annotation(name)?.parse().ok()
    }

    /// `spec.replicas`.
    pub(crate) fn desired(&self) -> i32 {
        self.set
            .spec
            .as_ref()
            .and_then(|spec| spec.replicas)
            .unwrap_or(1)
    }

    /// `status.replicas`.
    pub(crate) fn actual(&self) -> i32 {
        self.set.status.as_ref().map_or(0, |status| status.replicas)
    }

    /// `status.readyReplicas`.
    pub(crate) fn ready(&self) -> i32 {
        self.count(|status| status.ready_replicas)
    }

    /// `status.availableReplicas`.
    pub(crate) fn available(&self) -> i32 {
        self.count(|status| status.available_replicas)
    }

    /// `status.terminatingReplicas`.
    pub(crate) fn terminating(&self) -> i32 {
        self.count(|status| status.terminating_replicas)
    }

    fn count(&self, field: fn(&ReplicaSetStatus) -> Option<i32>) -> i32 {
        self.set.status.as_ref().and_then(field).unwrap_or(0)
    }

    pub(crate) fn annotation(&self, name: &str) -> Option<&str> {
        annotation(&self.set.metadata, name)
    }

    /// Whether it is the revision that a failed trial returns to.
    pub(crate) fn is_good(&self) -> bool {
        self.annotation(STANDING) == Some(GOOD)
    }

    /// Whether its last trial ended in a rollback.
    pub(crate) fn has_failed(&self) -> bool {
        self.annotation(STANDING) == Some(FAILED)
    }

    /// Its revision in the Deployment's history; 0 when it has none.
    pub(crate) fn revision(&self) -> i64 {
        self.number(REVISION).unwrap_or(0)
    }

    /// Seconds since the epoch of its creation: what "older" means.
    pub(crate) fn created(&self) -> i64 {
        self.set
            .metadata
            .creation_timestamp
            .as_ref()
            .map_or(0, |time| time.0.as_second())
    }
}

/// Everything one plan works on.
pub(crate) struct Rollout<'a> {
    pub(crate) view: &'a View,
    pub(crate) owner: &'a OwnerOf<'a>,
    pub(crate) deployment: &'a Deployment,
    pub(crate) spec: DeploymentSpec,
    /// Oldest first.
    pub(crate) sets: Vec<Set>,
    pub(crate) context: &'a Context<'a>,
    sleep: Option<Sleep>,
}

impl<'a> Rollout<'a> {
    fn new(
        view: &'a View,
        owner: &'a OwnerOf<'a>,
        deployment: &'a Deployment,
        spec: DeploymentSpec,
        mut sets: Vec<Set>,
        context: &'a Context<'a>,
    ) -> Self {
        sets.sort_by(|a, b| (a.created(), &a.object.key).cmp(&(b.created(), &b.object.key)));
        Self {
            sleep: Sleep::of(view, owner.object, deployment),
            view,
            owner,
            deployment,
            spec,
            sets,
            context,
        }
    }

    fn plan(&self, traffic: &Traffic) -> Result<Plan, PlanError> {
        let mut plan = Plan::default();
        let revisions = Revisions::of(self);
        if self.owner.object.meta.deleting {
            self.write_status(&mut plan, &revisions, None)?;
            return Ok(plan);
        }
        self.wake(&mut plan)?;
        if !plan.writes.is_empty() {
            return Ok(plan);
        }
        let stage = self.try_revision(&mut plan, &revisions, traffic)?;
        if !plan.writes.is_empty() {
            return Ok(plan);
        }
        if self.is_paused() || (self.is_scaling() && !self.would_repeat_host_name(&revisions)) {
            self.scale(&mut plan, &revisions)?;
            if self.is_paused() && plan.writes.is_empty() {
                self.clean_up(&mut plan, &revisions)?;
            }
        } else if self.is_recreate() {
            self.recreate(&mut plan, &revisions)?;
        } else if let Some(size) = stage.as_ref().and_then(|stage| stage.canary) {
            self.roll_canary(&mut plan, &revisions, size)?;
        } else {
            self.roll(&mut plan, &revisions)?;
        }
        if plan.writes.is_empty() {
            self.write_status(&mut plan, &revisions, stage.as_ref())?;
            let (object, template) = (self.owner.object, &self.spec.template);
            plan.write_record(Rollback::forget_outdated(self.view, object, template));
        }
        Ok(plan)
    }

    /// `spec.replicas`, or none during sleep.
    pub(crate) fn replicas(&self) -> i32 {
        if self.is_asleep() {
            return 0;
        }
        self.spec.replicas.unwrap_or(1)
    }

    fn is_asleep(&self) -> bool {
        self.sleep.as_ref().is_some_and(Sleep::stays_asleep)
    }

    pub(crate) fn is_paused(&self) -> bool {
        self.spec.paused.unwrap_or(false)
    }

    fn is_recreate(&self) -> bool {
        self.spec
            .strategy
            .as_ref()
            .and_then(|strategy| strategy.type_.as_deref())
            == Some("Recreate")
    }

    /// Changes a set's size, with the annotations that go with it.
    pub(crate) fn resize(
        &self,
        plan: &mut Plan,
        set: &Set,
        replicas: i32,
    ) -> Result<(), PlanError> {
        let mut value = set.object.value()?;
        let before = set.desired();
        value["spec"]["replicas"] = replicas.into();
        self.annotate_size(&mut value);
        if value == set.object.value()? {
            return Ok(());
        }
        if replicas != before {
            let direction = if replicas > before { "up" } else { "down" };
            let message = format!(
                "Scaled {direction} replica set {} from {before} to {replicas}",
                set.object.key.name
            );
            plan.tell(self.owner.object, "ScalingReplicaSet", message);
        }
        plan.writes.push(Intent::update(&set.object, value));
        Ok(())
    }

    /// What the Deployment's size was when a set was last sized: how a change of it is noticed.
    pub(crate) fn annotate_size(&self, set: &mut serde_json::Value) {
        set["metadata"]["annotations"][DESIRED] = self.replicas().to_string().into();
        set["metadata"]["annotations"][MAX] =
            (self.replicas() + self.max_surge()).to_string().into();
    }
}
