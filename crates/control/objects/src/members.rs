//! Edits of an object in JSON. An empty list or map is left out, as in every stored object.

use serde_json::{Value, json};

/// Sets a member, or removes it if the value is empty.
pub fn put(parent: &mut Value, member: &str, value: Value) {
    if value.is_null() || value == json!([]) || value == json!({}) {
        remove(parent, member);
    } else {
        parent[member] = value;
    }
}

/// Removes a member, if it is there.
pub fn remove(parent: &mut Value, member: &str) {
    if let Some(members) = parent.as_object_mut() {
        members.remove(member);
    }
}

/// Removes members of the map at a JSON pointer. The map stays, even if it is then empty.
pub fn remove_at(object: &mut Value, pointer: &str, members: &[&str]) {
    if let Some(Value::Object(map)) = object.pointer_mut(pointer) {
        map.retain(|name, _| !members.contains(&name.as_str()));
    }
}

/// Keeps some items of a member that is a list.
pub fn retain(parent: &mut Value, member: &str, keeps: impl FnMut(&Value) -> bool) {
    if let Some(Value::Array(items)) = parent.get_mut(member) {
        items.retain(keeps);
        if items.is_empty() {
            remove(parent, member);
        }
    }
}

/// A list to write into. It is made when absent.
pub fn list_mut(list: &mut Value) -> &mut Vec<Value> {
    if !list.is_array() {
        *list = json!([]);
    }
    list.as_array_mut().expect("it is a list")
}

/// The conditions of an object's status, to write into.
pub fn conditions_mut(object: &mut Value) -> &mut Vec<Value> {
    list_mut(&mut object["status"]["conditions"])
}

/// Sets or removes an annotation.
pub fn annotate(object: &mut Value, name: &str, value: Option<&str>) {
    if let Some(value) = value {
        object["metadata"]["annotations"][name] = value.into();
    } else if let Some(annotations) = object.pointer_mut("/metadata/annotations") {
        remove(annotations, name);
    }
}
