//! PersistentVolumeClaim: a request for storage.

use super::typed::Definition;
use super::{label_selector, pod, storage};
use crate::kind::{Behaviour, Column, Descriptor, Part, Subresource};
use crate::kinds::checks::Checks as _;
use crate::quantity::Quantity;
use crate::validation::{self, Errors, Path};
use crate::volume;
use k8s_openapi::api::core::v1::{
    PersistentVolumeClaim as Claim, PersistentVolumeClaimSpec as Spec, PersistentVolumeClaimStatus,
    TypedLocalObjectReference, TypedObjectReference,
};
use serde_json::Value;

pub(super) struct VolumeClaims;

static DESCRIPTOR: Descriptor = Descriptor {
    short_names: &["pvc"],
    subresources: &[Subresource::status("PersistentVolumeClaim")],
    columns: &[
        Column::NAME,
        Column::text("Status", "The phase of the PVC."),
        Column::text("Volume", "The volume that it is bound to."),
        Column::text("Capacity", "The size of that volume."),
        Column::text("Access Modes", "How that volume can be mounted."),
        Column::text("StorageClass", "The class that it asks for."),
        Column::text("VolumeAttributesClass", "The attributes that it asks for."),
        Column::AGE,
        Column::text("VolumeMode", "A file system or a block device.").wide(),
    ],
    ..Descriptor::of::<Claim>("persistentvolumeclaim")
};

const RESIZE_STATES: [&str; 5] = [
    "ControllerResizeInProgress",
    "ControllerResizeInfeasible",
    "NodeResizePending",
    "NodeResizeInProgress",
    "NodeResizeInfeasible",
];

/// Whether a claim may have this resource: storage, or one with a domain. If not, that is an error.
fn is_resizable(name: &str, field: &Path<'_>, errors: &mut Errors) -> bool {
    let is_foreign = name.contains('/') && !name.contains("kubernetes.io/");
    if name != "storage" && !is_foreign {
        errors.not_supported(field, name, &["storage"]);
    }
    name == "storage" || is_foreign
}

impl Definition for VolumeClaims {
    type Object = Claim;

    const DESCRIPTOR: &'static Descriptor = &DESCRIPTOR;
    const BEHAVIOUR: Behaviour = storage::BEHAVIOUR;

    fn default(object: &mut Claim) {
        let spec = object.spec.get_or_insert_default();
        default_spec(spec);
        align_sources(spec);
        pod::defaults::set(&mut object.status.get_or_insert_default().phase, "Pending");
    }

    fn prepare_create(object: &mut Claim) {
        volume::protect(&mut object.metadata, volume::CLAIM_PROTECTION);
        object.status = Some(PersistentVolumeClaimStatus {
            phase: Some("Pending".to_owned()),
            ..Default::default()
        });
    }

    fn prepare_update(object: &mut Claim, old: &Claim, part: Part) {
        match part {
            Part::Status => object.spec.clone_from(&old.spec),
            _ => object.status.clone_from(&old.status),
        }
    }

    fn validate(object: &Claim, errors: &mut Errors) {
        if let Some(spec) = &object.spec {
            all_but_groups(spec, &Path::new("spec"), errors);
        }
    }

    fn validate_create(object: &Claim, errors: &mut Errors) {
        if let Some(spec) = &object.spec {
            source_groups(spec, &Path::new("spec"), errors);
        }
    }

    fn validate_status(object: &Claim, errors: &mut Errors) {
        let Some(status) = &object.status else { return };
        let lists = [
            ("capacity", &status.capacity),
            ("allocatedResources", &status.allocated_resources),
        ];
        let path = Path::new("status");
        for (field, list) in lists {
            for (name, size) in list.iter().flatten() {
                let path = path.child(field);
                if field == "capacity" || is_resizable(name, &path, errors) {
                    let units = pod::resources::amount(size).units();
                    validation::non_negative(errors, &path.key(name), units);
                }
            }
        }
        let field = path.child("allocatedResourceStatuses");
        for (name, state) in status.allocated_resource_statuses.iter().flatten() {
            is_resizable(name, &field, errors);
            errors.check_choice(&field, state, &RESIZE_STATES);
        }
    }

    fn validate_update(new: &Claim, old: &Claim, _: Part, errors: &mut Errors) {
        let (Some(spec), Some(before)) = (&new.spec, &old.spec) else {
            return;
        };
        let mut allowed = before.clone();
        if before.volume_name.is_none() {
            allowed.volume_name.clone_from(&spec.volume_name);
        }
        let annotated = volume::annotation(&old.metadata, volume::CLASS_ANNOTATION);
        let named = spec.storage_class_name.as_deref();
        if before.storage_class_name.is_none() && (annotated.is_none() || annotated == named) {
            allowed
                .storage_class_name
                .clone_from(&spec.storage_class_name);
        }
        // The class may move from the annotation to the field.
        let annotation = volume::annotation(&new.metadata, volume::CLASS_ANNOTATION);
        if annotation.is_some() || annotated != named {
            let field = Path::new("metadata.annotations");
            let field = field.child(volume::CLASS_ANNOTATION);
            validation::immutable(errors, &field, &annotation, &annotated);
        }
        let (size, old_size) = (volume::requested(new), volume::requested(old));
        let bound = old
            .status
            .as_ref()
            .and_then(|status| status.phase.as_deref())
            == Some("Bound");
        if bound || size == old_size {
            let given = spec.resources.as_ref();
            let resources = allowed.resources.get_or_insert_default();
            if let Some(asked) = given.and_then(|it| it.requests.as_ref()?.get("storage")) {
                let requests = resources.requests.get_or_insert_default();
                requests.insert("storage".to_owned(), asked.clone());
            }
        }
        if bound {
            allowed
                .volume_attributes_class_name
                .clone_from(&spec.volume_attributes_class_name);
        }
        if allowed != *spec {
            let detail = "spec is immutable after creation except resources.requests and \
                          volumeAttributesClassName for bound claims";
            errors.forbidden(&Path::new("spec"), detail);
        }
        if size < old_size && size <= volume::granted(old) {
            let field = Path::new("spec.resources.requests.storage");
            errors.forbidden(&field, "field can not be less than status.capacity");
        }
        let class = &spec.volume_attributes_class_name;
        if *class != before.volume_attributes_class_name
            && class.as_deref().is_none_or(str::is_empty)
            && old
                .status
                .as_ref()
                .is_some_and(|it| it.current_volume_attributes_class_name.is_some())
        {
            errors.forbidden(
                &Path::new("spec.volumeAttributesClassName"),
                "cannot be removed once the volume has such a class",
            );
        }
        let field = Path::new("volumeMode");
        validation::immutable(errors, &field, &spec.volume_mode, &before.volume_mode);
    }

    fn cells(object: &Claim) -> Vec<Value> {
        let spec = object.spec.clone().unwrap_or_default();
        let status = object.status.clone().unwrap_or_default();
        let size = spec
            .volume_name
            .as_ref()
            .map(|_| volume::granted(object).to_string());
        vec![
            storage::phase_cell(&object.metadata, status.phase.as_deref()),
            spec.volume_name.unwrap_or_default().into(),
            size.unwrap_or_default().into(),
            storage::modes_cell(status.access_modes.as_deref()),
            volume::class_of_claim(object).unwrap_or("").into(),
            storage::or_unset(spec.volume_attributes_class_name.as_deref()),
            storage::or_unset(spec.volume_mode.as_deref()),
        ]
    }
}

/// The defaults of a claim, also in a template.
pub(super) fn default_spec(spec: &mut Spec) {
    spec.volume_mode
        .get_or_insert_with(|| "Filesystem".to_owned());
    spec.resources.get_or_insert_default();
    spec.volume_name.take_if(|name| name.is_empty());
}

/// Fills each of the two fields for a source from the other. The older field alone knows only
/// claims and snapshots, and drops any other source (KEP-1495).
fn align_sources(spec: &mut Spec) {
    if let Some(reference) = &mut spec.data_source_ref {
        // Sources in other namespaces are behind a feature gate that is off.
        reference.namespace = None;
        spec.data_source.get_or_insert_with(|| local(reference));
        return;
    }
    spec.data_source.take_if(|source| {
        !matches!(
            (
                source.api_group.as_deref().unwrap_or(""),
                source.kind.as_str()
            ),
            ("", "PersistentVolumeClaim") | ("snapshot.storage.k8s.io", "VolumeSnapshot")
        )
    });
    spec.data_source_ref = spec.data_source.clone().map(|source| TypedObjectReference {
        api_group: source.api_group,
        kind: source.kind,
        name: source.name,
        namespace: None,
    });
}

fn local(reference: &TypedObjectReference) -> TypedLocalObjectReference {
    TypedLocalObjectReference {
        api_group: reference.api_group.clone(),
        kind: reference.kind.clone(),
        name: reference.name.clone(),
    }
}

/// Finds what is wrong with a claim, also in a template.
pub(super) fn validate_spec(spec: &Spec, path: &Path<'_>, errors: &mut Errors) {
    all_but_groups(spec, path, errors);
    source_groups(spec, path, errors);
}

/// The sources are immutable, and Kubernetes does not check a stored group again.
fn source_groups(spec: &Spec, path: &Path<'_>, errors: &mut Errors) {
    let group = spec
        .data_source
        .as_ref()
        .and_then(|it| it.api_group.as_deref());
    storage::optional_name(group, &path.child("dataSource.apiGroup"), errors);
    let group = spec
        .data_source_ref
        .as_ref()
        .and_then(|it| it.api_group.as_deref());
    storage::optional_name(group, &path.child("dataSourceRef.apiGroup"), errors);
}

fn all_but_groups(spec: &Spec, path: &Path<'_>, errors: &mut Errors) {
    let modes = spec.access_modes.as_deref().unwrap_or_default();
    storage::access_modes(modes, &path.child("accessModes"), errors);
    if let Some(selector) = &spec.selector {
        label_selector::validate(selector, &path.child("selector"), errors);
    }
    let field = path.child("resources[storage]");
    let resources = spec.resources.as_ref();
    match resources.and_then(|resources| resources.requests.as_ref()?.get("storage")) {
        None => errors.required(&field, ""),
        Some(size) if pod::resources::amount(size) <= Quantity::ZERO => {
            errors.invalid(&field, size, "must be greater than zero");
        }
        Some(_) => {}
    }
    let class = spec.storage_class_name.as_deref();
    storage::optional_name(class, &path.child("storageClassName"), errors);
    let mode = spec.volume_mode.as_deref();
    errors.check_optional_choice(&path.child("volumeMode"), mode, storage::VOLUME_MODES);
    let reference = spec.data_source_ref.as_ref().map(local);
    for (name, given) in [
        ("dataSource", &spec.data_source),
        ("dataSourceRef", &reference),
    ] {
        if let Some(given) = given {
            source(given, &path.child(name), errors);
        }
    }
    if spec.data_source.is_some() && reference.is_some() && spec.data_source != reference {
        errors.invalid(path, "dataSource", "must match dataSourceRef");
    }
    let class = spec.volume_attributes_class_name.as_deref();
    storage::optional_name(class, &path.child("volumeAttributesClassName"), errors);
}

fn source(source: &TypedLocalObjectReference, path: &Path<'_>, errors: &mut Errors) {
    for (name, text) in [("name", &source.name), ("kind", &source.kind)] {
        errors.require_text(&path.child(name), text);
    }
    let group = source.api_group.as_deref();
    if group.unwrap_or("").is_empty() && source.kind != "PersistentVolumeClaim" {
        let detail = "must be 'PersistentVolumeClaim' when referencing the default apiGroup";
        errors.invalid(path, &source.kind, detail);
    }
}
