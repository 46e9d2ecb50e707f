//! The writes of each step of a restore. A step is one transaction with its record.

use crate::claims;
use crate::error::conflict;
use crate::records::{self, Fill, Job, ONLY, Purpose, Restore, Series, Stage, State};
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim};
use pontoon_api::deletion::Options;
use pontoon_api::volume::{self, local};
use pontoon_objects::{Draft, Stop};
use pontoon_state::{Key, Object};
use serde_json::{Value, json};
use std::sync::Arc;

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Step {
    /// Says what the restore waits for.
    Wait(String),
    /// Makes a volume on this node, which the node does not make empty.
    Place(String),
    /// Gives the node its job.
    Start,
    /// The job is gone without a result.
    Reopen,
    /// The job has failed, and another will follow unless it was to replace a volume.
    Fail {
        error: String,
        is_damaged: bool,
    },
    /// The volume is filled, in this directory. The claim names it from here on.
    Switch(String),
    /// Deletes those of these pods that a controller makes again.
    EndPods(Vec<Arc<Object>>),
    /// Lets the claim bind.
    Confirm,
    GiveUp(String),
    Forget,
}

impl Step {
    pub(crate) fn draft(
        &self,
        draft: &mut Draft<'_>,
        path: &str,
        mut restore: Restore,
    ) -> Result<(), Stop> {
        restore.waiting.clear();
        match self {
            Self::Wait(why) => restore.waiting.clone_from(why),
            Self::Place(node) => place(draft, path, &mut restore, node)?,
            Self::Start => start(draft, path, &mut restore)?,
            Self::Reopen => restore.stage = Stage::Open,
            Self::Fail { error, .. } | Self::GiveUp(error) => {
                tracing::warn!(claim = path, error, "a restore has failed");
                if restore.failures == 0
                    && matches!(self, Self::Fail { is_damaged, .. } if *is_damaged)
                {
                    report_damage(draft, &restore.source.series, error);
                }
                restore.error.clone_from(error);
                restore.failures = restore.failures.saturating_add(1);
                restore.failed = draft.request.now.as_second();
                restore.stage = Stage::Open;
                if matches!(self, Self::GiveUp(_)) || restore.purpose == Purpose::Replace {
                    drop_volume(draft, &restore)?;
                    restore.stage = Stage::GivenUp;
                }
            }
            Self::Switch(directory) => match claims::volume_named(draft.view, &restore.volume) {
                None => restore.stage = Stage::Open,
                Some(volume) if !local::awaits_data(&volume) => {
                    return confirm(draft, path, &restore, directory);
                }
                Some(_) => switch(draft, path, &mut restore, directory)?,
            },
            Self::EndPods(pods) => end_pods(draft, &mut restore, pods)?,
            Self::Confirm => {
                if let Stage::Switched { directory, .. } = &restore.stage {
                    return confirm(draft, path, &restore, directory);
                }
            }
            Self::Forget => {
                records::remove::<Restore>(draft, path);
                return Ok(());
            }
        }
        records::put(draft, path, &restore);
        Ok(())
    }
}

/// A node's word raises the alarm. The check that follows reads everything, and confirms or ends it.
fn report_damage(draft: &mut Draft<'_>, series: &str, error: &str) {
    if records::get::<Series>(draft.view, series).is_some() {
        records::change(draft, series, |it: &mut Series| it.damage = error.into());
        records::change(draft, ONLY, |it: &mut State| it.check.requested += 1);
    }
}

pub(super) fn volume_name(draft: &Draft<'_>) -> String {
    format!("pvc-{}", draft.request.entropy().uuid())
}

fn volume_key(name: &str) -> Key {
    Key::of::<PersistentVolume>("", name)
}

/// Until it is confirmed, the volume names the claim without its uid and takes its data along. So
/// it binds to nothing else, and its node removes what it has filled when it is deleted.
fn place(draft: &mut Draft<'_>, path: &str, restore: &mut Restore, node: &str) -> Result<(), Stop> {
    if restore.node.is_some() {
        drop_volume(draft, restore)?;
        restore.volume = volume_name(draft);
    }
    let claim = draft.current(&claims::target(&claims::key(path)))?;
    let claim: PersistentVolumeClaim = claim.object.decode()?;
    let bytes = restore
        .source
        .capacity
        .max(volume::requested(&claim).units());
    let mut attributes = restore.source.attributes.clone();
    attributes.insert(local::SOURCE.into(), "backup".into());
    let only = json!({"key": "metadata.name", "operator": "In", "values": [node]});
    let volume = json!({
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {
            "name": restore.volume,
            "labels": {local::NODE: node},
            "annotations": {volume::PROVISIONED_BY: local::DRIVER},
            "finalizers": [local::FINALIZER],
        },
        "spec": {
            "accessModes": claim.spec.as_ref().map(|spec| &spec.access_modes),
            "capacity": {"storage": pontoon_api::quantity::Quantity::from_bytes(bytes).to_string()},
            "claimRef": {
                "apiVersion": "v1", "kind": "PersistentVolumeClaim",
                "namespace": claim.metadata.namespace, "name": claim.metadata.name,
            },
            "csi": {"driver": local::DRIVER, "volumeHandle": restore.volume, "volumeAttributes": attributes},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchFields": [only]}]}},
            "persistentVolumeReclaimPolicy": "Delete",
            "storageClassName": volume::class_of_claim(&claim),
        },
    });
    draft.create(&claims::target(&volume_key(&restore.volume)), volume)?;
    restore.node = Some(node.to_owned());
    Ok(())
}

fn start(draft: &mut Draft<'_>, path: &str, restore: &mut Restore) -> Result<(), Stop> {
    let volume = claims::volume_named(draft.view, &restore.volume);
    let volume = volume.ok_or_else(|| conflict("the volume is gone"))?;
    let source = &restore.source;
    let bytes = local::confirmed(&volume).unwrap_or_else(|| volume::capacity(&volume).units());
    let job = Job {
        node: restore.node.clone().unwrap_or_default(),
        volume: restore.volume.clone(),
        claim: path.to_owned(),
        claim_uid: restore.claim_uid.clone(),
        series: source.series.clone(),
        master_key: source.master_key.clone(),
        fill: Some(Fill {
            snapshot: source.copy.snapshot.clone(),
            bytes: bytes.unsigned_abs(),
            enforce_size: (source.attributes.get(local::ENFORCE_SIZE))
                .is_none_or(|it| it != "false"),
        }),
        ..Job::default()
    };
    let id = format!("restore-{:016x}", draft.request.entropy().u64());
    records::put(draft, &id, &job);
    restore.stage = Stage::Filling(id);
    Ok(())
}

/// The former volume becomes Released and keeps its data. Only that of a deleted node goes.
fn switch(
    draft: &mut Draft<'_>,
    path: &str,
    restore: &mut Restore,
    directory: &str,
) -> Result<(), Stop> {
    let target = claims::target(&claims::key(path));
    let current = draft.current(&target)?;
    let spec = current.object.content::<PersistentVolumeClaim>()?.spec;
    if let Some(former) = spec.and_then(|it| draft.view.get(&volume_key(&it.volume_name?)))
        && *former.key.name != restore.volume
        && is_abandoned(draft, former)
    {
        draft.remove(former);
    }
    let mut claim = current.value.clone();
    claim["spec"]["volumeName"] = restore.volume.as_str().into();
    claim["status"] = json!({"phase": "Pending"});
    if let Some(Value::Object(annotations)) = claim.pointer_mut("/metadata/annotations") {
        annotations.remove(super::objects::BIND_COMPLETED);
        annotations.remove(volume::SELECTED_NODE);
    }
    draft.amend(&target, &current, claim)?;
    restore.error.clear();
    restore.stage = Stage::Switched {
        directory: directory.to_owned(),
        pods: None,
    };
    Ok(())
}

fn end_pods(
    draft: &mut Draft<'_>,
    restore: &mut Restore,
    pods: &[Arc<Object>],
) -> Result<(), Stop> {
    for pod in pods.iter().filter(|pod| pod.controller().is_some()) {
        let target = claims::target(&pod.key);
        if let Ok(current) = draft.current(&target)
            && current.object.meta.uid == pod.meta.uid
        {
            draft.delete(&target, &current, Options::default(), None)?;
        }
    }
    if let Stage::Switched { pods: awaited, .. } = &mut restore.stage {
        *awaited = Some(pods.iter().map(|pod| pod.meta.uid.to_string()).collect());
    }
    Ok(())
}

fn confirm(
    draft: &mut Draft<'_>,
    path: &str,
    restore: &Restore,
    directory: &str,
) -> Result<(), Stop> {
    let Some(known) = claims::volume_named(draft.view, &restore.volume) else {
        let error = format!("volume {} was deleted", restore.volume);
        return Step::GiveUp(error).draft(draft, path, restore.clone());
    };
    let target = claims::target(&volume_key(&restore.volume));
    let current = draft.current(&target)?;
    let mut object = current.value.clone();
    let annotations = &mut object["metadata"]["annotations"];
    annotations[local::DIRECTORY] = directory.into();
    if local::awaits_data(&known) {
        annotations[local::BYTES] = volume::capacity(&known).units().to_string().into();
        let policy = restore.source.reclaim_policy.as_str();
        object["spec"]["persistentVolumeReclaimPolicy"] = policy.into();
    }
    draft.amend(&target, &current, object)?;
    records::remove::<Restore>(draft, path);
    tracing::info!(
        claim = path,
        backup = restore.source.backup,
        "a claim is restored"
    );
    Ok(())
}

/// Deletes the volume that was made for a restore. One that a claim has had stays.
pub(super) fn drop_volume(draft: &mut Draft<'_>, restore: &Restore) -> Result<(), Stop> {
    if !claims::volume_named(draft.view, &restore.volume).is_some_and(|it| local::awaits_data(&it))
    {
        return Ok(());
    }
    let target = claims::target(&volume_key(&restore.volume));
    let current = draft.current(&target)?;
    if is_abandoned(draft, current.object) {
        draft.remove(current.object);
    } else {
        draft.delete(&target, &current, Options::default(), None)?;
    }
    Ok(())
}

/// Whether a volume is on a node that was deleted, so that nobody would release its finalizer.
fn is_abandoned(draft: &Draft<'_>, volume: &Object) -> bool {
    let node = volume.meta.labels.get(local::NODE);
    node.is_some_and(|node| draft.view.get(&claims::node_key(node)).is_none())
}
