//! The three-way merge of `kubectl apply`: what was applied last, what is applied this time, and
//! what is stored.
//!
//! What the last file had and this one has not is removed, what this one says is set, and what
//! others set stays. Lists merge as in a [strategic merge patch](super::strategic), by the same
//! keys, and take the order of the file.

use super::strategic::{Merge, first_places, ordered};
use crate::schema::{List, Schema};
use serde_json::Value;
use std::collections::HashMap;

/// The stored object of `kind` with `sent` applied to it. `last` is what was applied before, or
/// null.
#[must_use]
pub fn three_way(kind: &str, last: &Value, sent: &Value, stored: &Value) -> Value {
    three_way_with(&Schema::by_name(kind), last, sent, stored)
}

/// [`three_way`] for an object that has the type `schema`.
#[must_use]
pub fn three_way_with(schema: &Schema, last: &Value, sent: &Value, stored: &Value) -> Value {
    let Value::Object(sent) = sent else {
        return sent.clone();
    };
    let mut merged = stored.as_object().cloned().unwrap_or_default();
    let dropped = last.as_object().into_iter().flatten();
    for (name, _) in dropped.filter(|(name, _)| !sent.contains_key(*name)) {
        merged.remove(name);
    }
    for (name, sent) in sent {
        if sent.is_null() {
            merged.remove(name);
            continue;
        }
        let stored = merged.get(name).unwrap_or(&Value::Null);
        let last = last.get(name).unwrap_or(&Value::Null);
        let mut value = field(Merge::of(schema, name), last, sent, stored);
        let union = schema
            .field(name)
            .is_some_and(|field| field.patches_by("retainKeys"));
        if union && value != *stored {
            retain_keys(&mut value, sent);
        }
        merged.insert(name.clone(), value);
    }
    Value::Object(merged)
}

fn field(merge: Merge<'_>, last: &Value, sent: &Value, stored: &Value) -> Value {
    match (merge, sent) {
        (Merge::Default(shape), _) => three_way_with(shape, last, sent, stored),
        (Merge::Keyed(key, of), Value::Array(sent)) => {
            let merge = |last: &Value, sent: &Value, stored: &Value| {
                three_way_with(&of.items, last, sent, stored)
            };
            list(last, sent, stored, |item| identity(of, item, key), merge)
        }
        (Merge::Set, Value::Array(sent)) => {
            let same = |item: &Value| Some(item.clone());
            list(last, sent, stored, same, |_, sent, _| sent.clone())
        }
        _ => sent.clone(),
    }
}

/// Merges a list item by item. `id` says which items are the same.
fn list(
    last: &Value,
    sent: &[Value],
    stored: &Value,
    id: impl Fn(&Value) -> Option<Value>,
    merge: impl Fn(&Value, &Value, &Value) -> Value,
) -> Value {
    let [last, stored] = [last, stored].map(|list| list.as_array().map_or(&[][..], Vec::as_slice));
    let [in_last, in_sent, in_stored] = [last, sent, stored].map(|list| first_places(list, &id));
    // Others' items stay where they are, and those of the file take its order.
    let stays = |id: Value| in_sent.contains_key(&id) || !in_last.contains_key(&id);
    let kept = stored.iter().filter(|item| id(item).is_none_or(stays));
    let mut merged: Vec<Value> = kept.cloned().collect();
    let mut in_merged = first_places(&merged, &id);
    // Of the items with one id, the last counts.
    let numbered = sent.iter().enumerate();
    let latest: HashMap<Value, usize> = numbered
        .filter_map(|(place, item)| Some((id(item)?, place)))
        .collect();
    for (place, item) in sent.iter().enumerate() {
        let Some(id) = id(item) else {
            merged.push(merge(&Value::Null, item, &Value::Null));
            continue;
        };
        if in_sent[&id] != place {
            continue;
        }
        let [last, stored] = [(last, &in_last), (stored, &in_stored)]
            .map(|(list, places)| places.get(&id).map_or(&Value::Null, |at| &list[*at]));
        let value = merge(last, &sent[latest[&id]], stored);
        match in_merged.remove(&id) {
            Some(index) => merged[index] = value,
            None => merged.push(value),
        }
    }
    ordered((0..).map(Some).zip(merged), sent, id)
}

/// What tells an item of a list from the others. One port may have two protocols, and one topology
/// two constraints, which the merge key alone does not tell.
fn identity(list: &List, item: &Value, key: &str) -> Option<Value> {
    let keys = list.keys_of(item).map(|(_, value)| value);
    Some(keys.chain([item.get(key)?]).cloned().collect())
}

/// Of a changed union, such as a volume, only what the file names stays: another source may be a
/// default.
fn retain_keys(value: &mut Value, sent: &Value) {
    match (value, sent) {
        (Value::Object(value), Value::Object(sent)) => {
            value.retain(|name, _| sent.contains_key(name));
        }
        (Value::Array(items), Value::Array(sent)) => {
            let name = |item: &Value| item["name"].clone();
            let places = first_places(sent, |item| Some(name(item)));
            for item in items {
                if let Some(place) = places.get(&name(item)) {
                    retain_keys(item, &sent[*place]);
                }
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use proptest::prelude::*;
    use serde_json::json;

    fn pod(spec: Value) -> Value {
        json!({"spec": spec})
    }

    #[test]
    fn items_of_every_list_that_merges_by_key_can_be_taken_away() {
        let spread = |when: &str| json!({"topologyKey": "zone", "whenUnsatisfiable": when});
        let named = ["a", "b"].map(|it| json!({"name": it}));
        let aliases = ["1.1.1.1", "2.2.2.2"].map(|it| json!({"ip": it}));
        let spreads = ["DoNotSchedule", "ScheduleAnyway"].map(spread);
        for (list, [one, two]) in [
            ("schedulingGates", &named),
            ("resourceClaims", &named),
            ("imagePullSecrets", &named),
            ("hostAliases", &aliases),
            ("topologySpreadConstraints", &spreads),
        ] {
            let both = pod(json!({ list: [one, two] }));
            let sent = pod(json!({ list: [two] }));
            let merged = three_way("Pod", &both, &sent, &both);
            assert_eq!(merged, sent, "{list}");
            let others = pod(json!({}));
            let merged = three_way("Pod", &others, &sent, &both);
            assert_eq!(merged, both, "{list}: what others set stays");
        }
    }

    #[test]
    fn one_port_may_have_two_protocols() {
        let port =
            |name: &str, protocol: &str| json!({"name": name, "port": 53, "protocol": protocol});
        let sent = json!({"spec": {"ports": [port("dns", "UDP"), port("dns-tcp", "TCP")]}});
        let mut stored = sent.clone();
        stored["spec"]["ports"][0]["nodePort"] = 30053.into();
        assert_eq!(three_way("Service", &sent, &sent, &stored), stored);
        let less = json!({"spec": {"ports": [port("dns-tcp", "TCP")]}});
        assert_eq!(three_way("Service", &sent, &less, &stored), less);
    }

    #[test]
    fn the_items_of_the_file_take_its_order_and_others_stay() {
        let env = |names: &[&str]| {
            let items: Vec<Value> = names
                .iter()
                .map(|name| json!({"name": name, "value": "1"}))
                .collect();
            pod(json!({"containers": [{"name": "c", "env": items}]}))
        };
        let merged = three_way(
            "Pod",
            &env(&["a", "b", "old"]),
            &env(&["b", "a", "new"]),
            &env(&["injected", "a", "b", "old"]),
        );
        assert_eq!(merged, env(&["injected", "b", "a", "new"]));
    }

    #[test]
    fn another_source_of_a_volume_takes_the_place_of_a_default() {
        let sent = pod(json!({"volumes": [{"name": "v", "configMap": {"name": "c"}}]}));
        let last = pod(json!({"volumes": [{"name": "v"}]}));
        let stored = pod(json!({"volumes": [{"name": "v", "emptyDir": {}}]}));
        assert_eq!(three_way("Pod", &last, &sent, &stored), sent);
        let strategy = |strategy: Value| json!({"spec": {"strategy": strategy}});
        let stored = strategy(json!({"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 1}}));
        let sent = strategy(json!({"type": "Recreate"}));
        let merged = three_way("Deployment", &json!({"spec": {}}), &sent, &stored);
        assert_eq!(merged, sent);
        let sent = strategy(json!({"type": "RollingUpdate"}));
        assert_eq!(three_way("Deployment", &sent, &sent, &stored), stored);
    }

    #[test]
    fn null_removes_and_sets_are_united() {
        let stored = json!({"metadata": {"finalizers": ["other", "a", "b"], "labels": {"x": "1", "y": "1"}}});
        let last = json!({"metadata": {"finalizers": ["a", "b"]}});
        let sent = json!({"metadata": {"finalizers": ["b"], "labels": {"x": null}}});
        assert_eq!(
            three_way("ConfigMap", &last, &sent, &stored),
            json!({"metadata": {"finalizers": ["other", "b"], "labels": {"y": "1"}}})
        );
    }

    proptest! {
        #[test]
        fn what_was_applied_is_as_it_should_be(gates in prop::collection::vec("[a-c]", 0..4), others in prop::collection::vec("[a-f]", 0..4)) {
            let items = |names: &[String]| {
                let mut names = names.to_vec();
                names.sort();
                names.dedup();
                let items: Vec<Value> = names.iter().map(|name| json!({"name": name})).collect();
                pod(json!({"schedulingGates": items}))
            };
            let (sent, stored) = (items(&gates), items(&others));
            let once = three_way("Pod", &Value::Null, &sent, &stored);
            prop_assert_eq!(three_way("Pod", &sent, &sent, &once), once);
        }
    }
}
