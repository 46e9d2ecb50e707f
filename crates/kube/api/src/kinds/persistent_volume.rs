//! PersistentVolume: a piece of storage that outlives pods.

use super::pod::{
    defaults::{set, set_absent},
    placement, resources, volumes,
};
use super::typed::{Definition, immutable_fields};
use super::without_effect::Patterns;
use super::{in_tree, storage};
use crate::kind::{Behaviour, Column, Descriptor, Part, Subresource};
use crate::kinds::checks::Checks as _;
use crate::quantity::Quantity;
use crate::validation::{self, Errors, Path, format};
use crate::volume;
use k8s_openapi::api::core::v1::{
    PersistentVolume, PersistentVolumeSpec as Spec, PersistentVolumeStatus, SecretReference,
};
use serde_json::Value;

pub(super) struct PersistentVolumes;

static DESCRIPTOR: Descriptor = Descriptor {
    short_names: &["pv"],
    subresources: &[Subresource::status("PersistentVolume")],
    columns: &[
        Column::NAME,
        Column::text("Capacity", "The size of the volume."),
        Column::text("Access Modes", "How it can be mounted."),
        Column::text("Reclaim Policy", "What happens when its PVC is deleted."),
        Column::text("Status", "The phase of the volume."),
        Column::text("Claim", "The PVC that it belongs to."),
        Column::text("StorageClass", "Its class."),
        Column::text("VolumeAttributesClass", "Its attributes."),
        Column::text("Reason", "Why it has failed."),
        Column::AGE,
        Column::text("VolumeMode", "A file system or a block device.").wide(),
    ],
    ..Descriptor::of::<PersistentVolume>("persistentvolume")
};

/// The fields that say where the data is, in the order in which Kubernetes checks them.
const SOURCES: &[&str] = &[
    "hostPath",
    "gcePersistentDisk",
    "awsElasticBlockStore",
    "glusterfs",
    "flocker",
    "nfs",
    "rbd",
    "quobyte",
    "cephfs",
    "iscsi",
    "cinder",
    "fc",
    "flexVolume",
    "azureFile",
    "vsphereVolume",
    "photonPersistentDisk",
    "portworxVolume",
    "azureDisk",
    "scaleIO",
    "local",
    "storageos",
    "csi",
];

impl Definition for PersistentVolumes {
    type Object = PersistentVolume;

    const DESCRIPTOR: &'static Descriptor = &DESCRIPTOR;
    const BEHAVIOUR: Behaviour = storage::BEHAVIOUR;
    const WITHOUT_EFFECT: &'static [Patterns] =
        &[("spec", &["persistentVolumeReclaimPolicy=Recycle"])];

    fn default(object: &mut PersistentVolume) {
        let spec = object.spec.get_or_insert_default();
        set(&mut spec.persistent_volume_reclaim_policy, "Retain");
        set_absent(&mut spec.volume_mode, "Filesystem");
        spec.storage_class_name.take_if(|name| name.is_empty());
        if let Some(source) = &mut spec.host_path {
            source.type_.get_or_insert_default();
        }
        if let Some(source) = &mut spec.iscsi {
            set(&mut source.iscsi_interface, "default");
        }
        set(&mut object.status.get_or_insert_default().phase, "Pending");
    }

    fn prepare_create(object: &mut PersistentVolume) {
        volume::protect(&mut object.metadata, volume::VOLUME_PROTECTION);
        object.status = Some(PersistentVolumeStatus {
            phase: Some("Pending".to_owned()),
            last_phase_transition_time: object.metadata.creation_timestamp.clone(),
            ..Default::default()
        });
    }

    fn prepare_update(object: &mut PersistentVolume, old: &PersistentVolume, part: Part) {
        match part {
            Part::Status => object.spec.clone_from(&old.spec),
            _ => object.status.clone_from(&old.status),
        }
        if let (Some(new), Some(old)) = (&mut object.status, &old.status)
            && new.phase == old.phase
            && new.last_phase_transition_time.is_none()
        {
            new.last_phase_transition_time
                .clone_from(&old.last_phase_transition_time);
        }
    }

    fn validate(object: &PersistentVolume, errors: &mut Errors) {
        let Some(spec) = &object.spec else { return };
        let path = Path::new("spec");
        let modes = spec.access_modes.as_deref().unwrap_or_default();
        storage::access_modes(modes, &path.child("accessModes"), errors);
        capacity(spec, &path.child("capacity"), errors);
        let policy = spec.persistent_volume_reclaim_policy.as_deref();
        let field = path.child("persistentVolumeReclaimPolicy");
        errors.check_optional_choice(&field, policy, &["Delete", "Recycle", "Retain"]);
        let field = path.child("nodeAffinity.required");
        match spec
            .node_affinity
            .as_ref()
            .map(|affinity| &affinity.required)
        {
            Some(Some(required)) => placement::required_nodes(required, &field, errors),
            Some(None) => {
                errors.required(&field, "must specify required node constraints");
            }
            None => {}
        }
        source(spec, &path, errors);
        let class = spec.storage_class_name.as_deref();
        storage::optional_name(class, &path.child("storageClassName"), errors);
        let mode = spec.volume_mode.as_deref();
        errors.check_optional_choice(&path.child("volumeMode"), mode, storage::VOLUME_MODES);
        let class = spec.volume_attributes_class_name.as_deref();
        storage::optional_name(class, &path.child("volumeAttributesClassName"), errors);
        if class == Some("") {
            errors.required(&path.child("volumeAttributesClassName"), "may not be empty");
        }
        if class.is_some() && spec.csi.is_none() {
            let detail = "has to be specified when using volumeAttributesClassName";
            errors.required(&path.child("csi"), detail);
        }
    }

    fn warnings(object: &PersistentVolume) -> Vec<String> {
        let Some(spec) = &object.spec else {
            return Vec::new();
        };
        let mut warnings: Vec<String> = sources(spec)
            .into_iter()
            .filter(|(name, _)| !matches!(*name, "hostPath" | "local" | "csi" | "nfs"))
            .map(|(name, _)| {
                format!("spec.{name}: Pontoon has no volumes of this kind yet; pods with one do not start")
            })
            .collect();
        let has_driver = spec.csi.is_some() && !volume::local::is_local(object);
        let has_options = spec.mount_options.iter().flatten().next().is_some();
        let is_raw = spec.volume_mode.as_deref() == Some("Block");
        if is_raw && spec.local.is_none() && !has_driver {
            let text = "spec.volumeMode: Block needs a CSI driver or spec.local; pods with this volume do not start";
            warnings.push(text.to_owned());
        }
        let is_disk = spec.local.iter().any(|it| it.path.starts_with("/dev/"));
        if has_options && spec.nfs.is_none() && !has_driver && !is_disk {
            let text =
                "spec.mountOptions: only disks, nfs volumes and those of CSI drivers take options";
            warnings.push(text.to_owned());
        }
        if spec.local.iter().any(|it| is_unstable_name(&it.path)) {
            let text = "spec.local.path: another disk can get this name at a reboot, and pods would write to it; use a name in /dev/disk/by-id";
            warnings.push(text.to_owned());
        }
        warnings
    }

    fn validate_update(
        new: &PersistentVolume,
        old: &PersistentVolume,
        _: Part,
        errors: &mut Errors,
    ) {
        let (Some(new), Some(mut old)) = (&new.spec, old.spec.clone()) else {
            return;
        };
        if let (Some(new), Some(old)) = (&new.csi, &mut old.csi)
            && old.controller_expand_secret_ref.is_none()
        {
            old.controller_expand_secret_ref
                .clone_from(&new.controller_expand_secret_ref);
        }
        if sources(new) != sources(&old) {
            let detail = "spec.persistentvolumesource is immutable after creation";
            errors.forbidden(&Path::new("spec.persistentvolumesource"), detail);
        }
        immutable_fields!(new, old, errors; "volumeMode" => volume_mode,);
        if old.node_affinity.is_some() {
            let field = Path::new("nodeAffinity");
            validation::immutable(errors, &field, &new.node_affinity, &old.node_affinity);
        }
        if old.volume_attributes_class_name.is_some() && new.volume_attributes_class_name.is_none()
        {
            let field = Path::new("spec.volumeAttributesClassName");
            errors.forbidden(&field, "update from non-nil value to nil is forbidden");
        }
    }

    fn cells(object: &PersistentVolume) -> Vec<Value> {
        let spec = object.spec.clone().unwrap_or_default();
        let status = object.status.clone().unwrap_or_default();
        let claim = spec.claim_ref.map(|claim| {
            [claim.namespace, claim.name]
                .map(Option::unwrap_or_default)
                .join("/")
        });
        vec![
            volume::capacity(object).to_string().into(),
            storage::modes_cell(spec.access_modes.as_deref()),
            spec.persistent_volume_reclaim_policy.into(),
            storage::phase_cell(&object.metadata, status.phase.as_deref()),
            claim.unwrap_or_default().into(),
            volume::class_of_volume(object).into(),
            storage::or_unset(spec.volume_attributes_class_name.as_deref()),
            status.reason.unwrap_or_default().into(),
            storage::or_unset(spec.volume_mode.as_deref()),
        ]
    }
}

/// Finds what is wrong with a volume that an attachment describes in place.
pub(super) fn validate_inline(spec: &Spec, path: &Path<'_>, errors: &mut Errors) {
    let policy = spec.persistent_volume_reclaim_policy.as_deref();
    let mode = spec.volume_mode.as_deref();
    let fields = [
        ("claimRef", spec.claim_ref.is_some()),
        ("capacity", spec.capacity.is_some()),
        (
            "persistentVolumeReclaimPolicy",
            policy.is_some_and(|it| it != "Retain"),
        ),
        ("nodeAffinity", spec.node_affinity.is_some()),
        ("storageClassName", spec.storage_class_name.is_some()),
        ("volumeMode", mode.is_some_and(|it| it != "Filesystem")),
    ];
    let detail = "leave it out of an inline volume";
    errors.forbid_set(path, &fields, detail);
    if spec.csi.is_none() {
        errors.required(&path.child("csi"), "");
    }
    let modes = spec.access_modes.as_deref().unwrap_or_default();
    storage::access_modes(modes, &path.child("accessModes"), errors);
    source(spec, path, errors);
}

fn sources(spec: &Spec) -> Vec<(&'static str, Value)> {
    let mut spec = serde_json::to_value(spec).unwrap_or_default();
    SOURCES
        .iter()
        .filter_map(|name| Some((*name, spec.get_mut(*name)?.take())))
        .collect()
}

fn capacity(spec: &Spec, field: &Path<'_>, errors: &mut Errors) {
    let capacity = spec.capacity.clone().unwrap_or_default();
    if capacity.is_empty() {
        errors.required(field, "");
    }
    if capacity.len() > 1 || !capacity.contains_key("storage") {
        errors.not_supported(field, &spec.capacity, &["storage"]);
    }
    for (name, size) in &capacity {
        if resources::amount(size) <= Quantity::ZERO {
            errors.invalid(&field.key(name), size, "must be greater than zero");
        }
    }
}

fn secret_reference(secret: &SecretReference, path: &Path<'_>, errors: &mut Errors) {
    let mut check = |field, text: Option<&str>, format: fn(&str) -> Vec<String>| match text {
        None => errors.required(&path.child(field), ""),
        Some(text) => errors.check_format(&path.child(field), text, format),
    };
    check("name", secret.name.as_deref(), format::dns_subdomain);
    check("namespace", secret.namespace.as_deref(), format::dns_label);
}

fn source(spec: &Spec, path: &Path<'_>, errors: &mut Errors) {
    let sources = sources(spec);
    if sources.is_empty() {
        errors.required(path, "must specify a volume type");
    }
    for (more, _) in sources.iter().skip(1) {
        let detail = "may not specify more than 1 volume type";
        let more = if *more == "cephfs" { "cephFS" } else { more };
        errors.forbidden(&path.child(more), detail);
    }
    let Some((first, _)) = sources.first() else {
        return;
    };
    // What is wrong inside the others does not matter: they must go.
    let mut found = Errors::new();
    inside_sources(spec, path, &mut found);
    errors.extend(
        found
            .into_iter()
            .filter(|it| in_tree::is_inside(it, first, path)),
    );
    if *first == "local" && spec.node_affinity.is_none() {
        let detail = "Local volume requires node affinity";
        errors.required(&path.child("nodeAffinity"), detail);
    }
    let is_root =
        |text: &str| text.starts_with('/') && text.split('/').all(|it| matches!(it, "" | "."));
    if spec.host_path.as_ref().is_some_and(|it| is_root(&it.path))
        && spec.persistent_volume_reclaim_policy.as_deref() == Some("Recycle")
    {
        errors.forbidden(
            &path.child("persistentVolumeReclaimPolicy"),
            "may not be Recycle for the hostPath /",
        );
    }
}

fn inside_sources(spec: &Spec, path: &Path<'_>, errors: &mut Errors) {
    in_tree::required!(spec, path, errors);
    if let Some(source) = &spec.host_path {
        let kind = source.type_.as_deref().unwrap_or("");
        volumes::host_path(&source.path, kind, &path.child("hostPath"), errors);
    }
    if let Some(source) = &spec.nfs {
        volumes::nfs(source, &path.child("nfs"), errors);
    }
    if let Some(source) = &spec.local {
        volumes::host_path(&source.path, "", &path.child("local"), errors);
    }
    if let Some(source) = &spec.csi {
        storage::driver_name(&source.driver, &path.child("csi.driver"), errors);
        errors.require_text(&path.child("csi.volumeHandle"), &source.volume_handle);
        for (field, secret) in [
            (
                "csi.controllerPublishSecretRef",
                &source.controller_publish_secret_ref,
            ),
            (
                "csi.controllerExpandSecretRef",
                &source.controller_expand_secret_ref,
            ),
            ("csi.nodePublishSecretRef", &source.node_publish_secret_ref),
            ("csi.nodeExpandSecretRef", &source.node_expand_secret_ref),
        ] {
            if let Some(secret) = secret {
                secret_reference(secret, &path.child(field), errors);
            }
        }
    }
}

/// Whether the kernel gives this name in the order in which it finds disks.
fn is_unstable_name(path: &str) -> bool {
    const PREFIXES: [&str; 7] = ["sd", "vd", "xvd", "nvme", "mmcblk", "md", "dm-"];
    path.strip_prefix("/dev/")
        .is_some_and(|name| !name.contains('/') && PREFIXES.iter().any(|it| name.starts_with(it)))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_disk_whose_name_can_change_gets_a_warning() {
        for (path, count) in [
            ("/dev/sdb1", 1),
            ("/dev/nvme0n1", 1),
            ("/dev/disk/by-id/nvme-a", 0),
            ("/dev/vdata/database", 0),
            ("/mnt/sdb", 0),
        ] {
            let volume = serde_json::json!({"spec": {"local": {"path": path}}});
            let warnings = PersistentVolumes::warnings(&serde_json::from_value(volume).unwrap());
            assert_eq!(warnings.len(), count, "{path}: {warnings:?}");
        }
    }
}
