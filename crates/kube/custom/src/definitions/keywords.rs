//! Reading a schema: which keywords there are, and what type each has.

use crate::limits::ERRORS;
use crate::schema::{EMBEDDED, INT_OR_STRING, LIST_KEYS, LIST_TYPE, MAP_TYPE, PRESERVE, RULES};
use pontoon_api::validation::Path;
use serde_json::{Value, json};

#[derive(Clone, Copy)]
enum Shape {
    Text,
    /// A text that counts also when it is empty.
    Choice,
    /// A boolean that is left out when false.
    Flag,
    Boolean,
    Number,
    Integer,
    Any,
    List(&'static Shape),
    Map(&'static Shape),
    Record(fn(&str, &Value) -> Option<Shape>),
}

const SCHEMA: Shape = Shape::Record(of_schema);

fn of_schema(keyword: &str, value: &Value) -> Option<Shape> {
    Some(match keyword {
        "id" | "$schema" | "description" | "type" | "format" | "title" | "pattern" => Shape::Text,
        "$ref" | LIST_TYPE | MAP_TYPE => Shape::Choice,
        "exclusiveMaximum" | "exclusiveMinimum" | "uniqueItems" | "nullable" | EMBEDDED
        | INT_OR_STRING => Shape::Flag,
        PRESERVE => Shape::Boolean,
        "maximum" | "minimum" | "multipleOf" => Shape::Number,
        "maxLength" | "minLength" | "maxItems" | "minItems" | "maxProperties" | "minProperties" => {
            Shape::Integer
        }
        "default" | "example" | "additionalItems" | "dependencies" => Shape::Any,
        "enum" => Shape::List(&Shape::Any),
        "required" | LIST_KEYS => Shape::List(&Shape::Text),
        "additionalProperties" if value.is_boolean() => Shape::Boolean,
        "items" if value.is_array() => Shape::List(&SCHEMA),
        "items" | "not" | "additionalProperties" => SCHEMA,
        "allOf" | "anyOf" | "oneOf" => Shape::List(&SCHEMA),
        "properties" => Shape::Map(&SCHEMA),
        "patternProperties" | "definitions" => Shape::Map(&Shape::Any),
        "externalDocs" => Shape::Map(&Shape::Text),
        RULES => Shape::List(&Shape::Record(of_rule)),
        _ => return None,
    })
}

fn of_rule(keyword: &str, _: &Value) -> Option<Shape> {
    match keyword {
        "rule" | "message" | "messageExpression" | "fieldPath" => Some(Shape::Text),
        "reason" => Some(Shape::Choice),
        "optionalOldSelf" => Some(Shape::Boolean),
        _ => None,
    }
}

/// Drops unknown and empty keywords, and notes the unknown ones. Fails on a wrong type.
pub(super) fn decode(
    schema: &mut Value,
    path: &Path<'_>,
    unknown: &mut Vec<String>,
) -> Result<(), String> {
    read(SCHEMA, schema, path, unknown).map(drop)
}

/// Gives whether the value says anything.
fn read(
    shape: Shape,
    value: &mut Value,
    path: &Path<'_>,
    unknown: &mut Vec<String>,
) -> Result<bool, String> {
    let wanted = match (shape, &mut *value) {
        (Shape::Any, _)
        | (Shape::Choice, Value::String(_))
        | (Shape::Boolean, Value::Bool(_))
        | (Shape::Number, Value::Number(_)) => {
            return Ok(true);
        }
        (Shape::Integer, Value::Number(number)) if number.is_i64() => return Ok(true),
        (Shape::Text, Value::String(text)) => return Ok(!text.is_empty()),
        (Shape::Flag, Value::Bool(flag)) => return Ok(*flag),
        (Shape::List(inner), Value::Array(items)) => {
            for (index, item) in items.iter_mut().enumerate() {
                read(*inner, item, &path.index(index), unknown)?;
            }
            return Ok(!items.is_empty());
        }
        (Shape::Map(inner), Value::Object(entries)) => {
            for (name, entry) in entries.iter_mut() {
                read(*inner, entry, &path.child(name), unknown)?;
            }
            return Ok(!entries.is_empty());
        }
        (Shape::Record(_), Value::Null) => {
            *value = json!({});
            return Ok(true);
        }
        (Shape::Record(shape_of), Value::Object(keywords)) => {
            for (keyword, value) in keywords.iter_mut().filter(|(_, value)| !value.is_null()) {
                let path = path.child(keyword);
                match shape_of(keyword, value) {
                    Some(shape) if read(shape, value, &path, unknown)? => continue,
                    None if unknown.len() < ERRORS => unknown.push(path.to_string()),
                    _ => {}
                }
                *value = Value::Null;
            }
            keywords.retain(|_, value| !value.is_null());
            return Ok(true);
        }
        (Shape::Text | Shape::Choice, _) => "a string",
        (Shape::Flag | Shape::Boolean, _) => "true or false",
        (Shape::Number, _) => "a number",
        (Shape::Integer, _) => "an integer",
        (Shape::List(_), _) => "a list",
        (Shape::Map(_) | Shape::Record(_), _) => "an object",
    };
    Err(format!("{path} must be {wanted}"))
}
