//! VolumeAttachments: a CSI volume is attached to the nodes of its pods. The driver's attacher
//! does the work, and holds each object with a finalizer until the volume is detached.
//!
//! Invariants:
//! - a volume for one node gets an attachment only when it has no other;
//! - an attachment goes only when its node has unmounted the volume, is out of service, or is
//!   deleted. Time is no reason: a silent node may still write.

use super::{Claim, Editable, Volume, claim_keys, possible_users, with_claims};
use crate::controller::{Context, Controller, Intent, Plan, PlanError};
use crate::limits::ATTACHMENT_WAIT_PERIOD;
use crate::node_health::NodeHealth;
use crate::pod;
use crate::summaries::{Binding, may};
use k8s_openapi::api::core::v1::{Node, PersistentVolume, PersistentVolumeClaim, Pod};
use k8s_openapi::api::storage::v1::{CSIDriver, VolumeAttachment};
use pontoon_api::Resource as _;
use pontoon_api::volume::{self, local};
use pontoon_objects::internal::trial::is_trial;
use pontoon_objects::summaries::PodSummary;
use pontoon_state::{Change, Key, Object, ObjectRef, Stored, View};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use std::collections::BTreeSet;
use std::sync::Arc;

/// As an annotation, the volume's name in `volumesInUse`. As a label, the digest of that name.
const VOLUME: &str = "pontoon/volume";
/// The label with the digest of the node's name.
const NODE: &str = "pontoon/node-digest";

type Attachment = Editable<VolumeAttachment>;

/// Attaches for the key of a volume, and detaches for the key of an attachment.
#[derive(Debug, Clone, Copy)]
pub struct AttachController;

/// A volume that needs attaching, as its driver knows it.
struct Disk {
    driver: String,
    handle: String,
    is_shared: bool,
}

impl Controller for AttachController {
    fn name(&self) -> &'static str {
        "attachdetach-controller"
    }

    fn wakes(&self, change: &Change, view: &View, wake: &mut dyn FnMut(Key)) {
        let object = change.object();
        // A claim that cannot be read names no volume. Its own plan reports the error.
        let volume_of = |claim: &Key| volume_of(view, claim).unwrap_or_default();
        match &*object.key.resource {
            PersistentVolume::RESOURCE if may_attach(view, object) => wake(object.key.clone()),
            PersistentVolumeClaim::RESOURCE => volume_of(&object.key).into_iter().for_each(wake),
            CSIDriver::RESOURCE => self.keys(view).into_iter().for_each(wake),
            Node::RESOURCE => wake_node(view, &object.key.name, wake),
            Pod::RESOURCE => {
                if let Some(node) = &object.meta.node
                    && let Ok(Some(pod)) = with_claims(view, object)
                {
                    claim_keys(&pod)
                        .filter_map(|claim| volume_of(&claim))
                        .for_each(&mut *wake);
                    if change.after.is_none() || has_ended(&pod) {
                        wake_node(view, node, wake);
                    }
                }
            }
            VolumeAttachment::RESOURCE => {
                wake(object.key.clone());
                Attachment::of(object)
                    .iter()
                    .map(Attachment::volume_key)
                    .for_each(wake);
            }
            _ => {}
        }
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        let volumes = view
            .list(PersistentVolume::RESOURCE, None)
            .filter(|it| may_attach(view, it));
        volumes
            .chain(view.list(VolumeAttachment::RESOURCE, None))
            .map(|it| it.key.clone())
            .collect()
    }

    fn plan(&self, view: &View, key: &Key, _: &Context<'_>) -> Result<Plan, PlanError> {
        match view.get(key) {
            // The original has the disks.
            _ if is_trial(view) => Ok(Plan::default()),
            Some(base) if key.is::<PersistentVolume>() => attach(view, &Volume::of(base)?),
            Some(base) if !base.meta.deleting => detach(view, &Attachment::of(base)?),
            _ => Ok(Plan::default()),
        }
    }
}

fn attach(view: &View, volume: &Volume) -> Result<Plan, PlanError> {
    let mut plan = Plan::default();
    let Some(disk) = Disk::of(view, volume)? else {
        return Ok(plan);
    };
    let present = disk
        .attachments(view)
        .map(Attachment::of)
        .collect::<Result<Vec<_>, _>>()?;
    let mut nodes: BTreeSet<&str> = present.iter().map(Attachment::node).collect();
    for (pod, node) in users(view, volume)? {
        let own = present.iter().find(|it| it.node() == node);
        let obstacle = match (own, nodes.first()) {
            (Some(own), _) => own.trouble(),
            _ if nodes.contains(node) => None,
            (None, Some(other)) if !disk.is_shared => Some(format!(
                "Multi-Attach error: node {other:?} has the volume: {}",
                present.first().and_then(Attachment::trouble).as_deref().unwrap_or(
                    "end its pods there; if that node is down, switch it off and give it the taint node.kubernetes.io/out-of-service"
                )
            )),
            _ if in_service(view, node)?.is_none() => Some(format!("node {node:?} is out of service")),
            _ => {
                nodes.insert(node);
                plan.writes.push(Intent::Create(disk.attachment(&volume.base.key.name, node)));
                None
            }
        };
        if let Some(why) = obstacle {
            let message = format!("volume {:?}: {why}", volume.base.key.name);
            plan.warn(&pod.object(), "FailedAttachVolume", message);
            plan.look_again(ATTACHMENT_WAIT_PERIOD);
        }
    }
    Ok(plan.only_while(&volume.base))
}

fn detach(view: &View, attachment: &Attachment) -> Result<Plan, PlanError> {
    let mut plan = Plan::default();
    // Attachments of others have no such annotation.
    let Some(name) = volume::annotation(&attachment.object.metadata, VOLUME) else {
        return Ok(plan);
    };
    let status = in_service(view, attachment.node())?.and_then(|node| node.status);
    let in_use = status
        .and_then(|status| status.volumes_in_use)
        .unwrap_or_default();
    if in_use.iter().any(|it| it == name) {
        return Ok(plan);
    }
    let wanted = wanted_on(view, attachment.node(), name)?;
    // Two PersistentVolumes with one handle may have raced. Then an unused attachment gives way.
    if wanted.is_some_and(|disk| {
        disk.is_shared
            || disk
                .attachments(view)
                .filter(|it| !it.meta.deleting)
                .count()
                == 1
    }) {
        return Ok(plan);
    }
    plan.writes.push(Intent::delete(&attachment.base));
    let node = view.get(&Key::of::<Node>("", attachment.node()));
    plan.writes.extend(node.cloned().map(Intent::Unchanged));
    Ok(plan)
}

/// The disk of this name, if a pod of the node needs it.
fn wanted_on(view: &View, node: &str, name: &str) -> Result<Option<Disk>, PlanError> {
    for pod in view.of::<Pod>().on_node(node) {
        if pod.summary::<PodSummary>()?.claims.is_empty() {
            continue;
        }
        let pod = pod.content()?;
        for claim in claim_keys(&pod).filter(|_| !has_ended(&pod)) {
            if let Some(key) = volume_of(view, &claim)?
                && let Some(volume) = Volume::get(view, &key)?
                && let Some(disk) = Disk::of(view, &volume)?
                && disk.unique_name() == name
            {
                return Ok(Some(disk));
            }
        }
    }
    Ok(None)
}

/// The pods that want the volume, each with its node.
fn users<'a>(
    view: &'a View,
    volume: &Volume,
) -> Result<Vec<(Stored<'a, Pod>, &'a str)>, PlanError> {
    let claim = volume
        .claim_key()
        .map(|key| Claim::get(view, &key))
        .transpose()?
        .flatten();
    let is_bound = |claim: &Claim| {
        volume.is_for(claim) && claim.volume_key().as_ref() == Some(&volume.base.key)
    };
    let Some(claim) = claim.filter(is_bound) else {
        return Ok(Vec::new());
    };
    let users = possible_users(view, &claim.base.key)?
        .into_iter()
        .filter(|(base, pod)| {
            !base.meta().deleting
                && !has_ended(pod)
                && claim_keys(pod).any(|key| key == claim.base.key)
        });
    Ok(users
        .filter_map(|(base, _)| Some((base, base.meta().node.as_deref()?)))
        .collect())
}

fn has_ended(pod: &Pod) -> bool {
    pod::is_terminal(pod) || pod.metadata.deletion_grace_period_seconds == Some(0)
}

fn in_service(view: &View, node: &str) -> Result<Option<Node>, PlanError> {
    match view.of::<Node>().find("", node) {
        Some(node) if !node.summary::<NodeHealth>()?.is_out_of_service() => {
            Ok(Some(node.decode()?))
        }
        _ => Ok(None),
    }
}

fn may_attach(view: &View, volume: &Arc<Object>) -> bool {
    !volume.meta.labels.contains_key(local::NODE) && may(view, volume, Binding::is_csi)
}

fn volume_of(view: &View, claim: &Key) -> Result<Option<Key>, PlanError> {
    let key = Claim::get(view, claim)?.and_then(|it| it.volume_key());
    Ok(key.filter(|key| view.get(key).is_some_and(|it| may_attach(view, it))))
}

fn wake_node(view: &View, node: &str, wake: &mut dyn FnMut(Key)) {
    view.of::<VolumeAttachment>()
        .labelled(None, NODE, &label(node))
        .for_each(|it| wake(it.key().clone()));
}

/// A label value for a text of any length.
fn label(text: &str) -> String {
    hex::encode(&Sha256::digest(text)[..16])
}

impl Disk {
    fn of(view: &View, volume: &Volume) -> Result<Option<Self>, PlanError> {
        let Some(spec) = &volume.object.spec else {
            return Ok(None);
        };
        let Some(source) = spec.csi.as_ref().filter(|it| it.driver != local::DRIVER) else {
            return Ok(None);
        };
        let driver = view.read(&ObjectRef::<CSIDriver>::new("", &source.driver))?;
        let required = driver.and_then(|it| it.spec.attach_required);
        Ok(required.unwrap_or(true).then(|| Self {
            driver: source.driver.clone(),
            handle: source.volume_handle.clone(),
            is_shared: spec
                .access_modes
                .iter()
                .flatten()
                .any(|mode| mode.ends_with("Many")),
        }))
    }

    fn unique_name(&self) -> String {
        format!("kubernetes.io/csi/{}^{}", self.driver, self.handle)
    }

    fn attachments<'a>(&self, view: &'a View) -> impl Iterator<Item = &'a Arc<Object>> + use<'a> {
        view.labelled(
            VolumeAttachment::RESOURCE,
            None,
            VOLUME,
            &label(&self.unique_name()),
        )
    }

    /// It has the name that Kubernetes gives it, because some drivers compute that name.
    fn attachment(&self, volume: &str, node: &str) -> Value {
        let digest = Sha256::digest(format!("{}{}{node}", self.handle, self.driver));
        json!({
            "apiVersion": "storage.k8s.io/v1",
            "kind": "VolumeAttachment",
            "metadata": {
                "name": format!("csi-{}", hex::encode(digest)),
                "labels": {VOLUME: label(&self.unique_name()), NODE: label(node)},
                "annotations": {VOLUME: self.unique_name()},
            },
            "spec": {"attacher": self.driver, "nodeName": node, "source": {"persistentVolumeName": volume}},
        })
    }
}

impl Attachment {
    fn node(&self) -> &str {
        &self.object.spec.node_name
    }

    fn volume_key(&self) -> Key {
        let name = self.object.spec.source.persistent_volume_name.as_deref();
        Key::of::<PersistentVolume>("", name.unwrap_or_default())
    }

    fn trouble(&self) -> Option<String> {
        let status = self.object.status.clone().unwrap_or_default();
        if !self.base.meta.deleting {
            return status.attach_error?.message;
        }
        Some(match status.detach_error.and_then(|error| error.message) {
            Some(error) => format!("it cannot be detached: {error}"),
            None => format!("waiting for {} to detach it", self.object.spec.attacher),
        })
    }
}
