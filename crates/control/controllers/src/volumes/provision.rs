//! New volumes for claims: an order to a node, or a request to the provisioner of the class.

use super::{Claim, Volume, annotate};
use crate::controller::EventType::{Normal, Warning};
use crate::controller::{Intent, Plan, PlanError};
use k8s_openapi::api::core::v1::{Node, PersistentVolume};
use k8s_openapi::api::storage::v1::StorageClass;
use pontoon_api::Part;
use pontoon_api::volume::{self, local};
use pontoon_objects::internal::replication::{self, NODE_REPLICATES, REPLICAS};
use pontoon_objects::volumes::KEEP_DELETED;
use pontoon_scheduler::volumes::{Reach, among, only_node, within};
use pontoon_state::records::MEMBERS;
use pontoon_state::{Change, Key, View};
use serde_json::{Value, json};

/// The provisioner of a class whose volumes are made by hand.
const NOBODY: &str = "kubernetes.io/no-provisioner";

/// The annotations of a claim that provisioners watch.
const ASKED: [&str; 2] = [
    "volume.kubernetes.io/storage-provisioner",
    "volume.beta.kubernetes.io/storage-provisioner",
];

/// Whether claims of a class get their volume when their first pod is placed. Local volumes always
/// do: before that, no node is better than another.
pub(super) fn waits_for_pod(class: &StorageClass) -> bool {
    class.provisioner == local::DRIVER
        || class.volume_binding_mode.as_deref() == Some("WaitForFirstConsumer")
}

/// The nodes for which a class can make the volume of a claim.
pub(super) fn reach(view: &View, class: &StorageClass, claim: &Claim) -> Option<Reach> {
    if class.provisioner == NOBODY || obstacle(view, class, claim).is_some() {
        return None;
    }
    let keeps = (class.provisioner == local::DRIVER)
        .then(|| among(local::NODE_KEEPS, vec!["true".to_owned()]));
    let replicates = (keeps.is_some() && parameter(class, REPLICAS).is_some())
        .then(|| among(NODE_REPLICATES, vec!["true".to_owned()]));
    if keeps.is_none() && class.allowed_topologies.is_none() {
        return Some(Reach::default());
    }
    let allowed = class
        .allowed_topologies
        .clone()
        .unwrap_or_else(|| vec![Default::default()]);
    let further = Vec::from_iter(keeps.into_iter().chain(replicates));
    let terms = allowed.into_iter().map(|term| within(term, &further));
    Some(Reach::of(&terms.collect::<Vec<_>>()))
}

/// Where the volume that is made for a claim is stored.
pub(super) fn volume_key(claim: &Claim) -> Key {
    Key::of::<PersistentVolume>("", &format!("pvc-{}", claim.base.meta.uid))
}

pub(super) fn plan(view: &View, mut claim: Claim, class: &StorageClass) -> Result<Plan, PlanError> {
    if let Some(why) = obstacle(view, class, &claim) {
        return Ok(claim.tell(Warning, "ProvisioningFailed", why));
    }
    match claim.selected_node() {
        None if waits_for_pod(class) => {
            let message = "waiting for first consumer to be created before binding";
            Ok(claim.tell(Normal, "WaitForFirstConsumer", message))
        }
        Some(node) if view.of::<Node>().find("", node).is_none() => {
            claim
                .object
                .metadata
                .annotations
                .get_or_insert_default()
                .remove(volume::SELECTED_NODE);
            claim.write(Part::Main)
        }
        Some(node) if class.provisioner == local::DRIVER => {
            let mut plan = Plan::default();
            match Volume::get(view, &volume_key(&claim))? {
                None => plan
                    .writes
                    .push(Intent::Create(local_volume(&claim, class, node))),
                Some(volume) if !volume.is_for(&claim) => {
                    let message = format!(
                        "volume {} has data that this PVC got after the backup that the cluster was restored from; to use it, set spec.volumeName of the PVC to that name",
                        volume.base.key.name
                    );
                    return Ok(claim.tell(Warning, "ProvisioningFailed", message));
                }
                Some(_) => {}
            }
            Ok(plan.only_while(&claim.base))
        }
        _ if class.provisioner == NOBODY => {
            let message = "no free volume fits this PVC, and its class makes none";
            Ok(claim.tell(Warning, "ProvisioningFailed", message))
        }
        _ => {
            let provisioner = &class.provisioner;
            let message = format!(
                "waiting for a volume from the provisioner {provisioner:?}; check that it runs"
            );
            let mut plan = claim.tell(Normal, "ExternalProvisioning", message);
            if ASKED
                .map(|name| annotate(&mut claim.object.metadata, name, provisioner))
                .contains(&true)
            {
                plan.writes.push(claim.update(Part::Main)?);
            }
            Ok(plan)
        }
    }
}

/// Why the built-in provisioner cannot serve a claim.
fn obstacle(view: &View, class: &StorageClass, claim: &Claim) -> Option<String> {
    let spec = claim
        .object
        .spec
        .as_ref()
        .filter(|_| class.provisioner == local::DRIVER)?;
    let mut parameters = class
        .parameters
        .iter()
        .flatten()
        .filter(|it| it.0 != REPLICAS);
    let known = [local::ENFORCE_SIZE, KEEP_DELETED];
    let unknown = parameters
        .find(|(name, value)| !known.contains(&name.as_str()) || value.parse::<bool>().is_err());
    if let Some((name, value)) = unknown {
        let known = known.join(" and ");
        return Some(format!(
            "the class has the parameter {name}={value}; only {known} are known, each true or false, and {REPLICAS}"
        ));
    }
    if let Some(copies) = parameter(class, REPLICAS) {
        if replication::copies(copies).is_none()
            || parameter(class, local::ENFORCE_SIZE) == Some("false")
        {
            return Some(format!(
                "the class has the parameter {REPLICAS}={copies}; it must be 2 or 3, and does not work with enforceSize=false"
            ));
        }
        if let Err(why) = replication::check_cluster(view) {
            return Some(why.to_string());
        }
    }
    let attributes = spec.volume_attributes_class_name.as_deref().unwrap_or("");
    let asked = [
        (
            "volumeMode: Block",
            spec.volume_mode.as_deref() == Some("Block"),
        ),
        ("dataSource", spec.data_source_ref.is_some()),
        (
            "selector",
            spec.selector
                .as_ref()
                .is_some_and(|it| *it != Default::default()),
        ),
        ("volumeAttributesClassName", !attributes.is_empty()),
    ];
    let (field, _) = asked.iter().find(|(_, asked)| *asked)?;
    Some(format!(
        "{} makes no volumes for PVCs with spec.{field}",
        local::DRIVER
    ))
}

fn parameter<'a>(class: &'a StorageClass, name: &str) -> Option<&'a str> {
    class.parameters.as_ref()?.get(name).map(String::as_str)
}

/// Whether a change may let the cluster make replicated volumes.
pub(super) fn may_allow_replicas(change: &Change) -> bool {
    let key = &change.object().key;
    let [could, can] = [&change.before, &change.after]
        .map(|it| key.is::<Node>() && it.as_deref().is_some_and(replication::is_capable));
    &*key.resource == MEMBERS || (can && !could)
}

/// Whether a class makes replicated volumes without a pod. The scheduler wakes the PVCs of others.
pub(super) fn replicates_at_once(view: &View) -> bool {
    let mut classes = view.of::<StorageClass>().list(None);
    classes.any(|class| {
        class
            .content()
            .is_ok_and(|it| parameter(&it, REPLICAS).is_some() && !waits_for_pod(&it))
    })
}

fn local_volume(claim: &Claim, class: &StorageClass, node: &str) -> Value {
    let name = &*volume_key(claim).name;
    json!({
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {
            "name": name,
            "labels": {local::NODE: node},
            "annotations": {volume::PROVISIONED_BY: local::DRIVER},
            "finalizers": [local::FINALIZER],
        },
        "spec": {
            "accessModes": claim.object.spec.as_ref().map(|spec| &spec.access_modes),
            "capacity": {"storage": volume::requested(&claim.object).to_string()},
            "claimRef": claim.reference(),
            "csi": {"driver": local::DRIVER, "volumeHandle": name, "volumeAttributes": class.parameters},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [only_node(node)]}},
            "persistentVolumeReclaimPolicy": class.reclaim_policy,
            "storageClassName": claim.class_name(),
        },
    })
}
