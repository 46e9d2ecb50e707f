//! Reading fields of objects as they travel. An absent field reads as empty: objects may come from any server.

use jiff::Timestamp;
use serde_json::Value;

/// The text at a JSON pointer, or nothing.
pub fn text<'a>(object: &'a Value, pointer: &str) -> &'a str {
    object
        .pointer(pointer)
        .and_then(Value::as_str)
        .unwrap_or("")
}

/// The integer at a JSON pointer, if there is one.
pub fn integer(object: &Value, pointer: &str) -> Option<i64> {
    object.pointer(pointer).and_then(Value::as_i64)
}

/// Whether there is `true` at a JSON pointer.
pub fn is_true(object: &Value, pointer: &str) -> bool {
    object.pointer(pointer).and_then(Value::as_bool) == Some(true)
}

/// The list at a JSON pointer; none are an empty one.
pub fn list<'a>(object: &'a Value, pointer: &str) -> &'a [Value] {
    object
        .pointer(pointer)
        .and_then(Value::as_array)
        .map_or(&[], Vec::as_slice)
}

/// The map at a JSON pointer, in the order of its keys; none is an empty one.
pub fn entries<'a>(object: &'a Value, pointer: &str) -> Vec<(&'a str, &'a Value)> {
    object
        .pointer(pointer)
        .and_then(Value::as_object)
        .into_iter()
        .flatten()
        .map(|(key, value)| (key.as_str(), value))
        .collect()
}

/// The time at a JSON pointer.
pub fn time(object: &Value, pointer: &str) -> Option<Timestamp> {
    text(object, pointer).parse().ok()
}

/// `metadata.name`.
pub fn name(object: &Value) -> &str {
    text(object, "/metadata/name")
}

/// The object's kind, or nothing if it is a custom one: that may have the name of a built-in kind.
pub fn built_in_kind(object: &Value) -> &str {
    let (version, kind) = (text(object, "/apiVersion"), text(object, "/kind"));
    let is_known = crate::object::is_built_in((version, kind));
    if is_known { kind } else { "" }
}

/// `metadata.namespace`.
pub fn namespace(object: &Value) -> &str {
    text(object, "/metadata/namespace")
}

/// The element of a list whose `field` is `wanted`, such as the condition of a type.
pub fn find<'a>(list: &'a [Value], field: &str, wanted: &str) -> Option<&'a Value> {
    list.iter()
        .find(|item| item.get(field).and_then(Value::as_str) == Some(wanted))
}

/// A condition of the object's status.
pub fn condition<'a>(object: &'a Value, kind: &str) -> Option<&'a Value> {
    find(list(object, "/status/conditions"), "type", kind)
}

/// A pod's condition Ready, if the pod is ready.
pub fn pod_ready(pod: &Value) -> Option<&Value> {
    condition(pod, "Ready").filter(|ready| ready["status"] == "True")
}

/// A scalar as it reads in a table.
pub fn plain(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

/// The owner that controls the object.
pub fn controller(object: &Value) -> Option<&Value> {
    list(object, "/metadata/ownerReferences")
        .iter()
        .find(|owner| is_true(owner, "/controller"))
}
