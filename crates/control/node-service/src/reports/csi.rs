//! The notes of a node about CSI drivers and their volumes. The server writes for the node what
//! kubelet writes itself, so a node needs no right to secrets, claims or attachments.

mod drivers;
mod expansion;
mod grant;

use super::Reporter;
use bytes::Bytes;
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim, Pod, Volume};
use pontoon_api::Resource;
use pontoon_api::volume;
use pontoon_csi::notes::{Note, PodVolume};
use pontoon_objects::VerbError;
use pontoon_state::{ObjectRef, View};
use serde_json::{Value, json};
use tonic::Status;

/// A volume of a pod that is on the node which speaks of it.
struct Used {
    pod: Pod,
    source: Volume,
    /// `None` for an inline volume.
    bound: Option<(PersistentVolumeClaim, PersistentVolume)>,
}

impl Reporter {
    pub(crate) async fn take_csi_note(&self, node: &str, body: &[u8]) -> Result<Bytes, Status> {
        let note = serde_json::from_slice(body)
            .map_err(|error| Status::invalid_argument(error.to_string()))?;
        let answer = match note {
            Note::Report { drivers, in_use } => {
                json!(self.write_drivers(node, &drivers, &in_use).await?)
            }
            Note::Use(asked) => json!(self.grant_volume(node, &asked).await?),
            Note::Expanded(asked, outcome) => {
                self.write_expansion(node, &asked, &outcome).await?;
                Value::Null
            }
        };
        Ok(answer.to_string().into())
    }
}

impl Used {
    fn find(view: &View, node: &str, asked: &PodVolume) -> Result<Self, VerbError> {
        let foreign = || refused(format!("node {node:?} has no pod with this volume"));
        let pod = view.of::<Pod>().find(&asked.namespace, &asked.pod);
        let pod = pod.filter(|pod| {
            *pod.meta().uid == *asked.uid && pod.meta().node.as_deref() == Some(node)
        });
        let pod: Pod = pod.ok_or_else(foreign)?.decode()?;
        let mut sources = pod
            .spec
            .iter()
            .flat_map(|spec| spec.volumes.iter().flatten());
        let source = sources
            .find(|it| it.name == asked.volume)
            .ok_or_else(foreign)?
            .clone();
        let Some(name) = volume::claim_name(&pod, &source) else {
            return Ok(Self {
                pod,
                source,
                bound: None,
            });
        };
        let claim: PersistentVolumeClaim = read(view, &ObjectRef::new(&asked.namespace, &name))?;
        let unbound = || refused(format!("persistentvolumeclaim {name:?} is not bound"));
        let key = ObjectRef::new("", volume::bound_volume(&claim).ok_or_else(unbound)?);
        let volume: PersistentVolume = read(view, &key)?;
        let named = volume
            .spec
            .as_ref()
            .and_then(|spec| spec.claim_ref.as_ref());
        if named.is_none_or(|named| named.uid != claim.metadata.uid) {
            return Err(unbound());
        }
        Ok(Self {
            pod,
            source,
            bound: Some((claim, volume)),
        })
    }
}

fn read<K: Resource>(view: &View, key: &ObjectRef<K>) -> Result<K, VerbError> {
    let found = view.read(key)?;
    found.ok_or_else(|| refused(format!("{} not found", **key)))
}

fn refused(why: String) -> VerbError {
    VerbError::BadRequest(why)
}
