//! The rules for `metadata`, which are the same for every kind (apimachinery's `api/validation`).

use super::typed::immutable_fields;
use crate::deletion::{FOREGROUND, ORPHAN};
use crate::kind::Scope;
use crate::kinds::checks::Checks as _;
use crate::limits::{ANNOTATIONS_BYTES, FIELDS_NAMED};
use crate::validation::{self, Errors, Path, format};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use std::collections::{BTreeMap, BTreeSet};

/// Clears what only the server sets.
pub(super) fn prepare_create(metadata: &mut ObjectMeta, generation: bool) {
    metadata.deletion_timestamp = None;
    metadata.deletion_grace_period_seconds = None;
    metadata.self_link = None;
    metadata.resource_version = None;
    metadata.generation = generation.then_some(1);
    drop_repeated_owners(metadata);
}

/// Carries over identity and what only the server sets. `resourceVersion` is the current one, so
/// that an update that changes nothing gives an equal object.
pub(super) fn prepare_update(metadata: &mut ObjectMeta, old: &ObjectMeta) {
    if metadata.uid.is_none() {
        metadata.uid.clone_from(&old.uid);
    }
    // Other times than the stored ones are ignored, but an update cannot begin a deletion: that is
    // an error.
    if old.creation_timestamp.is_some() {
        metadata
            .creation_timestamp
            .clone_from(&old.creation_timestamp);
    }
    if old.deletion_timestamp.is_some() {
        metadata
            .deletion_timestamp
            .clone_from(&old.deletion_timestamp);
    }
    if metadata.deletion_grace_period_seconds.is_none() {
        metadata.deletion_grace_period_seconds = old.deletion_grace_period_seconds;
    }
    if metadata.generate_name.is_none() {
        metadata.generate_name.clone_from(&old.generate_name);
    }
    metadata.self_link = None;
    metadata.resource_version.clone_from(&old.resource_version);
    drop_repeated_owners(metadata);
}

/// Takes from `old` all that an author may change.
pub(super) fn keep(metadata: &mut ObjectMeta, old: &ObjectMeta) {
    metadata.labels.clone_from(&old.labels);
    metadata.annotations.clone_from(&old.annotations);
    metadata.finalizers.clone_from(&old.finalizers);
    metadata.owner_references.clone_from(&old.owner_references);
}

fn drop_repeated_owners(metadata: &mut ObjectMeta) {
    if let Some(owners) = metadata.owner_references.as_mut().filter(|it| it.len() > 1) {
        let mut seen = BTreeSet::new();
        owners.retain(|it| {
            let names = [&it.api_version, &it.kind, &it.name, &it.uid].map(String::clone);
            seen.insert((names, it.controller, it.block_owner_deletion))
        });
    }
}

/// Finds what is wrong with an object's metadata.
pub(super) fn validate(
    metadata: &ObjectMeta,
    scope: Scope,
    name: fn(&str) -> Vec<String>,
    errors: &mut Errors,
) {
    let path = Path::new("metadata");
    if let Some(prefix) = metadata
        .generate_name
        .as_deref()
        .filter(|prefix| !prefix.is_empty())
    {
        // The generated suffix ends in a letter or digit, so a trailing dash is fine.
        let masked = prefix
            .strip_suffix('-')
            .map_or_else(|| prefix.to_owned(), |text| format!("{text}a"));
        validation::each(errors, &path.child("generateName"), prefix, name(&masked));
    }
    match metadata.name.as_deref() {
        None | Some("") => errors.required(&path.child("name"), "name or generateName is required"),
        Some(text) => errors.check_format(&path.child("name"), text, name),
    }
    namespace(metadata, scope, &path, errors);
    labels_and_annotations(metadata, &path, errors);
    if let Some(owners) = &metadata.owner_references {
        owner_references(owners, &path.child("ownerReferences"), errors);
    }
    let finalizers = metadata.finalizers.as_deref().unwrap_or_default();
    self::finalizers(finalizers, &path.child("finalizers"), errors);
}

fn namespace(metadata: &ObjectMeta, scope: Scope, path: &Path<'_>, errors: &mut Errors) {
    let field = path.child("namespace");
    match (scope, metadata.namespace.as_deref().unwrap_or("")) {
        (Scope::Namespaced, "") => errors.required(&field, ""),
        (Scope::Namespaced, text) => errors.check_format(&field, text, format::dns_label),
        (Scope::Cluster, "") => {}
        (Scope::Cluster, _) => errors.forbidden(&field, "not allowed on this type"),
    }
}

/// Keys are qualified names, values are label values.
pub(super) fn labels(labels: &BTreeMap<String, String>, field: &Path<'_>, errors: &mut Errors) {
    for (key, value) in labels {
        errors.check_format(field, key, format::qualified_name);
        errors.check_format(field, value, format::label_value);
    }
}

/// Keys are qualified names in any case; values are free, but all together are limited.
fn annotations(annotations: &BTreeMap<String, String>, field: &Path<'_>, errors: &mut Errors) {
    let mut bytes = 0;
    for (key, value) in annotations {
        errors.check_format(field, key, name_in_any_case);
        bytes += key.len() + value.len();
    }
    if bytes > ANNOTATIONS_BYTES {
        errors.too_long(field, ANNOTATIONS_BYTES);
    }
}

pub(super) fn labels_and_annotations(metadata: &ObjectMeta, path: &Path<'_>, errors: &mut Errors) {
    if let Some(given) = &metadata.labels {
        labels(given, &path.child("labels"), errors);
    }
    if let Some(given) = &metadata.annotations {
        annotations(given, &path.child("annotations"), errors);
    }
}

/// A template of claims has labels and annotations, and nothing else.
pub(super) fn of_claim_template(metadata: &ObjectMeta, path: &Path<'_>, errors: &mut Errors) {
    labels_and_annotations(metadata, path, errors);
    let all = serde_json::to_value(metadata).unwrap_or_default();
    for name in all.as_object().into_iter().flat_map(|all| all.keys()) {
        let name = match name.as_str() {
            "labels" | "annotations" => continue,
            // Kubernetes' spelling.
            "uid" => "uID",
            name => name,
        };
        errors.forbidden(&path.child(name), "cannot be set");
    }
}

/// What is wrong with a qualified name whose domain may have capitals.
pub(super) fn name_in_any_case(name: &str) -> Vec<String> {
    format::qualified_name(&name.to_lowercase())
}

fn owner_references(owners: &[OwnerReference], field: &Path<'_>, errors: &mut Errors) {
    let mut controller: Option<&OwnerReference> = None;
    // Kubernetes leaves the index out of these paths.
    for owner in owners {
        for (name, text, detail) in [
            (
                "apiVersion",
                &owner.api_version,
                "version must not be empty",
            ),
            ("kind", &owner.kind, "must not be empty"),
            ("name", &owner.name, "must not be empty"),
            ("uid", &owner.uid, "must not be empty"),
        ] {
            if text.is_empty() {
                errors.invalid(&field.child(name), "", detail);
            }
        }
        if owner.api_version == "v1" && owner.kind == "Event" {
            errors.invalid(
                field,
                owner,
                "/v1, Kind=Event is disallowed from being an owner",
            );
        }
    }
    let named = |owner: &OwnerReference| format!("{}/{}", owner.kind, owner.name);
    let controllers = owners.iter().filter(|owner| owner.controller == Some(true));
    // Each error quotes all owners.
    for owner in controllers.take(FIELDS_NAMED) {
        match controller {
            Some(first) => errors.invalid(
                field,
                owners,
                format!(
                    "Only one reference can have Controller set to true. Found \"true\" in references for {} and {}",
                    named(first),
                    named(owner)
                ),
            ),
            None => controller = Some(owner),
        }
    }
}

/// Finalizers that need no domain: Kubernetes' own.
const STANDARD_FINALIZERS: [&str; 3] = ["kubernetes", ORPHAN, FOREGROUND];

fn finalizers(names: &[String], field: &Path<'_>, errors: &mut Errors) {
    // Kubernetes leaves the index out of these paths.
    for name in names {
        errors.check_format(field, name, format::qualified_name);
    }
    let has = |wanted: &str| names.iter().any(|name| name == wanted);
    if has(ORPHAN) && has(FOREGROUND) {
        let detail = format!("finalizer {ORPHAN} and {FOREGROUND} cannot be both set");
        errors.invalid(field, names, detail);
    }
}

/// Finds finalizers without a domain. Only Kubernetes' older kinds refuse them, and many operators
/// use none.
pub(super) fn finalizer_domains(metadata: &ObjectMeta, errors: &mut Errors) {
    let field = Path::new("metadata.finalizers");
    for (index, name) in metadata.finalizers.iter().flatten().enumerate() {
        finalizer_domain(name, &field.index(index), errors);
    }
}

pub(super) fn finalizer_domain(name: &str, field: &Path<'_>, errors: &mut Errors) {
    if !name.contains('/') && !STANDARD_FINALIZERS.contains(&name) {
        let detail = "name is neither a standard finalizer name nor is it fully qualified";
        errors.invalid(field, name, detail);
    }
}

/// Finds what an update may not change.
pub(super) fn validate_update(new: &ObjectMeta, old: &ObjectMeta, errors: &mut Errors) {
    let path = Path::new("metadata");
    if old.deletion_timestamp.is_some() {
        let known: BTreeSet<&String> = old.finalizers.iter().flatten().collect();
        let added: Vec<&String> = new
            .finalizers
            .iter()
            .flatten()
            .filter(|name| !known.contains(name))
            .collect();
        if !added.is_empty() {
            errors.forbidden(
                &path.child("finalizers"),
                format!(
                    "no new finalizers can be added if the object is being deleted, found new finalizers []string{added:?}"
                )
                .replace("string[", "string{")
                .replace("\"]", "\"}"),
            );
        }
    }
    immutable_fields!(new, old, errors;
        "metadata.name" => name,
        "metadata.namespace" => namespace,
        "metadata.uid" => uid,
        "metadata.creationTimestamp" => creation_timestamp,
        "metadata.deletionTimestamp" => deletion_timestamp,
        "metadata.deletionGracePeriodSeconds" => deletion_grace_period_seconds,
    );
}
