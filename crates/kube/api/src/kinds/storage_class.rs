//! StorageClass and VolumeAttributesClass: who makes a volume, and with which parameters.

use super::duration::age;
use super::pod::defaults::{set, set_absent};
use super::storage;
use super::typed::{Definition, immutable_fields};
use super::without_effect::Patterns;
use crate::kind::{Behaviour, Column, Descriptor, Part};
use crate::kinds::checks::Checks as _;
use crate::validation::{Errors, Path, format};
use crate::volume;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::TopologySelectorTerm;
use k8s_openapi::api::storage::v1::{StorageClass, VolumeAttributesClass};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

pub(super) struct StorageClasses;
pub(super) struct AttributesClasses;

/// Kubernetes' limits on the parameters of a class.
const PARAMETERS: usize = 512;
const PARAMETER_BYTES: usize = 256 << 10;

impl Definition for StorageClasses {
    type Object = StorageClass;

    const DESCRIPTOR: &'static Descriptor = &Descriptor {
        short_names: &["sc"],
        columns: &[
            Column::NAME,
            Column::text("Provisioner", "Who makes its volumes."),
            Column::text("ReclaimPolicy", "What happens when a PVC is deleted."),
            Column::text("VolumeBindingMode", "When PVCs are bound."),
            Column::text("AllowVolumeExpansion", "Whether PVCs may grow."),
            Column::AGE,
        ],
        ..Descriptor::of::<StorageClass>("storageclass")
    };
    const BEHAVIOUR: Behaviour = storage::BEHAVIOUR;
    const WITHOUT_EFFECT: &'static [Patterns] = &[("", &["mountOptions"])];

    fn default(object: &mut StorageClass) {
        set(&mut object.reclaim_policy, "Delete");
        set_absent(&mut object.volume_binding_mode, "Immediate");
        object
            .parameters
            .take_if(|parameters| parameters.is_empty());
    }

    fn validate(object: &StorageClass, errors: &mut Errors) {
        provisioner(&object.provisioner, &Path::new("provisioner"), errors);
        if let Some(given) = &object.parameters {
            parameters(given, errors);
        }
        let policy = object.reclaim_policy.as_deref();
        errors.check_optional_choice(&Path::new("reclaimPolicy"), policy, &["Delete", "Retain"]);
        let (mode, field) = (
            object.volume_binding_mode.as_deref(),
            Path::new("volumeBindingMode"),
        );
        errors.check_optional_choice(&field, mode, &["Immediate", "WaitForFirstConsumer"]);
        // Kubernetes counts a term without requirements as a duplicate.
        let mut seen = BTreeSet::from([BTreeMap::new()]);
        let field = Path::new("allowedTopologies");
        for (index, term) in object.allowed_topologies.iter().flatten().enumerate() {
            let path = field.index(index);
            topology(term, &path, errors);
            let requirements = term.match_label_expressions.iter().flatten();
            let meaning = requirements.map(|it| (&it.key, BTreeSet::from_iter(&it.values)));
            if !seen.insert(meaning.collect()) {
                errors.duplicate(&path.child("matchLabelExpressions"), "");
            }
        }
    }

    fn validate_update(new: &StorageClass, old: &StorageClass, _: Part, errors: &mut Errors) {
        immutable_fields!(new, old, errors;
            "parameters" => parameters,
            "provisioner" => provisioner,
            "reclaimPolicy" => reclaim_policy,
            "volumeBindingMode" => volume_binding_mode,
        );
    }

    fn row(object: &StorageClass, now: Timestamp) -> Vec<Value> {
        let mut name = object.metadata.name.clone().unwrap_or_default();
        if volume::is_default_class(&object.metadata) {
            name.push_str(" (default)");
        }
        vec![
            name.into(),
            object.provisioner.clone().into(),
            object.reclaim_policy.clone().into(),
            object.volume_binding_mode.clone().into(),
            object.allow_volume_expansion.unwrap_or(false).into(),
            age(&object.metadata, now),
        ]
    }
}

impl Definition for AttributesClasses {
    type Object = VolumeAttributesClass;

    const DESCRIPTOR: &'static Descriptor = &Descriptor {
        short_names: &["vac"],
        columns: &[
            Column::NAME,
            Column::text("DriverName", "The CSI driver."),
            Column::AGE,
        ],
        ..Descriptor::of::<VolumeAttributesClass>("volumeattributesclass")
    };
    const BEHAVIOUR: Behaviour = storage::BEHAVIOUR;

    fn prepare_create(object: &mut Self::Object) {
        volume::protect(&mut object.metadata, volume::ATTRIBUTES_PROTECTION);
    }

    fn validate(object: &Self::Object, errors: &mut Errors) {
        provisioner(&object.driver_name, &Path::new("driverName"), errors);
        if let Some(given) = object.parameters.as_ref().filter(|given| !given.is_empty()) {
            parameters(given, errors);
        } else {
            let detail = "must contain at least one key/value pair";
            errors.required(&Path::new("parameters"), detail);
        }
    }

    fn validate_update(new: &Self::Object, old: &Self::Object, _: Part, errors: &mut Errors) {
        for (name, changed) in [
            ("driverName", new.driver_name != old.driver_name),
            ("parameters", new.parameters != old.parameters),
        ] {
            if changed {
                let detail = format!("updates to {name} are forbidden.");
                errors.forbidden(&Path::new(name), detail);
            }
        }
    }

    fn cells(object: &Self::Object) -> Vec<Value> {
        vec![object.driver_name.clone().into()]
    }
}

fn provisioner(name: &str, field: &Path<'_>, errors: &mut Errors) {
    errors.require_format(field, name, super::metadata::name_in_any_case);
}

fn parameters(parameters: &BTreeMap<String, String>, errors: &mut Errors) {
    let field = Path::new("parameters");
    errors.check_count(&field, parameters.len(), PARAMETERS);
    if parameters.contains_key("") {
        errors.invalid(&field, "", "field can not be empty.");
    }
    let bytes: usize = parameters
        .iter()
        .map(|(key, value)| key.len() + value.len())
        .sum();
    if bytes > PARAMETER_BYTES {
        errors.too_long(&field, PARAMETER_BYTES);
    }
}

fn topology(term: &TopologySelectorTerm, path: &Path<'_>, errors: &mut Errors) {
    let field = path.child("matchLabelExpressions");
    let mut keys = BTreeSet::new();
    for (index, requirement) in term.match_label_expressions.iter().flatten().enumerate() {
        let (path, key) = (field.index(index), &requirement.key);
        if requirement.values.is_empty() {
            errors.required(&path.child("values"), "");
        }
        let (field, mut values) = (path.child("values"), BTreeSet::new());
        for (index, value) in requirement.values.iter().enumerate() {
            errors.check_unique(&field.index(index), value, &mut values);
        }
        errors.check_format(&path.child("key"), key, format::qualified_name);
        errors.check_unique(&path.child("key"), key, &mut keys);
    }
}
