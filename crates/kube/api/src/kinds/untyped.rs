//! What all kinds share, for kinds that work on JSON: metadata, generation, and who owns status.

use super::{metadata, reader};
use crate::kind::{Descriptor, Part, Refusal};
use crate::kinds::checks::Checks as _;
use crate::schema::Schema;
use crate::validation::{Errors, Path, format};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::sync::LazyLock;

/// The refusal of a body that does not have the shape of its kind.
#[must_use]
pub fn malformed(descriptor: &Descriptor, why: &str) -> Refusal {
    let Descriptor { kind, version, .. } = descriptor;
    Refusal::Malformed(format!(
        "{kind} in version {version:?} cannot be handled as a {kind}: {why}"
    ))
}

/// A value as the type `T` reads and writes it, and the paths of the fields that `T` lacks.
///
/// # Errors
/// Which field has a wrong type.
pub fn reshape<T: DeserializeOwned + Serialize>(
    value: &Value,
    schema: &Schema,
) -> Result<(Value, Vec<String>), String> {
    let (typed, unknown) = reader::read::<T>(value)?;
    let mut value = json!(typed);
    schema.drop_zeros(&mut value);
    Ok((value, unknown))
}

/// Drops the unknown fields of metadata, and gives their paths.
///
/// # Errors
/// Which field has a wrong type.
pub fn prune_metadata(metadata: &mut Value) -> Result<Vec<String>, String> {
    static OBJECT: LazyLock<Schema> = LazyLock::new(|| Schema::by_name("ConfigMap"));
    let unknown;
    (*metadata, unknown) = reshape::<ObjectMeta>(metadata, OBJECT.member("metadata"))?;
    Ok(unknown)
}

/// What is wrong with the labels and annotations of the metadata at `path`.
#[must_use]
pub fn label_errors(metadata: &Value, path: &str) -> Errors {
    let (path, mut errors) = (Path::new(path), Errors::new());
    match reader::read::<ObjectMeta>(metadata) {
        Ok((read, _)) => metadata::labels_and_annotations(&read, &path, &mut errors),
        Err(why) => errors.invalid(&path, "", why),
    }
    errors
}

/// Makes a member of `to` what it is in `from`, or absent as there.
pub fn copy(to: &mut Value, from: &Value, member: &str) {
    if let Some(to) = to.as_object_mut() {
        match from.get(member) {
            Some(value) => to.insert(member.into(), value.clone()),
            None => to.remove(member),
        };
    }
}

/// Prepares the metadata of a new object, and gives what is wrong with it.
///
/// # Errors
/// [`Refusal::Malformed`].
pub fn create(descriptor: &Descriptor, object: &mut Value) -> Result<Errors, Refusal> {
    let mut new = read(descriptor, object)?;
    metadata::prepare_create(&mut new, true);
    object["metadata"] = json!(new);
    Ok(mistakes(descriptor, &new))
}

/// Takes from `current` what a write of `part` may not change, counts the generation, and gives
/// what is wrong with the metadata.
///
/// # Errors
/// [`Refusal::Malformed`].
pub fn update(
    descriptor: &Descriptor,
    object: &mut Value,
    current: &Value,
    part: Part,
) -> Result<Errors, Refusal> {
    if part == Part::Status {
        let sent = std::mem::replace(object, current.clone());
        copy(object, &sent, "status");
        copy(&mut object["metadata"], &sent["metadata"], "managedFields");
        return Ok(Errors::new());
    }
    if descriptor
        .subresources
        .iter()
        .any(|part| part.name == "status")
    {
        copy(object, current, "status");
    }
    let (mut new, old) = (read(descriptor, object)?, read(descriptor, current)?);
    metadata::prepare_update(&mut new, &old);
    let changed = !content(object).eq(content(current));
    new.generation = Some(old.generation.unwrap_or(0) + i64::from(changed));
    object["metadata"] = json!(new);
    let mut errors = mistakes(descriptor, &new);
    metadata::validate_update(&new, &old, &mut errors);
    Ok(errors)
}

fn content(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object
        .as_object()
        .into_iter()
        .flatten()
        .filter(|(name, _)| *name != "metadata")
}

fn read(descriptor: &Descriptor, object: &Value) -> Result<ObjectMeta, Refusal> {
    let (metadata, _) =
        reader::read(&object["metadata"]).map_err(|why| malformed(descriptor, &why))?;
    Ok(metadata)
}

fn mistakes(descriptor: &Descriptor, new: &ObjectMeta) -> Errors {
    let mut errors = Errors::new();
    metadata::validate(new, descriptor.scope, format::dns_subdomain, &mut errors);
    errors
}
