//! Namespace deletion: everything in it goes, then the namespace.
//!
//! Pods go first, so that what they end with (their ConfigMaps, Secrets and services) is there
//! until they have ended (KEP-5080). What holds a deletion up is told in the namespace's
//! conditions, in Kubernetes' words.

use crate::controller::{Context, Controller, Intent, Plan, PlanError};
use crate::limits::PLAN_BYTES;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Namespace, NamespaceCondition, Pod};
use pontoon_api::Resource as _;
use pontoon_api::deletion::Propagation;
use pontoon_state::{Change, Key, Object, View};
use pontoon_types::internal::conditions::{self, Conditions as _};
use serde_json::json;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// Objects deleted in one plan.
const CONTENT: usize = 500;

/// How long a deletion may take before it is told what it waits for, and how long that is good for.
const PATIENCE: Duration = Duration::from_secs(5);

/// See the module.
#[derive(Debug, Clone, Copy)]
pub struct NamespaceController;

impl Controller for NamespaceController {
    fn name(&self) -> &'static str {
        "namespace-controller"
    }

    fn wakes(&self, change: &Change, view: &View, wake: &mut dyn FnMut(Key)) {
        let object = change.object();
        if object.key.is::<Namespace>() {
            wake(object.key.clone());
        } else if let Some(key) = terminating(view, &object.key.namespace) {
            wake(key.clone());
        }
    }

    fn ignores(&self, view: &View, resource: &str, namespace: &str) -> bool {
        resource != Namespace::RESOURCE && terminating(view, namespace).is_none()
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        view.of::<Namespace>()
            .list(None)
            .filter(|object| object.meta().deleting)
            .map(|object| object.key().clone())
            .collect()
    }

    fn plan(&self, view: &View, key: &Key, context: &Context<'_>) -> Result<Plan, PlanError> {
        let mut plan = Plan::default();
        let Some(namespace) = view.get(key).filter(|namespace| namespace.meta.deleting) else {
            return Ok(plan);
        };
        let resources = view.resources_in(&key.name);
        if resources.is_empty() {
            let spec = namespace.content::<Namespace>()?.spec;
            let finalizers = spec.and_then(|it| it.finalizers).unwrap_or_default();
            let others: Vec<_> = finalizers.iter().filter(|it| *it != "kubernetes").collect();
            if namespace.meta.finalizers.is_empty() && others.is_empty() {
                plan.writes.push(Intent::Remove(namespace.clone()));
            } else if others.len() < finalizers.len() {
                let mut object = namespace.value()?;
                object["spec"] = if others.is_empty() {
                    json!({})
                } else {
                    json!({"finalizers": others})
                };
                plan.writes.push(Intent::update(namespace, object));
            } else {
                tell(&mut plan, view, namespace, &resources, context.now)?;
            }
            return Ok(plan);
        }
        let pods_first = resources
            .iter()
            .any(|resource| &**resource == Pod::RESOURCE);
        let next = resources
            .iter()
            .filter(|resource| !pods_first || &***resource == Pod::RESOURCE);
        let mut bytes = 0;
        for object in next.flat_map(|resource| view.of_resource(resource).list(Some(&key.name))) {
            if object.meta().deleting {
                continue;
            }
            let base = object.object();
            bytes += base.json.len();
            plan.delete_with(&base, Propagation::Background);
            if plan.writes.len() == CONTENT || bytes > PLAN_BYTES {
                break;
            }
        }
        if plan.writes.is_empty() {
            tell(&mut plan, view, namespace, &resources, context.now)?;
        }
        Ok(plan)
    }
}

/// The key of a namespace that is being deleted.
fn terminating<'a>(view: &'a View, name: &str) -> Option<&'a Key> {
    let namespace = view.find(Namespace::RESOURCE, "", name)?;
    namespace.meta.deleting.then_some(&namespace.key)
}

/// Writes what a deletion waits for, once it has taken a while.
fn tell(
    plan: &mut Plan,
    view: &View,
    object: &Arc<Object>,
    resources: &[Arc<str>],
    now: Timestamp,
) -> Result<(), PlanError> {
    let namespace: Namespace = object.decode()?;
    let mut status = namespace.status.unwrap_or_default();
    let conditions = status.conditions.get_or_insert_default();
    let since = conditions
        .iter()
        .filter_map(|condition| condition.last_transition_time.as_ref())
        .chain(namespace.metadata.deletion_timestamp.as_ref())
        .map(|time| time.0)
        .max()
        .unwrap_or(now);
    let waited = Duration::try_from(now.duration_since(since)).unwrap_or_default();
    if waited < PATIENCE {
        plan.look_again(PATIENCE - waited);
        return Ok(());
    }
    let mut is_told = true;
    for wanted in remaining(view, &object.key.name, resources, now) {
        let mut unchanged = wanted.clone();
        conditions::keep_transition_time(&mut unchanged, conditions);
        // Also a new message gets a new time: it says when the namespace was last looked at, and the
        // next look waits from then on.
        if conditions.condition(&wanted.type_) != Some(&unchanged) {
            conditions::replace(conditions, wanted);
            is_told = false;
        }
    }
    if is_told {
        return Ok(());
    }
    plan.set_status(object, status)?;
    Ok(())
}

/// What is left, by resource and by finalizer, in the order and the words of Kubernetes' namespace
/// controller.
fn remaining(
    view: &View,
    namespace: &str,
    resources: &[Arc<str>],
    now: Timestamp,
) -> [NamespaceCondition; 5] {
    let mut held: BTreeMap<Arc<str>, usize> = BTreeMap::new();
    for object in resources
        .iter()
        .flat_map(|resource| view.of_resource(resource).list(Some(namespace)))
    {
        for finalizer in &object.meta().finalizers {
            *held.entry(finalizer.clone()).or_insert(0) += 1;
        }
    }
    let left: Vec<String> = resources
        .iter()
        .map(|resource| {
            // Kubernetes writes resource and group with a point between them, also where there is
            // no group.
            let point = if resource.contains('.') { "" } else { "." };
            let count = view.count(resource, Some(namespace));
            format!("{resource}{point} has {count} resource instances")
        })
        .collect();
    let content = if left.is_empty() {
        let message = "All content successfully removed";
        ("False", "ContentRemoved", message.to_owned())
    } else {
        let message = format!("Some resources are remaining: {}", left.join(", "));
        ("True", "SomeResourcesRemain", message)
    };
    let finalizers = if held.is_empty() {
        let message = "All content-preserving finalizers finished";
        ("False", "ContentHasNoFinalizers", message.to_owned())
    } else {
        let held: Vec<String> = held
            .iter()
            .map(|(finalizer, count)| format!("{finalizer} in {count} resource instances"))
            .collect();
        let what = "Some content in the namespace has finalizers remaining";
        let message = format!("{what}: {}", held.join(", "));
        ("True", "SomeFinalizersRemain", message)
    };
    [
        (
            "NamespaceDeletionDiscoveryFailure",
            "False",
            "ResourcesDiscovered",
            "All resources successfully discovered".into(),
        ),
        (
            "NamespaceDeletionGroupVersionParsingFailure",
            "False",
            "ParsedGroupVersions",
            "All legacy kube types successfully parsed".into(),
        ),
        (
            "NamespaceDeletionContentFailure",
            "False",
            "ContentDeleted",
            "All content successfully deleted, may be waiting on finalization".into(),
        ),
        ("NamespaceContentRemaining", content.0, content.1, content.2),
        (
            "NamespaceFinalizersRemaining",
            finalizers.0,
            finalizers.1,
            finalizers.2,
        ),
    ]
    .map(|(kind, status, reason, message)| conditions::new(kind, status, reason, &message, now))
}
