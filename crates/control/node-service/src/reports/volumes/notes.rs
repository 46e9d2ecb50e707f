//! The notes of a node about its local volumes. They change only that node, the volumes that are
//! labelled with it, and the conditions of the claims that have these volumes.

use crate::reports::Reporter;
use bytes::Bytes;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Node, PersistentVolume};
use pontoon_api::Resource as _;
use pontoon_api::quantity::Quantity;
use pontoon_api::volume::local;
use pontoon_csi::local::{DAMAGED, Faults, MISSING, Note, UNRESERVED, UNSIZED};
use pontoon_objects::VerbError;
use pontoon_objects::internal::{core_target, key_target};
use pontoon_objects::internal::{members, readable};
use pontoon_objects::volumes::{SPACE, owner};
use pontoon_state::{Key, View};
use pontoon_types::internal::conditions::{self, Conditions as _};
use pontoon_volume_control::internal::orders::{self, is_on};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use tonic::Status;

/// The reason of the events about kept data that goes early.
const GIVEN_UP: &str = "VolumeGivenUp";

impl Reporter {
    pub(crate) async fn take_volume_note(&self, node: &str, body: &[u8]) -> Result<Bytes, Status> {
        let note = serde_json::from_slice(body)
            .map_err(|error| Status::invalid_argument(error.to_string()))?;
        let answer = match note {
            Note::Report { space, faults } => {
                self.write_space(node, space).await?;
                self.write_faults(node, &faults).await?;
                Value::Null
            }
            Note::Found {
                name,
                names,
                directory,
                is_enforced,
            } => {
                let volume = super::forgotten::volume(node, &name, &names, &directory, is_enforced);
                json!(self.adopt(node, &name, volume).await?)
            }
            Note::GiveUp { name, why } => json!(self.give_up(node, &name, &why).await?),
            _ => return Err(Status::unimplemented("this server does not know the note")),
        };
        Ok(answer.to_string().into())
    }

    async fn write_space(&self, node: &str, space: Option<u64>) -> Result<(), VerbError> {
        let space = space.map(|bytes| Quantity::from_bytes(bytes.try_into().unwrap_or(i64::MAX)));
        let target = core_target(Node::RESOURCE, "", node).part("status");
        let written = self.write(|draft| {
            let current = draft.current(&target)?;
            let mut object = current.value.clone();
            let capacity = object.pointer_mut("/status/capacity");
            if let Some(capacity) = capacity.and_then(Value::as_object_mut) {
                match &space {
                    Some(space) => capacity.insert(SPACE.to_owned(), space.to_string().into()),
                    None => capacity.remove(SPACE),
                };
            }
            Ok(draft.amend(&target, &current, object)?)
        });
        written.await.map(drop)
    }

    /// The write before this one has brought the server's view up to date.
    async fn write_faults(&self, node: &str, faults: &Faults) -> Result<(), VerbError> {
        let (view, now, none) = (self.replica.view(), self.world.now(), BTreeMap::new());
        let volumes = view
            .of::<PersistentVolume>()
            .labelled(None, local::NODE, node);
        let volumes: Vec<Key> = volumes.map(|volume| volume.key().clone()).collect();
        for volume in volumes {
            let faults = faults.get(&*volume.name).unwrap_or(&none);
            let changed = |view: &View| {
                let claim = owner(view, &own_volume(view, node, &volume)?)?;
                let mut object = readable(view.get(&claim)?.value())?;
                set_faults(&mut object, faults, now).then_some((claim, object))
            };
            if changed(&view).is_none() {
                continue;
            }
            let written = self.write(|draft| {
                if let Some((claim, object)) = changed(draft.view) {
                    let target = key_target(&claim).part("status");
                    let current = draft.current(&target)?;
                    draft.amend(&target, &current, object)?;
                }
                Ok(())
            });
            written.await?;
        }
        Ok(())
    }

    /// Deletes a volume of this node that is only kept. Tells whether its deletion is ordered.
    async fn give_up(&self, node: &str, name: &str, why: &str) -> Result<bool, VerbError> {
        let key = Key::of::<PersistentVolume>("", name);
        let written = self.write(|draft| orders::give_up(draft, node, &key, why));
        let Some(volume) = written.await?.result else {
            return Ok(false);
        };
        if volume.metadata.deletion_timestamp.is_none() {
            let claim = volume.spec.and_then(|it| it.claim_ref).unwrap_or_default();
            let [namespace, claim] = [claim.namespace, claim.name].map(Option::unwrap_or_default);
            let message = format!(
                "the kept data of the deleted PVC {namespace}/{claim} is deleted early, because node {node} needs the disk space: {why}"
            );
            let about = (name, volume.metadata.uid.as_deref().unwrap_or(""));
            // That of the node outlasts the volume, and raises the alert.
            self.warn(node, ("Node", node, node), GIVEN_UP, &message)
                .await;
            self.warn_of_volume(node, about, GIVEN_UP, message).await;
        }
        Ok(true)
    }

    pub(super) async fn warn_of_volume(
        &self,
        node: &str,
        (name, uid): (&str, &str),
        reason: &str,
        message: String,
    ) {
        self.warn(node, ("PersistentVolume", name, uid), reason, &message)
            .await;
    }

    async fn warn(
        &self,
        node: &str,
        (kind, name, uid): (&str, &str, &str),
        reason: &str,
        message: &str,
    ) {
        let event = json!({
            "apiVersion": "v1", "kind": "Event", "type": "Warning", "reason": reason,
            "message": message, "source": {"component": local::DRIVER},
            "involvedObject": {"apiVersion": "v1", "kind": kind, "name": name, "uid": uid},
        });
        self.write_events(node, &[event.to_string().into()]).await;
    }
}

fn own_volume(view: &View, node: &str, key: &Key) -> Option<PersistentVolume> {
    let object = view.get(key).filter(|volume| is_on(volume, node))?;
    readable(object.content()).filter(local::is_local)
}

/// Gives a claim the conditions that its node has reported. Tells whether that is a change.
fn set_faults(claim: &mut Value, faults: &BTreeMap<String, String>, now: Timestamp) -> bool {
    let mut all = claim.conditions().to_vec();
    for kind in [DAMAGED, MISSING, UNRESERVED, UNSIZED] {
        match faults.get(kind) {
            Some(message) => conditions::set_message(&mut all, kind, message, now),
            None => conditions::remove(&mut all, kind),
        }
    }
    let is_changed = all != claim.conditions();
    members::put(&mut claim["status"], "conditions", all.into());
    is_changed
}
