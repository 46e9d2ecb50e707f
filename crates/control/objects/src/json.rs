//! The members that all objects have, read and written in JSON.

use crate::error::VerbError;
use crate::{Target, members};
use memchr::memmem::Finder;
use pontoon_api::kind::Refusal;
use pontoon_api::limits::OBJECT_BYTES;
use pontoon_api::validation::{FieldError, Path};
use pontoon_state::encoding::Encoded;
use pontoon_state::{Key, encode};
use pontoon_types::internal::{RESERVED_KEY, conditions};
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;
use std::sync::LazyLock;

/// How the refusal of one large object begins.
pub const OBJECT_TOO_LARGE: &str = "Request entity too large: the object has";

/// Lays an object out for the store.
///
/// # Errors
/// 413 when it is larger than an object may be, and 400 when it could not be read again.
pub fn encoded(object: &Value) -> Result<Encoded, VerbError> {
    let encoded = encode(object).map_err(|error| VerbError::BadRequest(error.to_string()))?;
    if encoded.json.len() > OBJECT_BYTES {
        return Err(VerbError::TooLarge(format!(
            "{OBJECT_TOO_LARGE} {} bytes, at most {OBJECT_BYTES} are allowed",
            encoded.json.len()
        )));
    }
    if has_reserved_key(&encoded.json) {
        return Err(VerbError::BadRequest(format!(
            "reserved key {RESERVED_KEY} rename it"
        )));
    }
    Ok(encoded)
}

pub(crate) fn has_reserved_key(json: &[u8]) -> bool {
    static FINDER: LazyLock<Finder<'_>> = LazyLock::new(|| Finder::new(RESERVED_KEY));
    FINDER.find(json).is_some()
}

/// As [`encoded`]. An object that fits only without its managed fields loses them, as in Kubernetes.
pub(crate) fn encoded_to_fit(object: &mut Value) -> Result<Encoded, VerbError> {
    match encoded(object) {
        Err(VerbError::TooLarge(_)) if crate::fields::take(object).is_some() => encoded(object),
        other => other,
    }
}

/// The key of a namespace.
pub fn namespace_key(name: &str) -> Key {
    Key::new("namespaces", "", name)
}

/// The text of a member of `metadata`, empty when absent.
pub fn meta_text<'a>(object: &'a Value, member: &str) -> &'a str {
    object["metadata"][member].as_str().unwrap_or("")
}

/// `metadata` to write into; made when absent.
///
/// # Errors
/// 400 when it is something else than an object.
pub fn meta_mut(object: &mut Value) -> Result<&mut Map<String, Value>, VerbError> {
    let not_object = || {
        VerbError::BadRequest("the body of the request must be an object with metadata".to_owned())
    };
    let object = object.as_object_mut().ok_or_else(not_object)?;
    let metadata = object.entry("metadata").or_insert(Value::Null);
    if metadata.is_null() {
        *metadata = Value::Object(Map::new());
    }
    metadata.as_object_mut().ok_or_else(not_object)
}

/// Time as Kubernetes writes it, in whole seconds.
pub fn timestamp(now: jiff::Timestamp) -> String {
    format!("{now:.0}")
}

/// Puts a condition in the place of the one of its type.
pub fn set_condition(object: &mut Value, condition: Value) {
    conditions::replace(members::conditions_mut(object), condition);
}

/// The items of a list; none when it is absent.
pub fn items(list: &Value) -> std::slice::Iter<'_, Value> {
    list.as_array().map_or(&[][..], Vec::as_slice).iter()
}

/// The ConfigMaps and Secrets from which a pod's spec takes variables and volumes, as resource and
/// name.
pub fn config_sources(spec: &Value) -> BTreeSet<(&'static str, &str)> {
    let mut found = BTreeSet::new();
    sources(spec, &mut found);
    found
}

fn sources<'a>(value: &'a Value, found: &mut BTreeSet<(&'static str, &'a str)>) {
    items(value).for_each(|item| sources(item, found));
    for (member, value) in value.as_object().into_iter().flatten() {
        let name = || value["name"].as_str().or(value["secretName"].as_str());
        match member.as_str() {
            "configMap" | "configMapRef" | "configMapKeyRef" => {
                found.extend(name().map(|name| ("configmaps", name)))
            }
            "secret" | "secretRef" | "secretKeyRef" => {
                found.extend(name().map(|name| ("secrets", name)))
            }
            _ => sources(value, found),
        }
    }
}

/// Binds a pod to a node.
pub fn bind(pod: &mut Value, node: &str, now: jiff::Timestamp) {
    pod["spec"]["nodeName"] = node.into();
    let scheduled = json!({
        "type": "PodScheduled", "status": "True", "lastProbeTime": null,
        "lastTransitionTime": timestamp(now),
    });
    set_condition(pod, scheduled);
    members::remove(&mut pod["status"], "nominatedNodeName");
}

/// Checks that a body has the target's kind, and writes it into a body that names none.
///
/// # Errors
/// 400 in Kubernetes' words.
pub fn fit_type(target: &Target, body: &mut Value) -> Result<(), VerbError> {
    let descriptor = target.descriptor();
    let version = descriptor.api_version();
    let malformed =
        |why: &str| VerbError::refused(Refusal::Malformed(why.into()), &target.resource(), "");
    let Some(object) = body.as_object_mut() else {
        return Err(malformed("the body must be an object"));
    };
    let text = |name: &str| object.get(name).and_then(Value::as_str).unwrap_or("");
    let (sent_version, sent_kind) = (text("apiVersion"), text("kind"));
    let is_custom = target.kind.behaviour().custom;
    if (is_custom || !sent_version.is_empty()) && sent_version != version {
        return Err(VerbError::BadRequest(format!(
            "the API version in the data ({sent_version}) does not match the expected API version ({version})"
        )));
    }
    if !sent_kind.is_empty() && sent_kind != descriptor.kind {
        if is_custom {
            let detail = format!("must be {}", descriptor.kind);
            return Err(target.invalid(FieldError::invalid(&Path::new("kind"), sent_kind, detail)));
        }
        return Err(VerbError::BadRequest(format!(
            "{sent_kind} in version \"{}\" cannot be handled as a {}: the kind in the data ({sent_kind}) does not match \
             the expected kind ({})",
            descriptor.version, descriptor.kind, descriptor.kind
        )));
    }
    if sent_version.is_empty() || sent_kind.is_empty() {
        object.insert("apiVersion".into(), version.into());
        object.insert("kind".into(), descriptor.kind.into());
    }
    if object
        .get("metadata")
        .is_some_and(|metadata| !metadata.is_object() && !metadata.is_null())
    {
        return Err(malformed("json: cannot unmarshal metadata into an object"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reserved_key_is_refused_as_a_key_and_kept_as_text() {
        let with = |data: Value| encoded(&json!({"metadata": {"name": "a"}, "data": data}));
        let map = json!({"$serde_json::private::RawValue": "[1]"});
        assert!(with(map.to_string().into()).is_ok());
        assert!(matches!(with(json!([map])), Err(VerbError::BadRequest(_))));
    }

    #[test]
    fn a_timestamp_drops_the_fraction_of_its_second() {
        let time = jiff::Timestamp::constant(61, 999_999_999);
        assert_eq!(timestamp(time), "1970-01-01T00:01:01Z");
    }
}
