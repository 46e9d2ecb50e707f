//! Turns the plan of a restore into that of a rehearsal. Pure.
//!
//! Objects come by an allowlist. They lose their labels and annotations, by which operators would
//! publish, replicate or monitor them.

#[cfg(test)]
mod tests;

use super::{MADE_FOR, Options, Scope, WORKLOADS};
use crate::error::stored;
use crate::limits::REHEARSAL_NOTES;
use crate::restore::plan::{Action, Item, Plan};
use k8s_openapi::api::core::v1::{Namespace, PersistentVolumeClaim, Pod, Service};
use pontoon_api::internal::restart::STOPPED_WORKLOAD;
use pontoon_api::pod_metadata::MAX_RESTART_PERIOD;
use pontoon_api::sleep::SLEEP_AFTER;
use pontoon_api::start_order::{Dependency, START_AFTER};
use pontoon_objects::internal::container_dns::{NAMES, NETWORK_PREFIX, SPELLING_PREFIX};
use pontoon_objects::internal::scratch::{Changes, ORIGINAL, confine, list, retain, take};
use pontoon_objects::json::items;
use pontoon_objects::volumes::KEEP_DELETED;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// The resources that come along with [`WORKLOADS`].
const PASSIVE: [&str; 8] = [
    "configmaps",
    "limitranges",
    "namespaces",
    "persistentvolumeclaims",
    "resourcequotas",
    "secrets",
    "serviceaccounts",
    "services",
];

/// What a Service keeps. None of it opens a port or takes an address outside the cluster.
const OF_SERVICE: [&str; 7] = [
    "clusterIP",
    "externalName",
    "ports",
    "publishNotReadyAddresses",
    "selector",
    "sessionAffinity",
    "type",
];

/// What a pod loses, because its volumes choose its node and admission gives its priority.
const PLACEMENT: [&str; 8] = [
    "nodeName",
    "preemptionPolicy",
    "priority",
    "priorityClassName",
    "readinessGates",
    "schedulerName",
    "schedulingGates",
    "topologySpreadConstraints",
];

/// `uid` is that of the scratch namespace. The error says why the rehearsal fails.
pub(super) fn rewrite(
    plan: &mut Plan,
    original: &str,
    uid: &str,
    options: &Options,
) -> Result<Scope, String> {
    let mut notes = select(plan, options)?;
    // After a restore, a service that has run does not wait for a stopped one either.
    let present = plan
        .items
        .iter()
        .filter(|it| it.body["metadata"]["annotations"][STOPPED_WORKLOAD].is_null());
    let names: BTreeSet<String> = present.map(reference).collect();
    let (mut scope, mut emptied) = (Scope::default(), None);
    for item in &mut plan.items {
        let (name, runs) = (reference(item), is_workload(item));
        if runs {
            let changes = rewrite_workload(item, &names);
            if changes.has_host_image && !options.allows_host_image {
                return Err(format!(
                    "{name} has image: host, so its copy could change the files of a node, also the original's. Add --allow-host-image if it writes only to its volumes, or --skip {name}"
                ));
            }
            notes.extend(describe(&name, &changes));
            emptied = emptied.or(changes
                .emptied
                .first()
                .map(|it| format!("volume {it} of {name}")));
            scope.workloads += 1;
        } else if item.is::<Service>() {
            rewrite_service(&mut item.body);
        } else if let Some(restore) = &mut item.restore {
            let source = &mut restore.source;
            source.reclaim_policy = "Delete".into();
            source
                .attributes
                .insert(KEEP_DELETED.into(), "false".into());
            source.attributes.insert(MADE_FOR.into(), uid.into());
            scope.volumes += 1;
            scope.bytes = scope.bytes.saturating_add(source.copy.bytes);
            if source.backup != plan.backup {
                notes.push(format!(
                    "The copy of {name} is from backup {}",
                    source.backup
                ));
            }
            retain(&mut item.body, "/spec", |it| !it.starts_with("dataSource"));
        }
        rewrite_metadata(item, original);
    }
    if scope.workloads == 0 {
        return Err(
            "nothing would be tested: the backup has no workload to run in this namespace".into(),
        );
    }
    if !options.command.is_empty() {
        scope.check = Some(place_of_check(&plan.items, options)?);
    } else if let Some(volume) = emptied.filter(|_| scope.volumes == 0) {
        return Err(format!(
            "no data would be tested: no PVC is restored, and {volume} would be empty. If it needs no data, give a check command"
        ));
    }
    let more = notes.len().saturating_sub(REHEARSAL_NOTES);
    notes.truncate(REHEARSAL_NOTES);
    notes.extend((more > 0).then(|| format!("{more} more notes are not shown")));
    scope.notes = notes.iter().map(|it| stored(it) + ".").collect();
    scope.backup.clone_from(&plan.backup);
    Ok(scope)
}

/// `KIND/NAME`.
pub(super) fn reference(item: &Item) -> String {
    format!("{}/{}", kind(item), item.name())
}

fn kind(item: &Item) -> String {
    match item.is::<PersistentVolumeClaim>() {
        true => "pvc".to_owned(),
        false => item.body["kind"]
            .as_str()
            .unwrap_or("")
            .to_ascii_lowercase(),
    }
}

fn is_workload(item: &Item) -> bool {
    item.key()
        .is_some_and(|key| WORKLOADS.iter().any(|it| *it.1 == *key.resource))
}

/// Removes the items that stay out, and gives a note for each kind of them.
fn select(plan: &mut Plan, options: &Options) -> Result<Vec<String>, String> {
    let mut unused: BTreeSet<&String> = options.skip.iter().collect();
    let mut left_out = BTreeMap::<String, Vec<String>>::new();
    for item in std::mem::take(&mut plan.items) {
        let name = reference(&item);
        let is_skipped = unused.remove(&name);
        let is_wanted = if item.is::<PersistentVolumeClaim>() {
            let is_enabled =
                item.body["metadata"]["annotations"]["backup.pontoon/enabled"] != "false";
            is_enabled && (item.lacks_data || item.restore.is_some())
        } else {
            is_workload(&item)
                || item
                    .key()
                    .is_some_and(|it| PASSIVE.contains(&&*it.resource))
        };
        if is_skipped || !is_wanted || item.action != Action::Create {
            left_out
                .entry(kind(&item))
                .or_default()
                .push(item.name().to_owned());
        } else if item.lacks_data {
            return Err(format!(
                "backup {} has no crash-consistent copy of {name}: {}. With --skip {name}, its pods get an empty directory",
                plan.backup,
                item.notes.join(" ")
            ));
        } else {
            plan.items.push(item);
        }
    }
    if let Some(name) = unused.first() {
        return Err(format!(
            "--skip names {name}, which the backup does not have"
        ));
    }
    Ok(left_out
        .iter()
        .map(|(kind, names)| format!("Left out: {kind} {}", names.join(", ")))
        .collect())
}

fn rewrite_metadata(item: &mut Item, original: &str) {
    let (is_namespace, is_pod) = (item.is::<Namespace>(), item.is::<Pod>());
    let body = &mut item.body;
    take(body, "", "status");
    retain(body, "/metadata", |it| {
        ["name", "namespace", "labels", "annotations"].contains(&it)
    });
    if !is_pod {
        // What Pod Security refuses to the original, it refuses to the copy. Compose's DNS
        // names stay, and do not reach beyond a scratch namespace.
        retain(body, "/metadata/labels", |it| {
            let kept = [
                "pod-security.kubernetes.io/enforce",
                NETWORK_PREFIX,
                SPELLING_PREFIX,
            ];
            kept.iter().any(|prefix| it.starts_with(prefix))
        });
        retain(body, "/metadata/annotations", |it| {
            [
                START_AFTER,
                NAMES,
                "pontoon/all-ports",
                "kubernetes.io/service-account.name",
            ]
            .contains(&it)
        });
    }
    if is_namespace {
        take(body, "", "spec");
        body["metadata"]["annotations"][ORIGINAL] = original.into();
    }
}

fn rewrite_service(service: &mut Value) {
    retain(service, "/spec", |it| OF_SERVICE.contains(&it));
    if service["spec"]["type"] != "ExternalName" {
        service["spec"]["type"] = "ClusterIP".into();
    }
    for port in list(service, "/spec/ports") {
        take(port, "", "nodePort");
    }
}

fn rewrite_workload(item: &mut Item, names: &BTreeSet<String>) -> Changes {
    let (is_pod, body) = (item.is::<Pod>(), &mut item.body);
    take(body, "/spec", "paused");
    if body["metadata"]["annotations"][SLEEP_AFTER].is_string() && body["spec"]["replicas"] == 0 {
        body["spec"]["replicas"] = 1.into();
    }
    for template in list(body, "/spec/volumeClaimTemplates") {
        retain(template, "/metadata", |it| it == "name");
    }
    trim_start_order(body, names);
    let pod = if is_pod {
        body
    } else {
        &mut body["spec"]["template"]
    };
    trim_start_order(pod, names);
    take(pod, "/metadata", "finalizers");
    // These labels keep the writers of a host path apart, in all namespaces.
    retain(pod, "/metadata/labels", |it| {
        !it.starts_with("path.compose.pontoon/")
    });
    retain(pod, "/metadata/annotations", |it| {
        !it.contains("backup.pontoon/") && !it.starts_with("prometheus.io/")
    });
    // A client that crashes until its database is restored must not back off for minutes.
    pod["metadata"]["annotations"][MAX_RESTART_PERIOD] = "10s".into();
    // Nor must it give up.
    let restart = pod["metadata"]["annotations"].get_mut("pontoon/restart");
    if let Some(restart) = restart.filter(|it| **it != "always") {
        *restart = "on-failure".into();
    }
    retain(pod, "/spec", |it| !PLACEMENT.contains(&it));
    retain(pod, "/spec/affinity", |it| it == "nodeAffinity");
    confine(&mut pod["spec"], &|claim| {
        names.contains(&format!("pvc/{claim}"))
    })
}

/// Nothing waits for what is left out, such as the Job of a migration.
fn trim_start_order(object: &mut Value, names: &BTreeSet<String>) {
    let Some(Value::String(order)) = take(object, "/metadata/annotations", START_AFTER) else {
        return;
    };
    let is_present = |text: &&str| {
        Dependency::parse(text.trim()).is_ok_and(|it| names.contains(&it.to_string()))
    };
    let kept: Vec<&str> = order.split(',').filter(is_present).collect();
    if !kept.is_empty() {
        object["metadata"]["annotations"][START_AFTER] = kept.join(",").into();
    }
}

fn describe(name: &str, changes: &Changes) -> Vec<String> {
    let parts = [
        ("gets an empty directory for", &changes.emptied),
        ("runs without", &changes.removed),
    ];
    let parts = parts.into_iter().filter(|it| !it.1.is_empty());
    let notes = parts.map(|(words, all)| {
        format!(
            "{name} {words} {}",
            Vec::from_iter(all.iter().map(String::as_str)).join(", ")
        )
    });
    let host = changes
        .has_host_image
        .then(|| format!("{name} has the files of its node"));
    notes.chain(host).collect()
}

fn pod_spec(item: &Item) -> &Value {
    item.body
        .pointer("/spec/template/spec")
        .unwrap_or(&item.body["spec"])
}

/// By default it is the first container of the only workload, or of the only one with a PVC.
fn place_of_check(all: &[Item], options: &Options) -> Result<(String, String), String> {
    let mut chosen: Vec<&Item> = all.iter().filter(|it| is_workload(it)).collect();
    let names = Vec::from_iter(chosen.iter().copied().map(reference)).join(", ");
    if !options.workload.is_empty() {
        chosen.retain(|it| reference(it) == options.workload);
    } else if chosen.len() > 1 {
        chosen.retain(|item| {
            !item.body["spec"]["volumeClaimTemplates"][0].is_null()
                || items(&pod_spec(item)["volumes"])
                    .any(|it| it["persistentVolumeClaim"].is_object())
        });
    }
    let [item] = chosen[..] else {
        return Err(format!(
            "--in must name the workload for the check, one of: {names}"
        ));
    };
    let (name, wanted) = (reference(item), options.container.as_str());
    let containers = ["containers", "initContainers"]
        .into_iter()
        .flat_map(|it| items(&pod_spec(item)[it]));
    let container = containers
        .filter_map(|it| it["name"].as_str())
        .find(|it| wanted.is_empty() || *it == wanted);
    let container = container.ok_or_else(|| format!("{name} has no container {wanted:?}"))?;
    Ok((name, container.to_owned()))
}
