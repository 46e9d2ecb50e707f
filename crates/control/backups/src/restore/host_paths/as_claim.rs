//! Puts the copy of a host path into a new PVC, so that nothing writes to the original's. Pure.

use super::{judge_copy, keep_of, pairs, source};
use crate::claims;
use crate::error::{readable, stored};
use crate::host_paths::index::template;
use crate::host_paths::{name_of, recorded};
use crate::records::{HostPath, Purpose, Source};
use crate::restore::plan::{Action, Item, Plan};
use k8s_openapi::api::core::v1::{Namespace, Pod};
use pontoon_api::volume::host_paths::{self, Coverage, overlap};
use pontoon_objects::Request;
use pontoon_objects::internal::scratch::is_scratch;
use pontoon_state::{Key, View};
use pontoon_volume_control::internal::operations::new_volume_name;
use pontoon_wire::internal::pontoon::v1 as wire;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

/// The new PVC for each included path. It is `None` if no node or several nodes have a copy.
type Substitutes = BTreeMap<String, Option<Item>>;

/// The item for a PVC that does not exist.
pub(super) fn item(
    key: &Key,
    place: &HostPath,
    source: Source,
    asked: &wire::RestoreRequest,
    request: &Request,
) -> Item {
    let size = format!("{}Mi", source.copy.bytes.div_ceil(1 << 20).max(1));
    let uid = request.entropy().uuid().to_string();
    let mut restore = crate::restore::new_restore(
        Purpose::Create,
        source,
        &place.node,
        new_volume_name(request),
    );
    (restore.claim_uid, restore.group) = (uid.clone(), uid.clone());
    restore.wished_node.clone_from(&asked.node);
    Item {
        target: Some(claims::target(key)),
        body: json!({
            "apiVersion": "v1", "kind": "PersistentVolumeClaim",
            "metadata": {"namespace": &*key.namespace, "name": &*key.name},
            "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": size}}},
        }),
        uid,
        notes: vec![format!("It gets the copy of {place}.")],
        restore: Some(restore),
        ..Item::default()
    }
}

/// For a namespace under a new name: its workloads get PVCs in place of their included host paths.
/// Where no PVC can stand in, the mount becomes read-only.
pub(crate) fn substitute(
    view: &View,
    plan: &mut Plan,
    asked: &wire::RestoreRequest,
    request: &Request,
) {
    if !asked.claim.is_empty() || asked.new_name.is_empty() || asked.new_name == asked.namespace {
        return;
    }
    let mut all = substitutes(view, plan, asked, request);
    for item in &mut plan.items {
        if item.action == Action::Create && item.is_workload() {
            redirect(item, &mut all, is_scratch(&asked.new_name));
        }
    }
    let has_custom = plan.items.iter().any(Item::is_custom);
    if let Some(namespace) = plan.items.iter_mut().find(|it| it.is::<Namespace>())
        && has_custom
        && (!all.is_empty() || has_writer(view, &asked.namespace))
    {
        let note = "WARNING: Pods that an operator makes from custom resources still get the original's host paths.";
        namespace.notes.push(note.into());
    }
    for mut item in all.into_values().flatten() {
        // A restore that is run again finds its PVC.
        if item.key().is_some_and(|it| view.get(&it).is_some()) {
            continue;
        }
        if let Some(own) = &mut item.restore {
            let mut others = plan.items.iter().flat_map(|it| &it.restore);
            if let Some(partner) =
                others.find(|it| own.source.copy.captured_with.contains(&it.source.series))
            {
                own.group.clone_from(&partner.group);
                if own.source.backup != partner.source.backup {
                    item.notes.push(format!(
                        "WARNING: It may not match {}, whose copy is from another backup.",
                        partner.source.series
                    ));
                }
            }
        }
        judge_copy(&mut item, &plan.backup, asked);
        plan.items.push(item);
    }
}

fn substitutes(
    view: &View,
    plan: &Plan,
    asked: &wire::RestoreRequest,
    request: &Request,
) -> Substitutes {
    let (mut all, lineage) = (Substitutes::new(), plan.lineage.clone().unwrap_or_default());
    for (name, place, mut series) in recorded(view, Some(&asked.namespace)) {
        keep_of(&lineage, &mut series);
        if series.entry(&plan.backup).is_some()
            && let Some(source) = source(
                &name,
                &series,
                pairs::backup_for(plan, &name),
                asked.allow_inconsistent,
            )
        {
            let key = claims::key(&format!(
                "{}/hostpath-{}",
                asked.new_name,
                name_of(&name).unwrap_or_default()
            ));
            let item = item(&key, &place, source, asked, request);
            all.entry(place.path)
                .and_modify(|it| *it = None)
                .or_insert(Some(item));
        }
    }
    let workloads = plan.items.iter().filter(|it| it.is_workload());
    for (_, pod) in workloads.filter_map(|it| template(&it.body)) {
        for mount in host_paths::of(&pod) {
            if mount.coverage != Coverage::NotRequested
                && !host_paths::is_system(Path::new(&mount.path))
            {
                all.entry(mount.path).or_default();
            }
        }
    }
    all
}

fn has_writer(view: &View, namespace: &str) -> bool {
    let pods = view.of::<Pod>().list(Some(namespace));
    let mut mounts = Vec::new();
    for pod in pods.filter_map(|it| readable(it.object().content::<Pod>())) {
        mounts.extend(host_paths::of(&pod));
    }
    mounts.iter().any(|it| it.is_writable)
}

/// A rehearsal gets empty directories for the host paths that are left, and may write to those.
fn redirect(workload: &mut Item, all: &mut Substitutes, is_rehearsal: bool) {
    let Some((pointer, pod)) = template(&workload.body) else {
        return;
    };
    let Some(spec) = workload.body.pointer_mut(&format!("{pointer}/spec")) else {
        return;
    };
    let mut replaced = Vec::new();
    for mount in host_paths::of(&pod) {
        let (name, path) = (mount.volume.as_str(), stored(&mount.path));
        let is_shared = mount.is_writable && !is_rehearsal;
        if let Some(Some(claim)) = all.get(&mount.path) {
            for volume in members(spec, "volumes").filter(|it| it["name"] == name) {
                *volume =
                    json!({"name": name, "persistentVolumeClaim": {"claimName": claim.name()}});
            }
            workload.notes.push(format!(
                "It gets PVC {} in place of host path {path}.",
                claim.name()
            ));
            replaced.push(mount.path.clone());
        } else if is_shared && all.keys().any(|it| overlap(it, &mount.path)) {
            for list in ["initContainers", "containers"] {
                let mounts = members(spec, list).flat_map(|it| members(it, "volumeMounts"));
                mounts
                    .filter(|it| it["name"] == name)
                    .for_each(|it| it["readOnly"] = true.into());
            }
            workload.notes.push(format!(
                "It gets the original's host path {path} read-only."
            ));
        } else if is_shared {
            workload.notes.push(format!(
                "WARNING: It writes to the original's host path {path}, which is in no backup. Two writers can corrupt its data: stop the original first, or include the path with the annotation backup.pontoon/host-paths and make a new backup."
            ));
        }
    }
    let pod = template(&workload.body).map(|it| Arc::new(it.1));
    for path in replaced {
        if let Some(Some(claim)) = all.get_mut(&path) {
            claim.pods.extend(pod.clone());
        }
    }
}

fn members<'a>(object: &'a mut Value, list: &'static str) -> impl Iterator<Item = &'a mut Value> {
    object
        .get_mut(list)
        .and_then(Value::as_array_mut)
        .into_iter()
        .flatten()
}
