//! Kubernetes' strategic merge patch: lists of named things merge by their key, and directives
//! (`$patch`, `$retainKeys`, `$setElementOrder/…`, `$deleteFromPrimitiveList/…`) say the rest.
//!
//! Merge keys are those Kubernetes 1.36 publishes in its OpenAPI (`x-kubernetes-patch-merge-key`).
//! The semantics follow the Kubernetes design note "strategic-merge-patch" and its `apimachinery`
//! tests.

use super::PatchError;
use crate::limits::PATCH_KEY_REPEATS;
use crate::schema::{List, Schema};
use serde_json::{Map, Value};
use std::collections::{HashMap, HashSet, VecDeque};

/// How a field merges.
#[derive(Debug, Clone, Copy)]
pub(super) enum Merge<'a> {
    /// Maps merge, anything else is replaced.
    Default(&'a Schema),
    /// A list of maps merges by this key.
    Keyed(&'static str, &'a List),
    /// A list of primitives is united.
    Set,
    /// Even a map is replaced.
    Replace,
}

impl<'a> Merge<'a> {
    pub(super) fn of(parent: &'a Schema, name: &str) -> Self {
        match (parent.field(name), parent.member(name)) {
            (Some(field), Schema::List(list)) if field.patches_by("merge") => field
                .patch_key()
                .map_or(Self::Set, |key| Self::Keyed(key, list)),
            (Some(field), _) if field.patches_by("replace") => Self::Replace,
            (_, schema) => Self::Default(schema),
        }
    }
}

pub(super) fn apply(shape: &Schema, object: &Value, patch: &Value) -> Result<Value, PatchError> {
    let (Some(object), Some(patch)) = (object.as_object(), patch.as_object()) else {
        return Err(PatchError::Malformed(
            "a strategic merge patch of an object is an object".into(),
        ));
    };
    merge_map(object.clone(), patch, shape).map(Value::Object)
}

const PATCH: &str = "$patch";
const RETAIN_KEYS: &str = "$retainKeys";
const ORDER: &str = "$setElementOrder/";
const DELETE_PRIMITIVES: &str = "$deleteFromPrimitiveList/";

fn merge_map(
    current: Map<String, Value>,
    patch: &Map<String, Value>,
    shape: &Schema,
) -> Result<Map<String, Value>, PatchError> {
    match patch.get(PATCH).filter(|directive| *directive != "merge") {
        None => merge_members(current, patch, shape),
        Some(directive) if directive == "replace" => merge_members(Map::new(), patch, shape),
        Some(directive) if directive == "delete" => Ok(Map::new()),
        Some(other) => Err(PatchError::Malformed(format!("{PATCH} cannot be {other}"))),
    }
}

/// Merges a map, whatever its `$patch` says.
fn merge_members(
    mut current: Map<String, Value>,
    patch: &Map<String, Value>,
    shape: &Schema,
) -> Result<Map<String, Value>, PatchError> {
    if let Some(keys) = patch.get(RETAIN_KEYS) {
        let keys = keys.as_array().ok_or_else(|| {
            PatchError::Malformed(format!("{RETAIN_KEYS} is a list of field names"))
        })?;
        let keys: HashSet<&str> = keys.iter().filter_map(Value::as_str).collect();
        let kept = |name: &str| keys.contains(name);
        let mut set = patch.iter().filter(|(_, value)| !value.is_null());
        if let Some((name, _)) = set.find(|(name, _)| !name.starts_with('$') && !kept(name)) {
            let detail = format!("{RETAIN_KEYS} does not name {name}, which the patch sets");
            return Err(PatchError::Malformed(detail));
        }
        current.retain(|name, _| kept(name));
    }
    delete_primitives(&mut current, patch)?;
    for (name, value) in patch.iter().filter(|(name, _)| !name.starts_with('$')) {
        let order = patch.get(&format!("{ORDER}{name}"));
        merge_field(&mut current, name, value, order, Merge::of(shape, name))?;
    }
    // An order without a patch of the list itself only reorders.
    for (directive, order) in patch {
        if let Some(name) = directive.strip_prefix(ORDER)
            && !patch.contains_key(name)
            && current.get(name).is_some_and(Value::is_array)
        {
            merge_field(
                &mut current,
                name,
                &Value::Array(Vec::new()),
                Some(order),
                Merge::of(shape, name),
            )?;
        }
    }
    Ok(current)
}

fn delete_primitives(
    current: &mut Map<String, Value>,
    patch: &Map<String, Value>,
) -> Result<(), PatchError> {
    for (directive, values) in patch {
        let Some(name) = directive.strip_prefix(DELETE_PRIMITIVES) else {
            continue;
        };
        let values = values
            .as_array()
            .ok_or_else(|| PatchError::Malformed(format!("{directive} is a list")))?;
        if let Some(Value::Array(list)) = current.get_mut(name) {
            let values: HashSet<&Value> = values.iter().collect();
            list.retain(|value| !values.contains(value));
        }
    }
    Ok(())
}

fn merge_field(
    current: &mut Map<String, Value>,
    name: &str,
    value: &Value,
    order: Option<&Value>,
    merge: Merge<'_>,
) -> Result<(), PatchError> {
    let merged = match (value, merge) {
        (Value::Null, _) => {
            current.remove(name);
            return Ok(());
        }
        (Value::Object(patch), Merge::Default(shape)) => {
            let before = match current.remove(name) {
                Some(Value::Object(before)) => before,
                _ => Map::new(),
            };
            Value::Object(merge_map(before, patch, shape)?)
        }
        (Value::Array(patch), Merge::Keyed(key, list)) => {
            let before = take_list(current, name);
            let merged = merge_list(before.clone(), patch, key, &list.items)?;
            arranged(merged, order_of(order, patch)?, &before, |item| {
                item.get(key)
            })
        }
        (Value::Array(patch), Merge::Set) => {
            let before = take_list(current, name);
            let mut seen: HashSet<&Value> = HashSet::new();
            let both = before.iter().chain(patch);
            let merged = both.filter(|item| seen.insert(*item)).cloned().collect();
            arranged(merged, order_of(order, patch)?, &before, itself)
        }
        (value, _) => value.clone(),
    };
    current.insert(name.to_owned(), merged);
    Ok(())
}

fn take_list(current: &mut Map<String, Value>, name: &str) -> Vec<Value> {
    match current.remove(name) {
        Some(Value::Array(list)) => list,
        _ => Vec::new(),
    }
}

fn merge_list(
    mut list: Vec<Value>,
    patch: &[Value],
    key: &str,
    shape: &Schema,
) -> Result<Vec<Value>, PatchError> {
    if patch.iter().any(|item| item[PATCH] == "replace") {
        list.clear();
    }
    let mut places: HashMap<Value, VecDeque<usize>> = HashMap::new();
    for (place, item) in list.iter().enumerate() {
        if let Some(id) = item.get(key) {
            places.entry(id.clone()).or_default().push_back(place);
        }
    }
    // A deleted item leaves a gap, so that the places stay right.
    let mut list: Vec<Option<Value>> = list.into_iter().map(Some).collect();
    let mut repeats: HashMap<&Value, usize> = HashMap::new();
    for item in patch {
        let Some(map) = item.as_object() else {
            return Err(PatchError::Malformed(format!(
                "items of a list that merges by {key} are objects"
            )));
        };
        if item[PATCH] == "replace" && map.len() == 1 {
            continue;
        }
        let id = map.get(key).ok_or_else(|| {
            PatchError::Malformed(format!(
                "map: {item} does not contain declared merge key: {key}"
            ))
        })?;
        let places = places.entry(id.clone()).or_default();
        if item[PATCH] == "delete" {
            if let Some(at) = places.pop_front() {
                list[at] = None;
            }
            continue;
        }
        let repeats = repeats.entry(id).or_default();
        *repeats += 1;
        if *repeats > PATCH_KEY_REPEATS {
            return Err(PatchError::TooLarge(format!(
                "a list of the patch names one {key} more than {PATCH_KEY_REPEATS} times"
            )));
        }
        if places.is_empty() {
            places.push_back(list.len());
            list.push(None);
        }
        let place = &mut list[places[0]];
        let before = match place.take() {
            Some(Value::Object(before)) => before,
            _ => Map::new(),
        };
        *place = Some(Value::Object(merge_members(before, map, shape)?));
    }
    Ok(list.into_iter().flatten().collect())
}

/// What tells a plain value from others in its list.
fn itself(value: &Value) -> Option<&Value> {
    Some(value)
}

/// The list whose order the merged one follows: that of the directive, else the patch itself.
fn order_of<'a>(order: Option<&'a Value>, patch: &'a [Value]) -> Result<&'a [Value], PatchError> {
    match order {
        None => Ok(patch),
        Some(Value::Array(order)) => Ok(order),
        Some(_) => Err(PatchError::Malformed("an element order is a list".into())),
    }
}

/// A merged list, [`ordered`] by the places that its items had `before`.
fn arranged(
    merged: Vec<Value>,
    order: &[Value],
    before: &[Value],
    id: impl Fn(&Value) -> Option<&Value>,
) -> Value {
    let id = |item: &Value| id(item).cloned();
    let stood = first_places(before, id);
    let place = |item: &Value| stood.get(&id(item)?).copied();
    let items = merged.into_iter().map(|item| (place(&item), item));
    ordered(items, order, id)
}

/// Where each id first stands in a list.
pub(super) fn first_places(
    list: &[Value],
    id: impl Fn(&Value) -> Option<Value>,
) -> HashMap<Value, usize> {
    let items = list.iter().enumerate().rev();
    items
        .filter_map(|(place, item)| Some((id(item)?, place)))
        .collect()
}

/// Puts the items that `order` names in its order, among the others, which keep theirs. Each item
/// comes with the place where it stood. It goes before one of `order` only if it stood before it
/// already, so that what is new comes first.
pub(super) fn ordered(
    items: impl Iterator<Item = (Option<usize>, Value)>,
    order: &[Value],
    id: impl Fn(&Value) -> Option<Value>,
) -> Value {
    let ranks = first_places(order, &id);
    let rank = |item: &Value| ranks.get(&id(item)?).copied();
    let (mut named, others): (Vec<_>, Vec<_>) = items.partition(|(_, item)| rank(item).is_some());
    named.sort_by_cached_key(|(_, item)| rank(item));
    let mut others = others.into_iter().peekable();
    let mut sorted = Vec::with_capacity(named.len() + others.len());
    for (at, item) in named {
        while let Some((_, other)) = others.next_if(|(stood, _)| stood.is_some() && *stood < at) {
            sorted.push(other);
        }
        sorted.push(item);
    }
    sorted.extend(others.map(|(_, other)| other));
    Value::Array(sorted)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use proptest::prelude::*;
    use serde_json::json;

    fn apply(kind: &str, object: &Value, patch: &Value) -> Result<Value, PatchError> {
        super::apply(&Schema::by_name(kind), object, patch)
    }

    #[test]
    fn the_selector_of_a_disruption_budget_is_replaced() {
        let budget = |label: &str| json!({"spec": {"selector": {"matchLabels": {label: "1"}}}});
        assert_eq!(
            apply("PodDisruptionBudget", &budget("a"), &budget("b")),
            Ok(budget("b"))
        );
    }

    #[test]
    fn one_item_is_not_merged_again_without_end() {
        let patched = |times| {
            apply(
                "Pod",
                &pod(json!([])),
                &pod(json!(vec![json!({"name": "a"}); times])),
            )
        };
        assert_eq!(patched(PATCH_KEY_REPEATS), Ok(pod(json!([{"name": "a"}]))));
        assert!(matches!(
            patched(PATCH_KEY_REPEATS + 1),
            Err(PatchError::TooLarge(_))
        ));
    }

    fn pod(containers: Value) -> Value {
        json!({"metadata": {"name": "p", "finalizers": ["a"]}, "spec": {"containers": containers}})
    }

    /// A container for each letter.
    fn named(letters: &str) -> Value {
        letters.chars().map(|it| json!({"name": it})).collect()
    }

    fn patched(object: &Value, patch: &Value) -> Value {
        apply("Pod", object, patch).unwrap()
    }

    #[test]
    fn containers_merge_by_name_and_their_env_too() {
        let object = pod(
            json!([{"name": "a", "image": "1", "env": [{"name": "X", "value": "1"}]}, {"name": "b", "image": "1"}]),
        );
        let patch = json!({"spec": {"containers": [{"name": "a", "image": "2", "env": [{"name": "Y", "value": "2"}]}]}});
        let env = json!([{"name": "Y", "value": "2"}, {"name": "X", "value": "1"}]);
        assert_eq!(
            patched(&object, &patch)["spec"]["containers"],
            json!([{"name": "a", "image": "2", "env": env}, {"name": "b", "image": "1"}])
        );
    }

    #[test]
    fn the_template_of_a_deployment_merges_like_a_pod() {
        let object =
            json!({"spec": {"template": {"spec": {"containers": [{"name": "a", "image": "1"}]}}}});
        let patch =
            json!({"spec": {"template": {"spec": {"containers": [{"name": "b", "image": "1"}]}}}});
        let merged = apply("Deployment", &object, &patch).unwrap();
        let containers = &merged["spec"]["template"]["spec"]["containers"];
        assert_eq!(containers.as_array().unwrap().len(), 2);
    }

    #[test]
    fn directives_delete_replace_retain_and_order() {
        let object = pod(json!([{"name": "a"}, {"name": "b"}, {"name": "c"}]));
        let delete = json!({"containers": [{"name": "a", "$patch": "delete"}]});
        let replace = json!({"containers": [{"name": "z"}, {"$patch": "replace"}]});
        let order = json!({"$setElementOrder/containers": [{"name": "c"}, {"name": "a"}]});
        for (spec, names) in [(delete, "bc"), (replace, "z"), (order, "bca")] {
            assert_eq!(patched(&object, &json!({"spec": spec})), pod(named(names)));
        }
        let retain = json!({"spec": {"$retainKeys": ["nodeName"], "nodeName": "n"}});
        assert_eq!(patched(&object, &retain)["spec"], json!({"nodeName": "n"}));
        let whole = json!({"spec": {"$patch": "replace", "nodeName": "n"}});
        assert_eq!(patched(&object, &whole)["spec"], json!({"nodeName": "n"}));
    }

    #[test]
    fn new_items_come_first_unless_an_order_is_given() {
        let object = pod(json!([{"name": "a"}, {"name": "b"}]));
        for (sent, names) in [("n", "nab"), ("an", "anb"), ("bn", "abn")] {
            let patch = json!({"spec": {"containers": named(sent)}});
            assert_eq!(patched(&object, &patch), pod(named(names)), "{sent}");
        }
        let spec = json!({"containers": named("n"), "$setElementOrder/containers": named("abn")});
        assert_eq!(patched(&object, &json!({"spec": spec})), pod(named("abn")));
    }

    #[test]
    fn primitive_lists_with_a_merge_strategy_are_united() {
        let object = pod(json!([]));
        let patch = json!({"metadata": {"finalizers": ["b", "a"]}});
        assert_eq!(
            patched(&object, &patch)["metadata"]["finalizers"],
            json!(["b", "a"])
        );
        let patch = json!({"metadata": {"$deleteFromPrimitiveList/finalizers": ["a"]}});
        assert_eq!(
            patched(&object, &patch)["metadata"]["finalizers"],
            json!([])
        );
    }

    #[test]
    fn null_removes_and_other_lists_are_replaced() {
        let object = json!({"spec": {"tolerations": [{"key": "a"}], "nodeName": "n"}});
        let patch = json!({"spec": {"tolerations": [{"key": "b"}], "nodeName": null}});
        assert_eq!(
            patched(&object, &patch),
            json!({"spec": {"tolerations": [{"key": "b"}]}})
        );
    }

    #[test]
    fn an_item_without_its_key_is_refused() {
        let patch = json!({"spec": {"containers": [{"image": "x"}]}});
        assert!(matches!(
            apply("Pod", &pod(json!([])), &patch),
            Err(PatchError::Malformed(_))
        ));
    }

    fn any_json() -> impl Strategy<Value = Value> {
        let leaf = prop_oneof![
            Just(Value::Null),
            any::<bool>().prop_map(Value::Bool),
            "[a-c]{0,2}".prop_map(Value::String)
        ];
        let name = prop_oneof![
            Just("$patch"),
            Just("$retainKeys"),
            Just("spec"),
            Just("metadata"),
            Just("containers"),
            Just("name"),
            Just("env"),
            Just("finalizers"),
            Just("$setElementOrder/containers"),
            Just("$deleteFromPrimitiveList/finalizers")
        ];
        leaf.prop_recursive(5, 40, 4, move |inner| {
            prop_oneof![
                proptest::collection::vec(inner.clone(), 0..3).prop_map(Value::Array),
                proptest::collection::vec((name.clone().prop_map(String::from), inner), 0..4)
                    .prop_map(|members| Value::Object(members.into_iter().collect())),
            ]
        })
    }

    proptest! {
        #[test]
        fn no_patch_panics(object in any_json(), patch in any_json()) {
            let _ = apply("Pod", &object, &patch);
        }

        #[test]
        fn a_patch_without_directives_applied_twice_is_applied_once(patch in any_json()) {
            let text = patch.to_string();
            prop_assume!(!text.contains('$'));
            if let Ok(once) = apply("Pod", &json!({}), &patch) {
                prop_assert_eq!(apply("Pod", &once, &patch).unwrap(), once);
            }
        }
    }
}
