//! Runs the typed plug-ins on the JSON of tests.

use super::Refused;
use crate::admission::plugins::{self as typed, named};
use crate::decode;
use k8s_openapi::api::core::v1::Pod;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

pub(super) fn create(
    pod: &mut Value,
    runtime_class: impl FnOnce(&str) -> Option<Value>,
) -> Result<(), Refused> {
    create_with(pod, runtime_class, |_| None)
}

pub(super) fn create_node(node: &mut Value) {
    edit(node, typed::create_node);
}

pub(super) fn create_with(
    pod: &mut Value,
    runtime_class: impl FnOnce(&str) -> Option<Value>,
    priority_class: impl FnOnce(Option<&str>) -> Option<Value>,
) -> Result<(), Refused> {
    let admit = |pod: &mut Pod| {
        let spec = pod.spec.as_mut()?;
        let runtime = named(&spec.runtime_class_name)
            .and_then(runtime_class)
            .map(read);
        let priority = priority_class(named(&spec.priority_class_name)).map(read);
        typed::create(spec, runtime.as_ref(), priority.as_ref()).err()
    };
    edit(pod, admit).flatten().map_or(Ok(()), Err)
}

pub(super) fn service_account(
    pod: &mut Value,
    namespace: &str,
    suffix: Option<&str>,
    find: impl FnOnce(&str) -> Option<Value>,
) -> Result<(), Refused> {
    let admit = |pod: &mut Pod| {
        let account = find(typed::account_name(pod.spec.as_ref()?)).map(read);
        typed::service_account(pod, namespace, suffix, account.as_ref()).err()
    };
    edit(pod, admit).flatten().map_or(Ok(()), Err)
}

pub(super) fn update(pod: &mut Value, old: &Value) {
    let old = read::<Pod>(old.clone()).spec.unwrap_or_default();
    edit(pod, |pod: &mut Pod| {
        if let Some(spec) = &mut pod.spec {
            typed::update(spec, old.priority, old.preemption_policy.as_deref());
        }
    });
}

fn read<K: DeserializeOwned + Default>(object: Value) -> K {
    decode::typed(&object).unwrap_or_default()
}

/// Makes a typed change in JSON. `None` for JSON that does not have the type.
fn edit<K: Serialize + DeserializeOwned, T>(
    json: &mut Value,
    change: impl FnOnce(&mut K) -> T,
) -> Option<T> {
    let mut object: K = decode::typed(json).ok()?;
    let before = json!(object);
    let result = change(&mut object);
    copy_changes(json, &before, &json!(object));
    Some(result)
}

/// Leaves alone what did not change, such as members that the type does not know.
fn copy_changes(json: &mut Value, before: &Value, after: &Value) {
    match (json, after) {
        _ if before == after => {}
        (Value::Object(members), Value::Object(after)) => {
            members.retain(|name, _| before[name].is_null() || after.contains_key(name));
            for (name, after) in after.iter().filter(|(name, it)| before[name] != **it) {
                copy_changes(
                    members.entry(name).or_insert(Value::Null),
                    &before[name],
                    after,
                );
            }
        }
        (Value::Array(items), Value::Array(after)) => {
            items.resize(after.len(), Value::Null);
            for (index, item) in items.iter_mut().enumerate() {
                copy_changes(item, &before[index], &after[index]);
            }
        }
        (json, _) => json.clone_from(after),
    }
}
