//! Walks JSON beside its schema, and writes each value as Go's type of it does.
//!
//! Fields come in the order of their numbers. One that is absent or null is not written. A null in
//! a list or a map is the zero value, as Go reads it from JSON.

use super::EncodeError;
use super::wire::Writer;
use crate::schema::{Object, Scalar, Schema};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use serde_json::{Map, Value};

type Written = Result<(), EncodeError>;

/// What one field of a message is made from.
enum Source<'a> {
    Member(&'a str, &'a Schema, &'a Value),
    /// A structure whose members JSON has in the outer one.
    Embedded(&'a Object),
}

/// The fields of a structure. `name` is for errors.
pub(super) fn structure(out: &mut Writer, name: &str, schema: &Object, value: &Value) -> Written {
    let members = match value {
        Value::Null => return Ok(()),
        Value::Object(members) => members,
        _ => return Err(wrong(name)),
    };
    match members.keys().find(|name| schema.field(name).is_none()) {
        Some(name) => Err(EncodeError::UnknownField(name.clone())),
        None => fields(out, schema, members),
    }
}

fn fields(out: &mut Writer, schema: &Object, members: &Map<String, Value>) -> Written {
    let mut sources = Vec::with_capacity(members.len());
    for (name, value) in members {
        if let Some(field) = schema.field(name)
            && field.number != 0
            && !value.is_null()
        {
            sources.push((field.number, Source::Member(name, &field.schema, value)));
        }
    }
    for (number, inner) in schema.embedded() {
        sources.push((*number, Source::Embedded(inner)));
    }
    sources.sort_unstable_by_key(|(number, _)| *number);
    for (number, source) in sources {
        match source {
            Source::Member(name, schema, value) => member(out, number, name, schema, value)?,
            Source::Embedded(inner) => out.message(number, |out| fields(out, inner, members))?,
        }
    }
    Ok(())
}

/// A list or a map repeats its field.
fn member(out: &mut Writer, number: u32, name: &str, schema: &Schema, value: &Value) -> Written {
    match schema {
        Schema::List(list) => {
            for item in value.as_array().ok_or_else(|| wrong(name))? {
                single(out, number, name, &list.items, item)?;
            }
        }
        Schema::Object(map) if map.others().is_some() => {
            for (key, item) in value.as_object().ok_or_else(|| wrong(name))? {
                out.message(number, |entry| {
                    entry.bytes(1, key.as_bytes());
                    single(entry, 2, name, schema.member(key), item)
                })?;
            }
        }
        _ => single(out, number, name, schema, value)?,
    }
    Ok(())
}

fn single(out: &mut Writer, number: u32, name: &str, schema: &Schema, value: &Value) -> Written {
    match schema {
        Schema::Scalar(kind) => scalar(out, number, *kind, value).ok_or_else(|| wrong(name)),
        _ if value.is_null() => {
            out.bytes(number, b"");
            Ok(())
        }
        Schema::Object(inner) => out.message(number, |out| structure(out, name, inner, value)),
        Schema::OneOf(choices) => out.message(number, |out| one_of(out, name, choices, value)),
        // A list that is the value of a map is field 1 of a message of its own.
        Schema::List(_) => out.message(number, |out| member(out, 1, name, schema, value)),
        Schema::Any => Err(wrong(name)),
    }
}

/// `JSONSchemaPropsOrBool` and its relatives: the type of the value chooses the field.
fn one_of(out: &mut Writer, name: &str, choices: &Object, value: &Value) -> Written {
    let chosen = choices.fields().iter().find(|field| match field.schema {
        Schema::Object(_) => value.is_object(),
        Schema::List(_) => value.is_array(),
        _ => value.is_boolean(),
    });
    let chosen = chosen.ok_or_else(|| wrong(name))?;
    // Go sets the flag beside a schema.
    if let Some(allows) = choices.field("allows")
        && value.is_object()
    {
        out.integer(allows.number, 1);
    }
    member(out, chosen.number, name, &chosen.schema, value)
}

/// `None` when the value is not of this kind.
fn scalar(out: &mut Writer, number: u32, kind: Scalar, value: &Value) -> Option<()> {
    match (kind, value) {
        (Scalar::Flag | Scalar::Int32 | Scalar::Int64, Value::Null) => out.integer(number, 0),
        (Scalar::Float, _) => out.double(number, value.as_f64()?),
        (_, Value::Null) => out.bytes(number, b""),
        (Scalar::Text, _) => out.bytes(number, value.as_str()?.as_bytes()),
        (Scalar::Flag, _) => out.integer(number, value.as_bool()?.into()),
        (Scalar::Int32, _) => out.integer(number, int32(value)?),
        (Scalar::Int64, _) => out.integer(number, value.as_i64()?),
        (Scalar::Bytes, _) => {
            // Go skips line breaks in base64.
            let text = value.as_str()?.replace(['\r', '\n'], "");
            out.bytes(number, &STANDARD.decode(text).ok()?);
        }
        (Scalar::Json, _) | (Scalar::Quantity, Value::Number(_)) => {
            out.message(number, |out| out.bytes(1, value.to_string().as_bytes()));
        }
        (Scalar::Quantity, _) => {
            let text = value.as_str()?;
            out.message(number, |out| out.bytes(1, text.as_bytes()));
        }
        (Scalar::IntOrText, _) => {
            let (which, int, text) = match value.as_str() {
                Some(text) => (1, 0, text),
                None => (0, int32(value)?, ""),
            };
            out.message(number, |out| {
                out.integer(1, which);
                out.integer(2, int);
                out.bytes(3, text.as_bytes());
            });
        }
        (Scalar::Time | Scalar::MicroTime, _) => {
            let time: Timestamp = value.as_str()?.parse().ok()?;
            let nanos = match kind {
                Scalar::MicroTime => i64::from(time.subsec_microsecond()) * 1_000,
                _ => 0,
            };
            out.message(number, |out| {
                out.integer(1, time.as_second());
                out.integer(2, nanos);
            });
        }
    }
    Some(())
}

fn int32(value: &Value) -> Option<i64> {
    value.as_i64().filter(|it| i32::try_from(*it).is_ok())
}

fn wrong(name: &str) -> EncodeError {
    EncodeError::WrongType(name.to_owned())
}
