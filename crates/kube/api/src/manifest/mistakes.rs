//! The fields that a refusal is about, and what is wrong with each in the terms of YAML.

use crate::kind::Refusal;
use crate::kinds;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Status;
use serde_json::{Value, json};

const UNREADABLE: &str = " cannot be handled as a ";
const WRONG_TYPE: &str = "json: cannot unmarshal ";

/// The path of each field, and its fault.
pub(super) fn of(object: &Value, refusal: &Status) -> Vec<(String, String)> {
    if refusal.reason.as_deref() == Some("Invalid") {
        let causes = refusal.details.clone().and_then(|it| it.causes);
        return (causes.into_iter().flatten())
            .map(|it| (it.field.unwrap_or_default(), it.message.unwrap_or_default()))
            .collect();
    }
    let message = refusal.message.as_deref().unwrap_or("");
    let behind = message.split_once(UNREADABLE);
    let Some((_, detail)) = behind.and_then(|(_, rest)| rest.split_once(": ")) else {
        return Vec::new();
    };
    if detail.starts_with("strict decoding error: ") {
        return (detail.split("unknown field \"").skip(1))
            .filter_map(|rest| rest.rsplit_once('"'))
            .map(|(field, _)| (field.to_owned(), "unknown field".to_owned()))
            .collect();
    }
    let (named, what) = wrong_type(detail).unwrap_or_else(|| ("", wrong_value(detail).to_owned()));
    vec![(unreadable(object).unwrap_or_else(|| named.to_owned()), what)]
}

/// A message of the API, with a wrong type in the terms of YAML instead of Go's.
#[must_use]
pub fn in_plain_words(message: &str) -> String {
    let (before, rest) = message.split_at(message.find(WRONG_TYPE).unwrap_or(0));
    match wrong_type(rest) {
        Some(("", what)) => format!("{before}it {what}"),
        Some((field, what)) => format!("{before}{field}: {what}"),
        None => message.to_owned(),
    }
}

/// Reads the words of Go's decoder. Its path has no indexes and no keys.
fn wrong_type(detail: &str) -> Option<(&str, String)> {
    let (found, rest) = detail.strip_prefix(WRONG_TYPE)?.split_once(" into ")?;
    if found == "metadata" {
        return Some((found, "must be a map".to_owned()));
    }
    let (owner, wanted) = rest.split_once(" of type ")?;
    let advice = match (wanted, found) {
        ("string" | "[]uint8", "number" | "bool") => ": put it in quotes",
        _ => "",
    };
    let what = format!("must be {}, not {}{advice}", noun(wanted), noun(found));
    Some((owner.split_once('.').map_or("", |(_, path)| path), what))
}

fn wrong_value(detail: &str) -> &str {
    if detail.starts_with("quantities must match") {
        "must be a quantity, such as 500m, 2 or 256Mi"
    } else if detail.ends_with("expected IntOrString") {
        "must be an integer or a string"
    } else {
        detail
    }
}

fn noun(of_go: &str) -> &str {
    match of_go {
        "string" => "a string",
        "bool" => "a boolean",
        "null" => "null",
        "number" | "float32" | "float64" => "a number",
        "[]uint8" => "a string in base64",
        "int32" => "a 32-bit integer",
        _ if of_go == "array" || of_go.starts_with("[]") => "a list",
        _ if of_go.starts_with("map[") => "a map",
        _ if of_go.ends_with("Quantity") => "a quantity",
        _ if of_go.ends_with("Time") => "a time",
        _ if of_go.starts_with("int") || of_go.starts_with("uint") => "an integer",
        _ => of_go.strip_prefix("number ").unwrap_or("a map"),
    }
}

/// The path of the value that a built-in kind cannot read. The API does not name it exactly, and
/// for a quantity or base64 not at all.
fn unreadable(object: &Value) -> Option<String> {
    let kind = kinds::by_kind(object["apiVersion"].as_str()?, object["kind"].as_str()?)?;
    let fault = |object: &Value| match kind.unknown_fields(object) {
        Err(Refusal::Malformed(why)) => Some(why),
        _ => None,
    };
    let whole = fault(object)?;
    let path = narrow(object, &|part| fault(&part).as_ref() == Some(&whole));
    path.strip_prefix('.').map(str::to_owned)
}

/// The path of the innermost part of a value that `fails` without the other parts.
fn narrow(value: &Value, fails: &dyn Fn(Value) -> bool) -> String {
    let found = match value {
        Value::Object(fields) if !fails(json!({})) => fields.iter().find_map(|(name, field)| {
            let alone = |part: Value| fails(Value::from_iter([(name.clone(), part)]));
            alone(field.clone()).then(|| format!(".{name}{}", narrow(field, &alone)))
        }),
        Value::Array(items) if !fails(json!([])) => {
            let alone = |part: Value| fails(Value::Array(vec![part]));
            let index = items.iter().position(|item| alone(item.clone()));
            index.map(|index| format!("[{index}]{}", narrow(&items[index], &alone)))
        }
        _ => None,
    };
    found.unwrap_or_default()
}
