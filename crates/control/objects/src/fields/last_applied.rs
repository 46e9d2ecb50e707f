//! The annotation in which client-side apply keeps its last configuration.

use super::compare::compare;
use super::parts::named;
use super::set::Set;
use pontoon_api::limits::ANNOTATIONS_BYTES;
use pontoon_api::schema::Schema;
use serde_json::{Map, Value, json};

/// The name of the annotation.
pub const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// The configuration in an object's annotation.
pub(super) fn of(object: &Value) -> Option<Value> {
    object["metadata"]["annotations"][LAST_APPLIED]
        .as_str()?
        .parse()
        .ok()
}

/// The fields of the annotation that still have the values that it names.
pub(super) fn untouched(schema: &Schema, live: &Value) -> Set {
    let Some(last) = of(live).filter(|last| last["apiVersion"] == live["apiVersion"]) else {
        return Set::default();
    };
    let changes = compare(schema, Some(&last), Some(live));
    let mut fields = named(schema, &last);
    fields.subtract(changes.written.paths());
    fields.subtract(changes.removed.paths());
    fields
}

/// A configuration with itself in the annotation. As with `kubectl apply`, the text has
/// `annotations` even where there are none, or each tool would take the other's for a change.
pub(crate) fn remembered(configuration: &Value) -> Value {
    let mut plain = configuration.clone();
    if let Some(Value::Object(metadata)) = plain.get_mut("metadata")
        && !metadata.get("annotations").is_some_and(Value::is_object)
    {
        metadata.insert("annotations".into(), json!({}));
    }
    // A file that was made from a stored object may have them.
    super::take(&mut plain);
    let mut remembered = plain.clone();
    // It is a condition of this one apply.
    if let Some(Value::Object(metadata)) = plain.get_mut("metadata") {
        metadata.remove("resourceVersion");
    }
    write(&mut remembered, plain);
    remembered
}

/// Whether two objects differ at most in the annotation and in their managed fields.
pub(crate) fn same_beside_records(objects: [&Value; 2]) -> bool {
    let [a, b] = objects.map(|object| {
        let mut object = object.clone();
        if without(&mut object).is_some_and(|others| others.is_empty())
            && let Some(Value::Object(metadata)) = object.get_mut("metadata")
        {
            metadata.remove("annotations");
        }
        object
    });
    super::same_content(&a, &b)
}

/// Writes the annotation, or removes it where the annotations have no room for it.
pub(super) fn write(object: &mut Value, mut configuration: Value) {
    without(&mut configuration);
    let Some(annotations) = without(object) else {
        return;
    };
    annotations.insert(LAST_APPLIED.into(), format!("{configuration}\n").into());
    let sizes = annotations
        .iter()
        .map(|(name, text)| name.len() + text.as_str().map_or(0, str::len));
    if sizes.sum::<usize>() > ANNOTATIONS_BYTES {
        annotations.remove(LAST_APPLIED);
    }
}

/// Removes the annotation, and gives the others.
pub(super) fn without(object: &mut Value) -> Option<&mut Map<String, Value>> {
    let annotations = object
        .pointer_mut("/metadata/annotations")?
        .as_object_mut()?;
    annotations.remove(LAST_APPLIED);
    Some(annotations)
}
