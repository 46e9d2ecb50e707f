//! Rolls the pods of a workload when a ConfigMap or Secret that they use changes, if it asks for that.
//!
//! The workload's record has a digest of each source. When one differs, an annotation of
//! the template changes, and the workload's own controller rolls that out. The digests are not in
//! the template, so a rollback does not start the same rollout again.

use crate::controller::{Context, Controller, Plan, PlanError};
use crate::summaries::{RolloutAnnotations, may};
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment, StatefulSet};
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use pontoon_api::Resource as _;
use pontoon_api::rollout::{CONFIG, ON_CONFIG_CHANGE};
use pontoon_objects::internal::members::annotate;
use pontoon_objects::internal::memory;
use pontoon_objects::json::{config_sources, namespace_key};
use pontoon_objects::notes;
use pontoon_state::{Change, DecodeError, Key, Object, Summary, View};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const WORKLOADS: [&str; 3] = [
    Deployment::RESOURCE,
    StatefulSet::RESOURCE,
    DaemonSet::RESOURCE,
];

/// The ConfigMaps and Secrets that a workload's pods use.
struct Sources(BTreeSet<Key>);

impl Summary for Sources {
    fn of(object: &Object) -> Result<Self, DecodeError> {
        let workload = object.value()?;
        let sources = config_sources(&workload["spec"]["template"]["spec"]).into_iter();
        let key = |(resource, name)| Key::new(resource, &object.key.namespace, name);
        Ok(Self(sources.map(key).collect()))
    }
}

/// See the module.
#[derive(Debug, Clone, Copy)]
pub struct ConfigRollout;

impl Controller for ConfigRollout {
    fn name(&self) -> &'static str {
        "config-rollout"
    }

    fn wakes(&self, change: &Change, view: &View, wake: &mut dyn FnMut(Key)) {
        let key = &change.object().key;
        if is_config(&key.resource) {
            annotated(view, &key.namespace)
                .filter(|workload| may(view, workload, |it: &Sources| it.0.contains(key)))
                .for_each(|workload| wake(workload.key.clone()));
        } else if WORKLOADS.contains(&&*key.resource) {
            let mut both = change.before.iter().chain(&change.after);
            if both.any(|workload| may(view, workload, RolloutAnnotations::exist)) {
                wake(key.clone());
            }
        } else if notes::CONFIG.has(key) {
            if let Some(workload) = notes::CONFIG.subject(view, change.object()) {
                wake(workload.key.clone());
            }
        } else if notes::may_move(change) {
            self.keys(view).into_iter().for_each(wake);
        }
    }

    fn ignores(&self, view: &View, resource: &str, namespace: &str) -> bool {
        is_config(resource) && annotated(view, namespace).next().is_none()
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        let workloads = WORKLOADS.into_iter().flat_map(|it| view.list(it, None));
        workloads
            .filter(|it| {
                may(view, it, RolloutAnnotations::exist)
                    || notes::CONFIG.event(view, it).is_some()
                    || memory::record(view, notes::CONFIG, it).is_some()
            })
            .map(|workload| workload.key.clone())
            .collect()
    }

    fn plan(&self, view: &View, key: &Key, context: &Context<'_>) -> Result<Plan, PlanError> {
        let mut plan = Plan::default();
        let Some(object) = view.get(key).filter(|object| !object.meta.deleting) else {
            return Ok(plan);
        };
        // A namespace that ends takes no notes, so each plan would find the same change.
        let namespace = view.get(&namespace_key(&key.namespace));
        if namespace.is_some_and(|it| it.meta.deleting) {
            return Ok(plan);
        }
        let workload = object.value()?;
        let annotations = &workload["metadata"]["annotations"];
        let before = memory::recall(view, notes::CONFIG, object, &workload).unwrap_or_default();
        let known: BTreeMap<&str, &str> = before
            .split(',')
            .filter_map(|entry| entry.split_once('='))
            .collect();
        let mut used = BTreeSet::new();
        if annotations[ON_CONFIG_CHANGE] == "true" {
            used = config_sources(&workload["spec"]["template"]["spec"]);
        }
        let paths = used
            .iter()
            .map(|(resource, name)| format!("{resource}/{name}"));
        let message = format!(
            "Pods roll when one of these changes: {}",
            Vec::from_iter(paths).join(", ")
        );
        let (mut entries, mut changed) = (Vec::new(), Vec::new());
        for (resource, name) in used {
            let path = format!("{resource}/{name}");
            let known = known.get(path.as_str()).copied();
            // New pods could not start without a source, so its deletion rolls nothing.
            let present = match view.get(&Key::new(resource, &key.namespace, name)) {
                Some(source) => content(source)?,
                None => known.unwrap_or("absent").to_owned(),
            };
            entries.push(format!("{path}={present}"));
            changed.extend(known.filter(|known| *known != present).map(|_| path));
        }
        let after = entries.join(",");
        let mut next = workload.clone();
        let note = (!after.is_empty()).then_some((&*after, &*message));
        plan.remember(view, notes::CONFIG, (object, &mut next), note, context.now);
        if !changed.is_empty() {
            // Each change gives a new template, also one that restores earlier content.
            let stamp = digest(&json!([after, object.meta.generation]));
            annotate(&mut next["spec"]["template"], CONFIG, Some(&stamp));
        }
        if next != workload {
            plan.edit(object, |workload| *workload = next)?;
        }
        if !changed.is_empty() {
            plan.tell(
                object,
                "ConfigChanged",
                format!("Rolling pods: {} changed", changed.join(", ")),
            );
        }
        Ok(plan)
    }
}

pub(crate) fn is_config(resource: &str) -> bool {
    matches!(resource, ConfigMap::RESOURCE | Secret::RESOURCE)
}

fn annotated<'a>(view: &'a View, namespace: &'a str) -> impl Iterator<Item = &'a Arc<Object>> {
    let workloads = WORKLOADS
        .into_iter()
        .flat_map(move |resource| view.list(resource, Some(namespace)));
    workloads.filter(|workload| may(view, workload, RolloutAnnotations::exist))
}

/// A Secret's digest includes its uid, so who reads only the workload cannot test guesses of it.
fn content(source: &Object) -> Result<String, PlanError> {
    let value = source.value()?;
    let salt = source.key.is::<Secret>().then_some(&source.meta.uid);
    Ok(digest(&json!([salt, value["data"], value["binaryData"]])))
}

fn digest(value: &Value) -> String {
    hex::encode(&Sha256::digest(value.to_string())[..8])
}
