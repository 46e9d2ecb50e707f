//! What an apply starts again, and what a service keeps from its last run.
//!
//! A rerun is a change of the objects, so that a plan shows it and it is part of the transaction.
//! A counter in the template replaces exited pods. A Job cannot change, so each run has its own name.

use crate::object::{Metadata, Object, Pod, annotate, decode};
use crate::running::writes;
use crate::service_state::{has_exited, is_active};
use crate::units::digest;
use crate::{Manifests, Remark};
use pontoon_types::internal::restart::{HOLD, RESTART};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

pub(crate) const START_AFTER: &str = "pontoon/start-after";
/// On a workload whose file sets no `hostname`: the one that it keeps.
pub(crate) const HOST_NAME: &str = "compose.pontoon/host-name";
const RERUNS: &str = "compose.pontoon/reruns";

/// What runs again though it has not changed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Rerun {
    /// The objects keep the names that they have in the cluster.
    Nothing,
    /// Exited services and failed Jobs.
    #[default]
    Usual,
    /// Completed Jobs too, as under `docker compose up`. The caller starts exited containers in their pods.
    All,
}

impl Manifests {
    /// Continues from the project's workloads and pods. Call it once, after [`Manifests::succeed`].
    #[doc(hidden)]
    pub fn resume(&mut self, running: &[Value], pods: &[Value], rerun: Rerun) {
        let running = running
            .iter()
            .map(Object::of)
            .filter(|it| is_active(&it.metadata, &it.status));
        let pods = pods
            .iter()
            .map(decode::<Pod<'_>>)
            .filter(|it| is_active(&it.metadata, &it.status));
        let (running, pods) = (
            by_service(running, Object::service),
            by_service(pods, Pod::service),
        );
        let mut renamed = BTreeMap::new();
        for (new, _) in &mut self.objects {
            let next = Object::of(new);
            let Some((name, old)) = next.service().and_then(|it| running.get_key_value(it)) else {
                continue;
            };
            if next.kind == "Job" {
                renamed.extend(resume_job(new, old, rerun));
            } else if let Some(old) = old.iter().find(|it| it.kind == next.kind) {
                let pods = pods.get(name).map(Vec::as_slice).unwrap_or_default();
                if let Some(name) = kept_host_name(&next, old, pods) {
                    annotate(new, HOST_NAME, name);
                    new["spec"]["template"]["spec"]["hostname"] = json!(name);
                }
                // A stopped service starts in its pods after the apply, so that it keeps its files.
                let is_held = pods.iter().any(|it| it.annotation(HOLD).is_some());
                let again = !is_held && pods.iter().any(|it| needs_replacement(it, rerun));
                let count = reruns(&old.spec.template.metadata).wrapping_add(u32::from(again));
                set_reruns(&mut new["spec"]["template"], count);
            }
        }
        for (object, _) in &mut self.objects {
            follow_renames(object, &renamed);
        }
    }

    /// Warns of the services that always restart today, as under earlier releases, and never will.
    pub(crate) fn lost_restarts(&self, cluster: &[Object<'_>]) -> Vec<Remark> {
        let earlier = cluster
            .iter()
            .filter(|it| it.service().is_some() && restart(it).is_none());
        let earlier = BTreeSet::from_iter(earlier.map(Object::named));
        self.objects
            .iter()
            .map(|(new, at)| (Object::of(new), at))
            .filter(|it| restart(&it.0) == Some("no") && earlier.contains(&it.0.named()))
            .map(|(new, at)| {
                at.says(format!(
                    "{} will no longer be restarted when it exits, as in Docker. To keep its restarts, set restart: unless-stopped",
                    new.metadata.name
                ))
            })
            .collect()
    }
}

fn needs_replacement(pod: &Pod<'_>, rerun: Rerun) -> bool {
    let status = pod.status.container_statuses.first();
    let has_container = status.is_some_and(|it| it.container_id.is_some());
    match rerun {
        Rerun::Nothing => false,
        Rerun::Usual => has_exited(pod),
        Rerun::All => has_exited(pod) && !has_container,
    }
}

fn restart<'a>(workload: &Object<'a>) -> Option<&'a str> {
    workload.spec.template.annotation(RESTART)
}

fn by_service<'a, T>(
    objects: impl Iterator<Item = T>,
    name: fn(&T) -> Option<&'a str>,
) -> BTreeMap<&'a str, Vec<T>> {
    let mut all = BTreeMap::<&str, Vec<T>>::new();
    for object in objects {
        if let Some(name) = name(&object) {
            all.entry(name).or_default().push(object);
        }
    }
    all
}

fn reruns(metadata: &Metadata<'_>) -> u32 {
    let count = metadata.annotations.get(RERUNS);
    count.and_then(|it| it.parse().ok()).unwrap_or(0)
}

fn set_reruns(object: &mut Value, count: u32) {
    if count > 0 {
        annotate(object, RERUNS, &count.to_string());
    }
}

/// Gives the Job's rendered name and its final one, each as `job/NAME`.
fn resume_job(new: &mut Value, old: &[Object<'_>], rerun: Rerun) -> Option<(String, String)> {
    let first = Metadata::of(new).name.to_owned();
    let (stem, version) = first.rsplit_once('-')?;
    let name = |count: u32| match count {
        0 => first.clone(),
        _ => format!("{stem}-{}", digest(&format!("{version} {count}"))),
    };
    let runs = old
        .iter()
        .filter(|it| it.metadata.name == name(reruns(&it.metadata)));
    let last = runs.max_by_key(|it| reruns(&it.metadata))?;
    let has_failed = last.status.holds("Failed") || last.status.holds("FailureTarget");
    let again = match rerun {
        Rerun::Nothing => false,
        Rerun::Usual => has_failed,
        Rerun::All => has_failed || last.status.holds("Complete"),
    };
    let count = reruns(&last.metadata).wrapping_add(u32::from(again));
    set_reruns(new, count);
    new["metadata"]["name"] = json!(name(count));
    Some((format!("job/{first}"), format!("job/{}", name(count))))
}

fn follow_renames(object: &mut Value, renamed: &BTreeMap<String, String>) {
    let Some(order) = Metadata::of(object).annotations.get(START_AFTER) else {
        return;
    };
    let waits = order.split(',').filter_map(|it| it.split_once('='));
    let waits = waits.map(|(name, condition)| {
        format!(
            "{}={condition}",
            renamed.get(name).map_or(name, String::as_str)
        )
    });
    let order = Vec::from_iter(waits).join(",");
    annotate(object, START_AFTER, &order);
}

/// A pod without a `hostname` has its own name as one, and may have named its data after it.
fn kept_host_name<'a>(new: &Object<'_>, old: &Object<'a>, pods: &[Pod<'a>]) -> Option<&'a str> {
    new.metadata.annotations.get(HOST_NAME)?;
    let has_own_name = |Pod { spec, .. }: &Pod<'_>| {
        spec.hostname.or(spec.hostname_override).is_none() && spec.host_network.is_none()
    };
    match (old.metadata.annotations.get(HOST_NAME), pods) {
        (None, [pod]) if has_own_name(pod) && writes(new).next().is_some() => {
            Some(pod.metadata.name)
        }
        (kept, _) => kept,
    }
}
