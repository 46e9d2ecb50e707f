//! Takes one change out of an object that may have changed further: a three-way merge.

use super::entry::{stored, take};
use super::parts::{Parts, item_step};
use crate::json::items;
use pontoon_api::schema::{List, Schema};
use serde_json::{Map, Value};
use std::collections::{BTreeMap, BTreeSet};

/// The present object, with the old values in the fields that differ between `before` and `after`.
/// Managed fields go back in the same way.
pub(crate) fn revert(schema: &Schema, before: &Value, after: &Value, present: &Value) -> Value {
    let [old, new, now] = [before, after, present].map(managers);
    let managers = value(&Schema::Any, [Some(&old), Some(&new), Some(&now)]);
    let [old, new, now] = [before, after, present].map(|object| {
        let mut object = object.clone();
        take(&mut object);
        for member in ["resourceVersion", "generation", "uid", "creationTimestamp"] {
            if let Some(own) = present["metadata"].get(member) {
                object["metadata"][member] = own.clone();
            }
        }
        object
    });
    let mut object = value(schema, [Some(&old), Some(&new), Some(&now)]).unwrap_or(now);
    if let Some(Value::Object(managers)) = managers {
        let whole = managers
            .into_values()
            .filter(|it| it["manager"].is_string());
        object["metadata"]["managedFields"] = whole.collect();
    }
    object
}

/// The entries of managed fields by what tells them apart.
fn managers(object: &Value) -> Value {
    let name = |entry: &Value| {
        let parts = ["manager", "operation", "subresource", "apiVersion"];
        parts.map(|part| entry[part].to_string()).concat()
    };
    let entries = items(stored(object)).map(|entry| (name(entry), entry.clone()));
    entries.collect()
}

/// `None` stands for a value that is absent.
fn value(schema: &Schema, [before, after, present]: [Option<&Value>; 3]) -> Option<Value> {
    if before == after {
        return present.cloned();
    }
    let Some(present) = present.filter(|_| present != after) else {
        return before.cloned();
    };
    let merged = match Parts::of(schema, present) {
        Parts::Members(now) if [before, after].iter().flatten().all(|it| it.is_object()) => {
            Value::Object(members(schema, before, after, now))
        }
        Parts::Items(list, now) => match keyed(list, before, after, now) {
            Some(items) => Value::Array(items),
            None => return before.cloned(),
        },
        _ => return before.cloned(),
    };
    let is_empty = merged.as_object().is_some_and(Map::is_empty)
        || merged.as_array().is_some_and(Vec::is_empty);
    (before.is_some() || !is_empty).then_some(merged)
}

fn members(
    schema: &Schema,
    before: Option<&Value>,
    after: Option<&Value>,
    present: &Map<String, Value>,
) -> Map<String, Value> {
    let old = before
        .and_then(Value::as_object)
        .into_iter()
        .flat_map(Map::keys);
    let names: BTreeSet<&String> = old.chain(present.keys()).collect();
    let merged = names.into_iter().filter_map(|name| {
        let [old, new] = [before, after].map(|parent| parent?.get(name));
        let merged = value(schema.member(name), [old, new, present.get(name)])?;
        Some((name.clone(), merged))
    });
    merged.collect()
}

/// The items in their old order, then those that others added. `None` if two have the same key.
fn keyed(
    list: &List,
    before: Option<&Value>,
    after: Option<&Value>,
    present: &[Value],
) -> Option<Vec<Value>> {
    let [before, after] = [before, after].map(|it| items(it.unwrap_or(&Value::Null)).as_slice());
    let [old, new, now] = [before, after, present].map(|items| {
        let steps = items.iter().map(|item| (item_step(list, item), item));
        let steps: BTreeMap<String, &Value> = steps.collect();
        (steps.len() == items.len()).then_some(steps)
    });
    let (old, new, now) = (old?, new?, now?);
    let mut merged = Vec::new();
    for item in before {
        let step = item_step(list, item);
        let versions = [Some(item), new.get(&step).copied(), now.get(&step).copied()];
        merged.extend(value(&list.items, versions));
    }
    let of_others = present.iter().filter(|item| {
        let step = item_step(list, item);
        !old.contains_key(&step) && !new.contains_key(&step)
    });
    merged.extend(of_others.cloned());
    Some(merged)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_the_fields_of_the_change_go_back() {
        let object = |annotations: Value, replicas: u32, containers: Value| {
            let spec =
                json!({"replicas": replicas, "template": {"spec": {"containers": containers}}});
            json!({"metadata": {"name": "web", "annotations": annotations, "managedFields": []}, "spec": spec})
        };
        let container = |name: &str, image: &str| json!({"name": name, "image": image});
        let before = json!([container("a", "1"), container("gone", "1")]);
        let after = json!([container("added", "1"), container("a", "2")]);
        let present = json!([
            container("added", "9"),
            container("a", "2"),
            container("theirs", "1")
        ]);
        let expected = json!([
            container("a", "1"),
            container("gone", "1"),
            container("theirs", "1")
        ]);
        assert_eq!(
            revert(
                &Schema::by_name("Deployment"),
                &object(json!({"old": "1"}), 1, before),
                &object(json!({"new": "1"}), 1, after),
                &object(json!({"new": "1", "theirs": "1"}), 7, present),
            ),
            object(json!({"old": "1", "theirs": "1"}), 7, expected)
        );
    }
}
