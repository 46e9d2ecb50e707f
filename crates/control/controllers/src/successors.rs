//! The second half of a move of `rebalance` or `drain`: a new pod takes the place of an old one.
//!
//! The command creates the new pod with the label [`SUCCESSOR`], and with the old pod as its
//! controller. So services use it, and the ReplicaSet does not count it. When it is available, one
//! transaction gives it to the ReplicaSet and evicts the old pod. Otherwise it is deleted. So a
//! move ends also when the command does not.

use crate::controller::{Context, Controller, Intent, Plan, PlanError};
use crate::limits::{SUCCESSOR_BUDGET_RETRY, SUCCESSOR_DEADLINE_SECONDS};
use crate::ownership::{OwnerKind, add_reference, drop_references, matches, selector};
use crate::workload::Member;
use crate::{pod, replica_set};
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::ReplicaSet;
use k8s_openapi::api::core::v1::Pod;
use pontoon_api::Resource as _;
use pontoon_api::pod_metadata::SUCCESSOR;
use pontoon_objects::disruption::{Budget, is_successor};
use pontoon_objects::internal::members;
use pontoon_objects::summaries::PodSummary;
use pontoon_state::{Change, Key, Object, Stored, View};
use pontoon_types::internal::conditions::disruption;
use std::sync::Arc;

const POD: OwnerKind = OwnerKind {
    api_version: "v1",
    kind: "Pod",
    resource: Pod::RESOURCE,
};

/// See the module.
#[derive(Debug, Clone, Copy)]
pub struct SuccessorController;

impl Controller for SuccessorController {
    fn name(&self) -> &'static str {
        "successor-controller"
    }

    fn wakes(&self, change: &Change, view: &View, wake: &mut dyn FnMut(Key)) {
        let object = change.object();
        let exist = || {
            view.of::<Pod>()
                .labelled(None, SUCCESSOR, "true")
                .next()
                .is_some()
        };
        if object.key.is::<Pod>() && (is_successor(object) || exist()) {
            let owned = view.of::<Pod>().owned_by(&object.meta.uid);
            std::iter::once(object.clone())
                .chain(owned.map(Stored::object))
                .filter(|pod| is_successor(pod))
                .for_each(|pod| wake(pod.key.clone()));
        }
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        let successors = view.of::<Pod>().labelled(None, SUCCESSOR, "true");
        successors.map(|pod| pod.key().clone()).collect()
    }

    fn plan(&self, view: &View, key: &Key, context: &Context<'_>) -> Result<Plan, PlanError> {
        let mut plan = Plan::default();
        let waits = |pod: &&Arc<Object>| {
            is_successor(pod) && !pod.meta.deleting && POD.controller_of(pod).is_some()
        };
        let Some(new) = view.get(key).filter(waits) else {
            return Ok(plan);
        };
        if let Some(why) = advance(&mut plan, view, &Member::read(new)?, context.now)? {
            let message = format!("Pod {} takes no other pod's place: {why}", key.name);
            plan.warn(new, "MoveAbandoned", message);
            plan.writes.push(Intent::delete(new));
        }
        Ok(plan)
    }
}

/// An object's controller, if that is of this kind and stays.
fn controller<'a>(view: &'a View, kind: OwnerKind, object: &Object) -> Option<&'a Arc<Object>> {
    let (uid, found) = (
        &object.controller()?.uid,
        view.get(&kind.controller_of(object)?)?,
    );
    (found.meta.uid == *uid && !found.meta.deleting).then_some(found)
}

/// Plans the succession, or the next look. Gives the reason if it will never happen.
fn advance(
    plan: &mut Plan,
    view: &View,
    new: &Member,
    now: Timestamp,
) -> Result<Option<&'static str>, PlanError> {
    let old = controller(view, POD, &new.object);
    let set = old.and_then(|old| controller(view, replica_set::KIND, old));
    let Some((old, set)) = old.zip(set) else {
        return Ok(Some("the old pod has left its ReplicaSet"));
    };
    if pod::is_terminal(&new.pod) || view.summary::<PodSummary>(old)?.is_terminal() {
        return Ok(Some("one of the two has ended"));
    }
    let spec = set.decode::<ReplicaSet>()?.spec.unwrap_or_default();
    if !matches(&selector(&spec.selector)?, &new.object.meta) {
        return Ok(Some("the ReplicaSet does not select it"));
    }
    let why = if !new.is_available(spec.min_ready_seconds, now) {
        new.await_availability(plan, spec.min_ready_seconds, now);
        "it was not available in time"
    } else if Budget::of(view, old).all(|budget| budget.allows_succession(view)) {
        succeed(plan, set, old, &new.object, now)?;
        return Ok(None);
    } else {
        plan.look_again(SUCCESSOR_BUDGET_RETRY);
        "a disruption budget keeps the old pod"
    };
    let created = new.pod.metadata.creation_timestamp.as_ref();
    let seconds = SUCCESSOR_DEADLINE_SECONDS + i64::from(spec.min_ready_seconds.unwrap_or(0));
    let is_late = plan.has_waited(created.map_or(now, |time| time.0), seconds, now);
    Ok(is_late.then_some(why))
}

fn succeed(
    plan: &mut Plan,
    set: &Arc<Object>,
    old: &Arc<Object>,
    new: &Arc<Object>,
    now: Timestamp,
) -> Result<(), PlanError> {
    plan.edit(new, |pod| {
        drop_references(pod, |uid| *uid == *old.meta.uid);
        add_reference(pod, &replica_set::KIND.owner(set));
        members::remove(&mut pod["metadata"]["labels"], SUCCESSOR);
    })?;
    let message = format!("Pod {} takes the place of {}", new.key.name, old.key.name);
    plan.writes.push(Intent::evict(
        old,
        disruption("EvictionByRebalance", &message, now),
    ));
    plan.writes.push(Intent::Unchanged(set.clone()));
    plan.tell(set, "Moved", message);
    Ok(())
}
