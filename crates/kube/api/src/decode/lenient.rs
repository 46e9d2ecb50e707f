//! Reads JSON that may not fit its type, as the released functions on JSON must.

use super::typed;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

/// Reads an object without its mistyped fields.
#[must_use]
pub fn lenient<K: DeserializeOwned + Default>(object: &Value) -> K {
    let fits = |object| typed::<K>(&object).is_ok();
    let read = without_mistyped(object, &fits).and_then(|it| typed(&it).ok());
    read.unwrap_or_default()
}

/// The parts of a value that `fits` accepts, each in its place. A mistyped item in a list of objects
/// becomes an empty object, so that the other items keep their indices.
pub fn without_mistyped(value: &Value, fits: &dyn Fn(Value) -> bool) -> Option<Value> {
    match value {
        _ if fits(value.clone()) => Some(value.clone()),
        Value::Object(members) if fits(json!({})) => {
            let members = members.iter().filter_map(|(name, member)| {
                let member = without_mistyped(member, &|it| fits(json!({name: it})))?;
                Some((name.clone(), member))
            });
            Some(members.collect())
        }
        Value::Array(items) if fits(json!([])) => {
            let fits = |item: Value| fits(json!([item]));
            let empty = || fits(json!({})).then(|| json!({}));
            let read = |item| without_mistyped(item, &fits).or_else(empty);
            Some(items.iter().filter_map(read).collect())
        }
        _ => None,
    }
}
