//! StatefulSets: numbered pods that keep their names and their claims.
//!
//! Follows Kubernetes' controller. The name of a pod is its lock: a pod is created only when no
//! object has its name, so one on a lost node is not replaced until somebody says that it is gone.
//! A pod and its missing claims are created in one transaction.

mod claims;
mod stuck;

use crate::controller::{Context, Controller, Plan, PlanError};
use crate::deployment::resolve;
use crate::ownership::{OwnerKind, claim, selector};
use crate::pod;
use crate::revisions::{self, History, Revision};
use crate::workload::{self, Member, Step, count, nonzero};
use k8s_openapi::api::apps::v1::{
    ControllerRevision, RollingUpdateStatefulSetStrategy, StatefulSet, StatefulSetSpec,
    StatefulSetStatus,
};
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use k8s_openapi::api::storage::v1::StorageClass;
use pontoon_api::Resource as _;
use pontoon_state::{Change, Key, Object, View};
use std::collections::BTreeMap;
use std::ops::Range;

pub(crate) const KIND: OwnerKind = OwnerKind {
    api_version: "apps/v1",
    kind: "StatefulSet",
    resource: StatefulSet::RESOURCE,
};

const POD_NAME: &str = "statefulset.kubernetes.io/pod-name";
const POD_INDEX: &str = "apps.kubernetes.io/pod-index";

/// See the module.
#[derive(Debug, Clone, Copy)]
pub struct StatefulSetController;

impl Controller for StatefulSetController {
    fn name(&self) -> &'static str {
        "statefulset-controller"
    }

    fn wakes(&self, change: &Change, view: &View, wake: &mut dyn FnMut(Key)) {
        KIND.wakes(
            &[Pod::RESOURCE, ControllerRevision::RESOURCE],
            change,
            view,
            wake,
        );
        let key = &change.object().key;
        match &*key.resource {
            // Names say which set waits for them: SET-0 for pods, TEMPLATE-SET-0 for claims.
            Pod::RESOURCE | PersistentVolumeClaim::RESOURCE => {
                let stem = numbered(&key.name).map(|(stem, _)| stem);
                std::iter::successors(stem, |stem| Some(stem.split_once('-')?.1))
                    .map(|name| Key::of::<StatefulSet>(&key.namespace, name))
                    .filter(|set| view.get(set).is_some())
                    .for_each(wake);
            }
            StorageClass::RESOURCE => KIND.keys(view).into_iter().for_each(wake),
            _ => {}
        }
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        KIND.keys(view)
    }

    fn plan(&self, view: &View, key: &Key, context: &Context<'_>) -> Result<Plan, PlanError> {
        workload::plan(view, key, context, decide)
    }

    fn refused(&self, view: &View, key: &Key, context: &Context<'_>, message: &str) -> Plan {
        workload::refused(view, key, context, message, decide)
    }
}

/// A set and its pods.
struct Set<'a> {
    spec: &'a StatefulSetSpec,
    pods: BTreeMap<i64, Member>,
    /// The ordinals that should have a pod.
    wanted: Range<i64>,
    /// The revision that all pods last had.
    current: &'a Revision,
    /// The revision of the template.
    update: &'a Revision,
}

fn decide(step: &mut Step<'_>) -> Result<(), PlanError> {
    let StatefulSet {
        metadata,
        spec: Some(spec),
        status,
    } = step.object.decode()?
    else {
        return Ok(());
    };
    let (owner, selector) = (KIND.owner(step.object), selector(&spec.selector)?);
    let ordinal = |pod: &Object| {
        let (stem, ordinal) = numbered(&pod.key.name)?;
        (*stem == *owner.object.key.name).then_some(ordinal)
    };
    let claimed = claim(step.view, &owner, &selector, Pod::RESOURCE, |pod| {
        ordinal(pod).is_some()
    })?;
    if !claimed.writes.is_empty() {
        step.plan.writes = claimed.writes;
        return Ok(());
    }
    let Some(history) = History::of(step, &owner, &metadata, &selector, &spec.template)? else {
        return Ok(());
    };
    let before = status.unwrap_or_default();
    let current = history
        .older
        .iter()
        .find(|revision| Some(revision.name()) == before.current_revision.as_deref());
    let start = i64::from(
        spec.ordinals
            .as_ref()
            .and_then(|ordinals| ordinals.start)
            .unwrap_or(0),
    );
    let mut set = Set {
        spec: &spec,
        pods: BTreeMap::new(),
        wanted: start..start + i64::from(spec.replicas.unwrap_or(1)),
        current: current.unwrap_or(&history.newest),
        update: &history.newest,
    };
    for pod in &claimed.owned {
        if let Some(ordinal) = ordinal(pod) {
            set.pods.insert(ordinal, Member::read(pod)?);
        }
    }
    if !step.object.meta.deleting {
        set.act(step)?;
        history.trim(step, spec.revision_history_limit, |revision| {
            revision.name() == set.current.name()
                || set.pods.values().any(|pod| is_of(pod, revision))
        });
    }
    let status = set.status(step, &before);
    step.write_status(&status, &before)
}

/// The two parts of a name such as `web-0`.
fn numbered(name: &str) -> Option<(&str, i64)> {
    let (stem, digits) = name.rsplit_once('-')?;
    let ordinal: i64 = digits.parse().ok()?;
    (ordinal.to_string() == digits).then_some((stem, ordinal))
}

fn is_of(pod: &Member, revision: &Revision) -> bool {
    pod.label(revisions::LABEL) == revision.name()
}

impl Set<'_> {
    fn act(&self, step: &mut Step<'_>) -> Result<(), PlanError> {
        self.restore_labels(step)?;
        // Claims know who takes them along before any pod goes.
        self.own_claims(step)?;
        if !step.plan.writes.is_empty() {
            return Ok(());
        }
        if self.fill(step)? && self.shrink(step) {
            self.roll(step);
        }
        if step.plan.writes.is_empty() {
            self.replace_stuck(step);
        }
        // Growth comes last and alone, so that a refusal of it holds up no pod.
        if step.plan.writes.is_empty() && step.allowance > 0 {
            self.grow_claims(step)?;
        }
        Ok(())
    }

    fn is_ordered(&self) -> bool {
        self.spec.pod_management_policy.as_deref() != Some("Parallel")
    }

    fn is_available(&self, step: &Step<'_>, pod: &Member) -> bool {
        pod.is_available(self.spec.min_ready_seconds, step.now)
    }

    fn rolls(&self) -> bool {
        let strategy = self.spec.update_strategy.as_ref();
        strategy.and_then(|strategy| strategy.type_.as_deref()) != Some("OnDelete")
    }

    fn rolling(&self) -> Option<&RollingUpdateStatefulSetStrategy> {
        self.spec.update_strategy.as_ref()?.rolling_update.as_ref()
    }

    /// The first ordinal that gets the template.
    fn partition(&self) -> i64 {
        let kept = self
            .rolling()
            .and_then(|rolling| rolling.partition)
            .unwrap_or(0);
        self.wanted.start + i64::from(kept)
    }

    fn restore_labels(&self, step: &mut Step<'_>) -> Result<(), PlanError> {
        for (ordinal, member) in &self.pods {
            let name = &*member.object.key.name;
            if member.label(POD_NAME) != name && step.has_room_for(&member.object) {
                step.plan.edit(&member.object, |pod| {
                    pod["metadata"]["labels"][POD_NAME] = name.into();
                    pod["metadata"]["labels"][POD_INDEX] = ordinal.to_string().into();
                })?;
            }
        }
        Ok(())
    }

    /// Creates the missing pods, lowest first. False when nothing else may happen before they run.
    fn fill(&self, step: &mut Step<'_>) -> Result<bool, PlanError> {
        for ordinal in self.wanted.clone() {
            match self.pods.get(&ordinal) {
                Some(member) if self.is_available(step, member) => continue,
                Some(member) if pod::is_terminal(&member.pod) => {
                    step.replace(member, "RecreatingFailedPod")
                }
                Some(_) => {}
                None if step.allowance == 0 => return Ok(!self.is_ordered()),
                None => self.create(step, ordinal)?,
            }
            if self.is_ordered() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn create(&self, step: &mut Step<'_>, ordinal: i64) -> Result<(), PlanError> {
        let name = format!("{}-{ordinal}", step.object.key.name);
        let pods = step.view.of::<Pod>();
        if pods.find(&step.object.key.namespace, &name).is_some() {
            step.warn(
                "FailedCreate",
                format!("Pod {name} exists and does not belong to this StatefulSet"),
            );
            return Ok(());
        }
        let revision = if ordinal < self.partition() {
            self.current
        } else {
            self.update
        };
        let mut pod = workload::pod_of(&KIND.owner(step.object), &revision.template);
        pod.metadata.labels.get_or_insert_default().extend([
            (POD_NAME.to_owned(), name.clone()),
            (POD_INDEX.to_owned(), ordinal.to_string()),
            (revisions::LABEL.to_owned(), revision.name().to_owned()),
        ]);
        pod.metadata.name = Some(name.clone());
        let spec = pod.spec.get_or_insert_default();
        spec.hostname = Some(name.clone());
        spec.subdomain.clone_from(&self.spec.service_name);
        if self.provide_claims(step, &name, spec)? {
            step.create(&pod)?;
        }
        Ok(())
    }

    /// Deletes the pods that are not wanted, highest first. False when an update must wait for that.
    fn shrink(&self, step: &mut Step<'_>) -> bool {
        let mut surplus = self
            .pods
            .iter()
            .rev()
            .filter(|(ordinal, _)| !self.wanted.contains(ordinal))
            .map(|(_, member)| member);
        if !self.is_ordered() {
            surplus.for_each(|member| step.delete(&member.object));
            return true;
        }
        let Some(last) = surplus.next() else {
            return true;
        };
        // A pod that is unwell may depend on a lower one that is unwell too.
        if self.is_available(step, last) || surplus.all(|member| self.is_available(step, member)) {
            step.delete(&last.object);
        }
        false
    }

    /// Deletes outdated pods, highest first, while few enough pods are unavailable.
    fn roll(&self, step: &mut Step<'_>) {
        if !self.rolls() {
            return;
        }
        let replicas = self.spec.replicas.unwrap_or(1);
        let asked = self
            .rolling()
            .and_then(|rolling| rolling.max_unavailable.as_ref());
        let most = asked.map_or(1, |asked| resolve(Some(asked), replicas, false).max(1));
        let pods = self.pods.range(self.wanted.clone());
        let mut unavailable = replicas
            - count(
                pods.clone()
                    .filter(|(_, member)| self.is_available(step, member)),
            );
        let mut done = 0;
        for (ordinal, member) in pods
            .rev()
            .take_while(|(ordinal, _)| **ordinal >= self.partition())
        {
            let higher = self.wanted.end - 1 - ordinal;
            if higher - done >= i64::from(most) {
                return;
            }
            let is_available = self.is_available(step, member);
            if is_of(member, self.update) {
                done += i64::from(is_available);
            } else if pod::is_active(&member.pod)
                && (!is_available || asked.is_none() || unavailable < most)
            {
                unavailable += i32::from(is_available);
                step.delete(&member.object);
            }
        }
    }

    fn status(&self, step: &mut Step<'_>, before: &StatefulSetStatus) -> StatefulSetStatus {
        let pods = || self.pods.values();
        pods().for_each(|member| {
            member.await_availability(&mut step.plan, self.spec.min_ready_seconds, step.now)
        });
        let of = |revision| {
            count(pods().filter(|member| !member.object.meta.deleting && is_of(member, revision)))
        };
        let ready = count(pods().filter(|member| member.is_available(None, step.now)));
        let (replicas, updated) = (count(pods()), of(self.update));
        let is_done = [replicas, updated, ready] == [self.spec.replicas.unwrap_or(1); 3];
        let current = if is_done { self.update } else { self.current };
        StatefulSetStatus {
            observed_generation: Some(step.object.meta.generation),
            replicas,
            ready_replicas: nonzero(ready),
            available_replicas: Some(count(
                pods().filter(|member| self.is_available(step, member)),
            )),
            current_replicas: nonzero(of(current)),
            updated_replicas: nonzero(updated),
            current_revision: Some(current.name().to_owned()),
            update_revision: Some(self.update.name().to_owned()),
            collision_count: before.collision_count.or(Some(0)),
            conditions: before.conditions.clone(),
        }
    }
}
