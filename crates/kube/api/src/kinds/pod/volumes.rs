//! Volumes and the mounts that use them.

use super::{env, projected};
use crate::kinds::checks::Checks as _;
use crate::kinds::{in_tree, metadata, storage, volume_claim};
use crate::validation::{Errors, Path, format};
use k8s_openapi::api::core::v1::{
    CSIVolumeSource, Container, DownwardAPIVolumeFile, KeyToPath, NFSVolumeSource, PodSpec, Volume,
    VolumeMount,
};
use std::collections::{BTreeMap, BTreeSet};

/// Each volume type: the name of its field, and whether it is set.
pub(super) fn sources(volume: &Volume) -> Vec<&'static str> {
    let all = [
        ("emptyDir", volume.empty_dir.is_some()),
        ("hostPath", volume.host_path.is_some()),
        ("gitRepo", volume.git_repo.is_some()),
        ("gcePersistentDisk", volume.gce_persistent_disk.is_some()),
        (
            "awsElasticBlockStore",
            volume.aws_elastic_block_store.is_some(),
        ),
        ("secret", volume.secret.is_some()),
        ("nfs", volume.nfs.is_some()),
        ("iscsi", volume.iscsi.is_some()),
        ("glusterfs", volume.glusterfs.is_some()),
        ("flocker", volume.flocker.is_some()),
        (
            "persistentVolumeClaim",
            volume.persistent_volume_claim.is_some(),
        ),
        ("rbd", volume.rbd.is_some()),
        ("cinder", volume.cinder.is_some()),
        ("cephFS", volume.cephfs.is_some()),
        ("quobyte", volume.quobyte.is_some()),
        ("downwardAPI", volume.downward_api.is_some()),
        ("fc", volume.fc.is_some()),
        ("flexVolume", volume.flex_volume.is_some()),
        ("configMap", volume.config_map.is_some()),
        ("azureFile", volume.azure_file.is_some()),
        ("vsphereVolume", volume.vsphere_volume.is_some()),
        (
            "photonPersistentDisk",
            volume.photon_persistent_disk.is_some(),
        ),
        ("portworxVolume", volume.portworx_volume.is_some()),
        ("azureDisk", volume.azure_disk.is_some()),
        ("storageos", volume.storageos.is_some()),
        ("projected", volume.projected.is_some()),
        ("scaleIO", volume.scale_io.is_some()),
        ("csi", volume.csi.is_some()),
        ("ephemeral", volume.ephemeral.is_some()),
        ("image", volume.image.is_some()),
    ];
    all.into_iter()
        .filter(|(_, set)| *set)
        .map(|(name, _)| name)
        .collect()
}

pub(super) fn has_source(volume: &Volume) -> bool {
    !sources(volume).is_empty()
}

/// Finds what is wrong with a pod's volumes. Gives those without a mistake, which can be mounted.
pub(super) fn validate<'a>(spec: &'a PodSpec, path: &Path<'_>, errors: &mut Errors) -> Volumes<'a> {
    let (field, mut valid) = (path.child("volumes"), Volumes::new());
    let mut names = BTreeSet::new();
    for (index, volume) in spec.volumes.iter().flatten().enumerate() {
        let (path, before) = (field.index(index), errors.len());
        self::volume(volume, &path, errors);
        errors.check_unique(&path.child("name"), &volume.name, &mut names);
        if errors.len() == before {
            valid.insert(&volume.name, volume);
        }
    }
    valid
}

/// Checks the claims that the ephemeral volumes of a pod with this name will get.
pub(super) fn own_claims(pod: &str, spec: &PodSpec, errors: &mut Errors) {
    if !(1..=format::SUBDOMAIN_BYTES).contains(&pod.len()) {
        return;
    }
    let (field, mut own) = (Path::new("spec.volumes"), BTreeSet::new());
    let volumes = || spec.volumes.iter().flatten().enumerate();
    for (index, volume) in volumes().filter(|(_, it)| it.ephemeral.is_some()) {
        let claim = format!("{pod}-{}", volume.name);
        if claim.len() > format::SUBDOMAIN_BYTES {
            let detail = "together with the name of the pod, it is too long for the name of a PVC";
            errors.invalid(&field.index(index).child("name"), &volume.name, detail);
        }
        own.insert(claim);
    }
    for (index, volume) in volumes() {
        if let Some(source) = &volume.persistent_volume_claim
            && own.contains(&source.claim_name)
        {
            let (path, detail) = (
                field.index(index),
                "is the PVC of an ephemeral volume of this pod",
            );
            errors.invalid(
                &path.child("persistentVolumeClaim.claimName"),
                &source.claim_name,
                detail,
            );
        }
    }
}

fn volume(volume: &Volume, path: &Path<'_>, errors: &mut Errors) {
    let name = path.child("name");
    errors.require_format(&name, &volume.name, format::dns_label);
    let sources = sources(volume);
    for more in sources.iter().skip(1) {
        // Kubernetes misspells this path.
        let more = if *more == "downwardAPI" {
            "downwarAPI"
        } else {
            more
        };
        let detail = "may not specify more than 1 volume type";
        errors.forbidden(&path.child(more), detail);
    }
    // What is wrong inside the others does not matter: they must go.
    let mut found = Errors::new();
    source(volume, path, &mut found);
    if let [first, _, ..] = sources[..] {
        found.retain(|error| in_tree::is_inside(error, first, path));
    }
    errors.extend(found);
}

fn source(volume: &Volume, path: &Path<'_>, errors: &mut Errors) {
    if let Some(source) = &volume.empty_dir
        && let Some(limit) = &source.size_limit
        && super::resources::amount(limit).is_negative()
    {
        let path = path.child("emptyDir");
        let detail = "SizeLimit field must be a valid resource quantity";
        errors.forbidden(&path.child("sizeLimit"), detail);
    }
    if let Some(source) = &volume.host_path {
        let path = path.child("hostPath");
        host_path(
            &source.path,
            source.type_.as_deref().unwrap_or(""),
            &path,
            errors,
        );
    }
    if let Some(source) = &volume.secret {
        let path = path.child("secret");
        if source.secret_name.as_deref().unwrap_or("").is_empty() {
            errors.required(&path.child("secretName"), "");
        }
        mode(source.default_mode, &path.child("defaultMode"), errors);
        items(source.items.as_deref(), &path, errors);
    }
    if let Some(source) = &volume.config_map {
        let path = path.child("configMap");
        errors.require_text(&path.child("name"), &source.name);
        mode(source.default_mode, &path.child("defaultMode"), errors);
        items(source.items.as_deref(), &path, errors);
    }
    if let Some(source) = &volume.downward_api {
        let path = path.child("downwardAPI");
        mode(source.default_mode, &path.child("defaultMode"), errors);
        // Kubernetes leaves the index out of these paths.
        for file in source.items.iter().flatten() {
            downward_file(file, &path, errors);
        }
    }
    if let Some(source) = &volume.projected {
        projected::validate(source, &path.child("projected"), errors);
    }
    elsewhere(volume, path, errors);
    in_tree::required!(volume, path, errors);
    if let Some(source) = &volume.git_repo {
        errors.require_text(&path.child("gitRepo.repository"), &source.repository);
        descending(
            source.directory.as_deref().unwrap_or(""),
            &path.child("gitRepo.directory"),
            errors,
        );
    }
}

/// Volumes whose content comes from outside the cluster's objects.
fn elsewhere(volume: &Volume, path: &Path<'_>, errors: &mut Errors) {
    if let Some(source) = &volume.persistent_volume_claim
        && source.claim_name.is_empty()
    {
        errors.required(&path.child("persistentVolumeClaim").child("claimName"), "");
    }
    if let Some(source) = &volume.nfs {
        nfs(source, &path.child("nfs"), errors);
    }
    if let Some(source) = &volume.csi {
        csi(source, &path.child("csi"), errors);
    }
    if let Some(source) = &volume.ephemeral {
        let path = path.child("ephemeral.volumeClaimTemplate");
        match &source.volume_claim_template {
            Some(template) => {
                if let Some(given) = &template.metadata {
                    metadata::of_claim_template(given, &path.child("metadata"), errors);
                }
                volume_claim::validate_spec(&template.spec, &path.child("spec"), errors)
            }
            None => errors.required(&path, ""),
        }
    }
    if let Some(source) = &volume.image {
        let path = path.child("image");
        if source.reference.as_deref().unwrap_or("").is_empty() {
            errors.required(&path.child("reference"), "");
        }
        let policy = source.pull_policy.as_deref().unwrap_or("");
        let known = ["Always", "IfNotPresent", "Never"];
        errors.check_choice(&path.child("pullPolicy"), policy, &known);
    }
}

fn csi(source: &CSIVolumeSource, path: &Path<'_>, errors: &mut Errors) {
    storage::driver_name(&source.driver, &path.child("driver"), errors);
    match source
        .node_publish_secret_ref
        .as_ref()
        .map(|it| it.name.as_str())
    {
        None => {}
        Some("") => errors.required(&path.child("nodePublishSecretRef.name"), ""),
        // Kubernetes leaves the reference out of this path.
        Some(name) => errors.check_format(&path.child("name"), name, format::dns_subdomain),
    }
}

pub(in crate::kinds) fn nfs(source: &NFSVolumeSource, path: &Path<'_>, errors: &mut Errors) {
    let field = path.child("path");
    errors.require_text(&path.child("server"), &source.server);
    errors.require_text(&field, &source.path);
    if !source.path.starts_with('/') {
        let detail = "must be an absolute path";
        errors.invalid(&field, &source.path, detail);
    }
}

/// What a host path may be asked to be.
const HOST_PATH_TYPES: &[&str] = &[
    "",
    "BlockDevice",
    "CharDevice",
    "Directory",
    "DirectoryOrCreate",
    "File",
    "FileOrCreate",
    "Socket",
];

pub(in crate::kinds) fn host_path(text: &str, kind: &str, path: &Path<'_>, errors: &mut Errors) {
    let field = path.child("path");
    if text.is_empty() {
        errors.required(&field, "");
        return;
    }
    no_backsteps(text, &field, errors);
    errors.check_choice(&path.child("type"), kind, HOST_PATH_TYPES);
}

fn no_backsteps(text: &str, field: &Path<'_>, errors: &mut Errors) {
    if text.split('/').any(|part| part == "..") {
        errors.invalid(field, text, "must not contain '..'");
    }
}

/// A path that stays below where it starts.
pub(super) fn descending(text: &str, field: &Path<'_>, errors: &mut Errors) {
    if text.starts_with('/') {
        errors.invalid(field, text, "must be a relative path");
    }
    no_backsteps(text, field, errors);
}

pub(super) fn file_path(text: &str, field: &Path<'_>, errors: &mut Errors) {
    if text.is_empty() {
        errors.required(field, "");
        return;
    }
    descending(text, field, errors);
    if text.starts_with("..") && text != ".." && !text.starts_with("../") {
        errors.invalid(field, text, "must not start with '..'");
    }
}

pub(super) fn mode(mode: Option<i32>, field: &Path<'_>, errors: &mut Errors) {
    if mode.is_some_and(|mode| !(0..=0o777).contains(&mode)) {
        errors.invalid(
            field,
            mode,
            "must be a number between 0 and 0777 (octal), both inclusive",
        );
    }
}

pub(super) fn items(items: Option<&[KeyToPath]>, path: &Path<'_>, errors: &mut Errors) {
    let field = path.child("items");
    for (index, item) in items.unwrap_or_default().iter().enumerate() {
        let path = field.index(index);
        errors.require_text(&path.child("key"), &item.key);
        file_path(&item.path, &path.child("path"), errors);
        mode(item.mode, &path.child("mode"), errors);
    }
}

pub(super) fn downward_file(file: &DownwardAPIVolumeFile, path: &Path<'_>, errors: &mut Errors) {
    file_path(&file.path, &path.child("path"), errors);
    env::downward_file(
        file.field_ref.as_ref(),
        file.resource_field_ref.as_ref(),
        path,
        errors,
    );
    mode(file.mode, &path.child("mode"), errors);
}

/// Finds what is wrong with a container's mounts and block devices.
pub(super) fn mounts(
    container: &Container,
    volumes: &Volumes<'_>,
    path: &Path<'_>,
    errors: &mut Errors,
) {
    let field = path.child("volumeMounts");
    let devices = container.volume_devices.as_deref().unwrap_or_default();
    let device_names: BTreeSet<&String> = devices.iter().map(|it| &it.name).collect();
    let device_paths: BTreeSet<&String> = devices.iter().map(|it| &it.device_path).collect();
    let mut places = BTreeSet::new();
    for (index, mount) in container.volume_mounts.iter().flatten().enumerate() {
        let path = field.index(index);
        let name = path.child("name");
        let place = path.child("mountPath");
        errors.require_text(&name, &mount.name);
        if !volumes.contains_key(mount.name.as_str()) {
            errors.not_found(&name, &mount.name);
        }
        errors.require_text(&place, &mount.mount_path);
        if !places.insert(mount.mount_path.as_str()) {
            let detail = "must be unique";
            errors.invalid(&place, &mount.mount_path, detail);
        }
        if device_names.contains(&mount.name) {
            let detail = "must not already exist in volumeDevices";
            errors.invalid(&name, &mount.name, detail);
        }
        if device_paths.contains(&mount.mount_path) {
            let detail = "must not already exist as a path in volumeDevices";
            errors.invalid(&place, &mount.mount_path, detail);
        }
        let both = mount.sub_path.as_ref().zip(mount.sub_path_expr.as_ref());
        if let Some((_, expression)) = both {
            let detail = "subPathExpr and subPath are mutually exclusive";
            let field = path.child("subPathExpr");
            errors.invalid(&field, expression, detail);
        }
        options(mount, container, &field, errors);
    }
    self::devices(container, volumes, &path.child("volumeDevices"), errors);
}

/// The volumes of a pod by name. Of two with one name, the first counts.
pub(super) type Volumes<'a> = BTreeMap<&'a str, &'a Volume>;

pub(super) fn by_name(spec: &PodSpec) -> Volumes<'_> {
    let volumes = spec.volumes.iter().flatten().rev();

    volumes.map(|volume| (&*volume.name, volume)).collect()
}

/// Kubernetes leaves the index out of these paths.
fn options(mount: &VolumeMount, container: &Container, path: &Path<'_>, errors: &mut Errors) {
    for (name, text) in [
        ("subPath", &mount.sub_path),
        ("subPathExpr", &mount.sub_path_expr),
    ] {
        if let Some(text) = text {
            descending(text, &path.child(name), errors);
        }
    }
    let propagation = mount.mount_propagation.as_deref();
    if let Some(text) = propagation {
        let field = path.child("mountPropagation");
        let known = ["Bidirectional", "HostToContainer", "None"];
        errors.check_choice(&field, text, &known);
        let context = container.security_context.as_ref();
        let privileged = context.is_some_and(|context| context.privileged == Some(true));
        if text == "Bidirectional" && !privileged {
            let detail =
                "Bidirectional mount propagation is available only to privileged containers";
            errors.forbidden(&field, detail);
        }
    }
    let field = path.child("recursiveReadOnly");
    match mount.recursive_read_only.as_deref() {
        None | Some("Disabled") => {}
        Some("Enabled" | "IfPossible") => {
            if mount.read_only != Some(true) {
                let detail = "may only be specified when readOnly is true";
                errors.forbidden(&field, detail);
            }
            if propagation.is_some_and(|text| text != "None") {
                let detail = "may only be specified when mountPropagation is None or not specified";
                errors.forbidden(&field, detail);
            }
        }
        Some(other) => {
            let known = ["Disabled", "Enabled", "IfPossible"];
            errors.not_supported(&field, other, &known);
        }
    }
}

fn devices(container: &Container, volumes: &Volumes<'_>, path: &Path<'_>, errors: &mut Errors) {
    let Some(devices) = &container.volume_devices else {
        return;
    };
    let mounts = container.volume_mounts.iter().flatten();
    let (mount_names, mount_paths): (BTreeSet<_>, BTreeSet<_>) =
        mounts.map(|it| (&it.name, &it.mount_path)).unzip();
    let (mut names, mut places) = (BTreeSet::new(), BTreeSet::new());
    for (index, device) in devices.iter().enumerate() {
        let path = path.index(index);
        let name = path.child("name");
        let place = path.child("devicePath");
        if device.name.is_empty() {
            errors.required(&name, "");
        } else if !names.insert(&device.name) {
            errors.invalid(&name, &device.name, "must be unique");
        }
        match volumes.get(device.name.as_str()) {
            None => errors.not_found(&name, &device.name),
            Some(volume)
                if volume.persistent_volume_claim.is_none() && volume.ephemeral.is_none() =>
            {
                let detail = "can only use volume source type of PersistentVolumeClaim or Ephemeral for block mode";
                errors.invalid(&name, &device.name, detail);
            }
            Some(_) => {}
        }
        for (field, text, taken) in [
            (&name, &device.name, &mount_names),
            (&place, &device.device_path, &mount_paths),
        ] {
            if taken.contains(text) {
                errors.invalid(field, text, "must not already exist in volumeMounts");
            }
        }
        let text = device.device_path.as_str();
        errors.require_text(&place, text);
        if !places.insert(text) {
            errors.invalid(&place, text, "must be unique");
        }
        if text.split('/').any(|part| part == "..") {
            let detail = "can not contain backsteps ('..')";
            errors.invalid(&place, text, detail);
        }
    }
}
