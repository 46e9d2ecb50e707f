//! Whether an apply configuration has the shape of its schema. It need not be complete.

use super::conflict::spelled;
use super::parts::item_step;
use pontoon_api::schema::{Identity, List, Scalar, Schema};
use serde_json::Value;
use std::collections::BTreeSet;

/// The error is the first mistake, as `PATH: WHAT`.
pub(super) fn check(schema: &Schema, value: &Value) -> Result<(), String> {
    let expected = match (schema, value) {
        (Schema::Any | Schema::OneOf(_), _) | (_, Value::Null) => return Ok(()),
        (Schema::Object(object), Value::Object(members)) => {
            return members
                .iter()
                .try_for_each(|(name, value)| match object.member(name) {
                    Some(schema) => check(schema, value).map_err(|why| format!(".{name}{why}")),
                    None => Err(format!(".{name}: field not declared in schema")),
                });
        }
        (Schema::List(list), Value::Array(all)) => return items(list, all),
        (Schema::Object(_), _) => "map",
        (Schema::List(_), _) => "list",
        (Schema::Scalar(Scalar::Json), _)
        | (Schema::Scalar(Scalar::Quantity | Scalar::IntOrText), Value::Number(_)) => return Ok(()),
        (Schema::Scalar(Scalar::Flag), _) => "boolean",
        (Schema::Scalar(Scalar::Int32 | Scalar::Int64 | Scalar::Float), _) => "number",
        (Schema::Scalar(_), _) => "string",
    };
    let found = match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(_) => "list",
        Value::Object(_) => "map",
    };
    if found == expected {
        Ok(())
    } else {
        Err(format!(": expected {expected}, got {found}"))
    }
}

fn items(list: &List, items: &[Value]) -> Result<(), String> {
    let mut seen = BTreeSet::new();
    for (index, item) in items.iter().enumerate() {
        check(&list.items, item).map_err(|why| format!("[{index}]{why}"))?;
        if let Identity::Keys(keys) = &list.identity
            && (item.is_null() || list.keys_of(item).next().is_none())
        {
            return Err(format!(
                "[{index}]: the item has none of the key fields {keys:?}"
            ));
        }
        if list.identity != Identity::Atomic
            && let Some(step) = seen.replace(item_step(list, item))
        {
            return Err(format!(": duplicate entries for key {}", spelled(&step)));
        }
    }
    Ok(())
}
