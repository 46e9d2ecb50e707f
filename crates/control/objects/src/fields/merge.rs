//! Merging an apply configuration into a value.

use super::parts::{Parts, item_step};
use pontoon_api::schema::{List, Schema};
use serde_json::Value;
use std::collections::BTreeMap;

pub(super) fn merge(schema: &Schema, live: Value, wanted: &Value) -> Value {
    // Null asks for no parts, so the parts of others stay.
    if wanted.is_null()
        && !matches!(Parts::of(schema, &live), Parts::Whole)
        && !schema.is_zero(&live)
    {
        return live;
    }
    match (live, Parts::of(schema, wanted)) {
        (Value::Object(mut live), Parts::Members(wanted)) => {
            for (name, wanted) in wanted {
                let place = live.entry(name).or_insert(Value::Null);
                *place = merge(schema.member(name), place.take(), wanted);
            }
            live.into()
        }
        (Value::Array(live), Parts::Items(list, wanted)) => items(list, live, wanted).into(),
        _ => wanted.clone(),
    }
}

/// The wanted items come in their order. An item of others stays before the wanted item that it
/// stood before, and before new items that are put there.
fn items(list: &List, live: Vec<Value>, wanted: &[Value]) -> Vec<Value> {
    let steps: Vec<String> = wanted.iter().map(|item| item_step(list, item)).collect();
    let mut shared: BTreeMap<&str, Vec<(usize, Value)>> = steps
        .iter()
        .map(|step| (step.as_str(), Vec::new()))
        .collect();
    let mut others = Vec::new();
    for (place, item) in live.into_iter().enumerate() {
        shared
            .get_mut(item_step(list, &item).as_str())
            .unwrap_or(&mut others)
            .push((place, item));
    }
    let mut others = others.into_iter().peekable();
    let (mut merged, mut new) = (Vec::new(), Vec::new());
    for (step, wanted) in steps.iter().zip(wanted) {
        let mut found = shared.remove(step.as_str()).unwrap_or_default().into_iter();
        let Some((place, live)) = found.next() else {
            new.push(wanted.clone());
            continue;
        };
        while let Some((_, other)) = others.next_if(|(at, _)| *at < place) {
            merged.push(other);
        }
        merged.append(&mut new);
        // Several items with one key are replaced, not merged.
        let live = if found.next().is_none() {
            live
        } else {
            Value::Null
        };
        merged.push(merge(&list.items, live, wanted));
    }
    merged.extend(others.map(|(_, other)| other).chain(new));
    merged
}
