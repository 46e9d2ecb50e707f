//! Volumes that a node has and the cluster does not know, as after a restore.
//!
//! A node may say anything here. So what it gets is a volume on itself that no claim takes unless
//! somebody names it afterwards: its `claimRef` has a uid that no claim has, and its name is one
//! that no claim names and nobody will choose.

use crate::limits::NODE_VOLUMES_FOR_ADOPTION;
use crate::reports::Reporter;
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim};
use pontoon_api::Resource as _;
use pontoon_api::quantity::Quantity;
use pontoon_api::volume::{self, local};
use pontoon_csi::local::{Adoption, FOUND_PREFIX, Names};
use pontoon_objects::VerbError;
use pontoon_objects::internal::core_target;
use pontoon_objects::internal::namespaces::{FORGOTTEN_CLAIM, NAMESPACE_UID};
use pontoon_objects::internal::replication::ReplicatedVolume;
use pontoon_state::{DecodeError, Key, Object, Summary, View};
use pontoon_volume_control::internal::orders::is_on;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The length of a uid as text.
const UID_BYTES: usize = 36;

/// The `volumeName` of a claim.
struct NamedVolume(Option<String>);

impl Summary for NamedVolume {
    fn of(object: &Object) -> Result<Self, DecodeError> {
        let claim: PersistentVolumeClaim = object.content()?;
        Ok(Self(claim.spec.and_then(|it| it.volume_name)))
    }
}

impl Reporter {
    pub(super) async fn adopt(
        &self,
        node: &str,
        name: &str,
        volume: Value,
    ) -> Result<Adoption, VerbError> {
        let target = core_target(PersistentVolume::RESOURCE, "", name);
        let written = self.write(|draft| {
            Ok(match judge(draft.view, node, name)? {
                Adoption::Adopted => Ok(draft.create(&target, volume.clone())?.object),
                other => Err(other),
            })
        });
        let made = match written.await?.result {
            Ok(made) => made,
            Err(other) => return Ok(other),
        };
        let (claim, metadata) = pontoon_api::decode::typed::<PersistentVolume>(&made)
            .map(|made| (made.spec.and_then(|it| it.claim_ref), made.metadata))
            .map_err(|error| VerbError::Internal(error.to_string()))?;
        let labels = metadata.labels.unwrap_or_default();
        let whose = match claim.and_then(|it| it.namespace.zip(it.name)) {
            _ if !labels.contains_key(local::FOUND) => {
                "An interrupted move left this copy, and no PVC is known to have used it".to_owned()
            }
            Some((namespace, claim)) => format!(
                "It has the data of the PVC {namespace}/{claim}. To use it, create that PVC with spec.volumeName: {name}"
            ),
            None => "Its PVC is not known. To use it, remove its spec.claimRef".to_owned(),
        };
        let message = format!(
            "node {node} has volume {name}, which the cluster had forgotten. {whose}. To delete the data, set its reclaim policy to Delete and delete it"
        );
        let about = (name, metadata.uid.as_deref().unwrap_or(""));
        self.warn_of_volume(node, about, "VolumeFound", message)
            .await;
        Ok(Adoption::Adopted)
    }
}

fn judge(view: &View, node: &str, name: &str) -> Result<Adoption, VerbError> {
    if ReplicatedVolume::get(view, name).is_some_and(|it| it.has_image_on(node)) {
        return Ok(Adoption::Known);
    }
    match view.get(&Key::of::<PersistentVolume>("", name)) {
        Some(volume) if is_on(volume, node) => return Ok(Adoption::Known),
        Some(_) => return Ok(Adoption::Rename),
        None => {}
    }
    if view
        .of::<PersistentVolume>()
        .labelled(None, local::NODE, node)
        .count()
        >= NODE_VOLUMES_FOR_ADOPTION
    {
        return Err(VerbError::BadRequest(format!(
            "node {node} has {NODE_VOLUMES_FOR_ADOPTION} volumes; delete some, so that forgotten ones can appear"
        )));
    }
    let uid = name.strip_prefix("pvc-").filter(|it| it.len() >= UID_BYTES);
    if uid.is_none() && !name.starts_with(FOUND_PREFIX) {
        return Ok(Adoption::Rename);
    }
    for claim in view.of::<PersistentVolumeClaim>().list(None) {
        if claim.summary::<NamedVolume>()?.0.as_deref() == Some(name) {
            return Ok(Adoption::Rename);
        }
        if uid == Some(&*claim.meta().uid) {
            let claim = claim.content()?;
            let is_open = claim.spec.is_none_or(|spec| spec.volume_name.is_none());
            match volume::annotation(&claim.metadata, volume::SELECTED_NODE) {
                // The order that makes it is about to come, and finds it made.
                Some(selected) if selected == node && is_open => return Ok(Adoption::Known),
                Some(_) => return Ok(Adoption::Rename),
                None => {}
            }
        }
    }
    Ok(Adoption::Adopted)
}

/// A move's copy gets the uid of its claim only with the hand-over.
fn is_unused_copy(name: &str, names: &Names) -> bool {
    name.starts_with(pontoon_wire::MOVED_VOLUME_PREFIX) && names.claim_uid.is_empty()
}

/// The object for a volume that a node has found.
pub(super) fn volume(
    node: &str,
    name: &str,
    names: &Names,
    directory: &str,
    is_enforced: bool,
) -> Value {
    let bytes = i64::try_from(names.bytes).unwrap_or(i64::MAX).max(1);
    let mut claim =
        json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "uid": FORGOTTEN_CLAIM});
    if !names.namespace.is_empty() && !names.claim.is_empty() {
        claim["namespace"] = json!(names.namespace);
        claim["name"] = json!(names.claim);
    }
    let modes = match names.access_modes.as_slice() {
        [] => json!(["ReadWriteOnce"]),
        modes => json!(modes),
    };
    let only = json!({"key": "metadata.name", "operator": "In", "values": [node]});
    let mut labels = BTreeMap::from([(local::NODE, node)]);
    // `why` offers a volume with this label in place of the present one.
    if !is_unused_copy(name, names) {
        labels.insert(local::FOUND, "true");
    }
    let mut found = json!({
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {
            "name": name,
            "labels": labels,
            "annotations": {
                volume::PROVISIONED_BY: local::DRIVER,
                local::BYTES: bytes.to_string(),
                local::DIRECTORY: directory,
            },
            "finalizers": [local::FINALIZER],
        },
        "spec": {
            "accessModes": modes,
            "capacity": {"storage": Quantity::from_bytes(bytes).to_string()},
            "claimRef": claim,
            "csi": {
                "driver": local::DRIVER, "volumeHandle": name,
                "volumeAttributes": {local::ENFORCE_SIZE: is_enforced.to_string()},
            },
            "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchFields": [only]}]}},
            "persistentVolumeReclaimPolicy": "Retain",
            "storageClassName": names.class,
        },
    });
    if !names.namespace_uid.is_empty() {
        found["metadata"]["annotations"][NAMESPACE_UID] = json!(names.namespace_uid);
    }
    found
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use pontoon_objects::json::meta_text;
    use pontoon_state::{Replica as _, Solo, Transaction, encode};

    const UID: &str = "00000000-0000-4000-8000-000000000001";

    async fn judged(name: &str, stored: Option<(&str, Value)>) -> Adoption {
        let store = Solo::new();
        if let Some((resource, mut object)) = stored {
            object["metadata"]["uid"] = json!(UID);
            let [namespace, name] = ["namespace", "name"].map(|it| meta_text(&object, it));
            let key = Key::new(resource, namespace, name);
            let put = Transaction::default().put(key, encode(&object).unwrap());
            store.propose(put).await.unwrap().committed().unwrap();
        }
        judge(&store.view(), "a", name).unwrap()
    }

    fn claim(selected: Option<&str>, volume: Option<&str>) -> Option<(&'static str, Value)> {
        let mut claim = json!({
            "apiVersion": "v1", "kind": "PersistentVolumeClaim",
            "metadata": {"name": "data", "namespace": "shop"}, "spec": {"volumeName": volume},
        });
        if let Some(node) = selected {
            claim["metadata"]["annotations"] = json!({volume::SELECTED_NODE: node});
        }
        Some((PersistentVolumeClaim::RESOURCE, claim))
    }

    #[tokio::test]
    async fn a_found_volume_takes_no_name_that_is_or_could_be_that_of_another() {
        use Adoption::{Adopted, Known, Rename};
        let name = &format!("pvc-{UID}");
        let on = |node| {
            Some((
                PersistentVolume::RESOURCE,
                volume(node, name, &Names::default(), "/", true),
            ))
        };
        for (name, stored, expected) in [
            (&**name, None, Adopted),
            (name, on("a"), Known),
            (name, on("b"), Rename),
            (name, claim(None, None), Adopted),
            (name, claim(Some("a"), None), Known),
            (name, claim(Some("b"), None), Rename),
            ("postgres", None, Rename),
            ("pvc-postgres", None, Rename),
            ("found-postgres", None, Adopted),
            ("found-x", claim(None, Some("found-x")), Rename),
        ] {
            let case = format!("{name} beside {stored:?}");
            assert_eq!(judged(name, stored).await, expected, "{case}");
        }
    }

    #[test]
    fn the_copy_of_an_interrupted_move_is_kept_but_not_offered_as_newer() {
        for (name, claim_uid, is_offered) in [
            ("pvc-moved-x", "", false),
            ("pvc-moved-x", UID, true),
            ("pvc-x", "", true),
        ] {
            let mut names = Names::default();
            (names.namespace, names.claim, names.claim_uid) =
                ("shop".into(), "data".into(), claim_uid.into());
            let found = volume("a", name, &names, "/", true);
            assert_eq!(
                found["metadata"]["labels"][local::FOUND] == "true",
                is_offered,
                "{name} {claim_uid}"
            );
            assert_eq!(found["spec"]["persistentVolumeReclaimPolicy"], "Retain");
        }
    }

    #[test]
    fn a_node_cannot_name_the_uid_of_a_claim() {
        let mut names = Names::default();
        (names.namespace, names.claim, names.claim_uid) =
            ("shop".into(), "data".into(), UID.into());
        names.namespace_uid = "of-shop".into();
        let found = volume("a", "found-x", &names, "/", true);
        assert_eq!(found["metadata"]["annotations"][NAMESPACE_UID], "of-shop");
        let spec = &found["spec"];
        assert_eq!(spec["claimRef"]["uid"], FORGOTTEN_CLAIM);
        assert_eq!(spec["persistentVolumeReclaimPolicy"], "Retain");
    }
}
