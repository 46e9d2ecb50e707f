//! What a Go client sends: objects as protobuf, with every plain scalar written, also when it is zero.

use super::super::{MAGIC, STANDARD};
use crate::schema::{Field, Object, Scalar, Schema, Zero};
use base64::Engine as _;
use jiff::Timestamp;
use serde_json::{Value, json};

/// An object in its envelope.
pub(super) fn body(object: &Value) -> Vec<u8> {
    let text = |name: &str| object[name].as_str().unwrap();
    let (version, kind) = (text("apiVersion"), text("kind"));
    let Some(Schema::Object(root)) = Schema::built_in(version, kind) else {
        panic!("no kind {kind}")
    };
    envelope(version, kind, &message(&root, object))
}

pub(super) fn envelope(version: &str, kind: &str, raw: &[u8]) -> Vec<u8> {
    let type_meta = [field(1, version.as_bytes()), field(2, kind.as_bytes())].concat();
    [
        MAGIC.to_vec(),
        field(1, &type_meta),
        field(2, raw),
        field(3, b""),
        field(4, b""),
    ]
    .concat()
}

/// A field of bytes.
pub(super) fn field(number: u32, bytes: &[u8]) -> Vec<u8> {
    [
        varint(u64::from(number) << 3 | 2),
        varint(bytes.len() as u64),
        bytes.to_vec(),
    ]
    .concat()
}

fn varint(mut value: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    while value > 0x7f {
        bytes.push(value as u8 | 0x80);
        value >>= 7;
    }
    bytes.push(value as u8);
    bytes
}

fn number(number: u32, value: i64) -> Vec<u8> {
    [
        varint(u64::from(number) << 3),
        varint(value.cast_unsigned()),
    ]
    .concat()
}

fn message(of: &Object, object: &Value) -> Vec<u8> {
    let own = of.fields().iter().filter(|one| one.number != 0);
    let embedded = of
        .embedded()
        .iter()
        .flat_map(|(at, inner)| field(*at, &message(inner, object)));
    own.flat_map(|one| member(one, &object[&*one.name]))
        .chain(embedded)
        .collect()
}

fn member(one: &Field, found: &Value) -> Vec<u8> {
    match (found, &one.schema) {
        (Value::Array(items), Schema::List(list)) => repeated(one.number, &list.items, items),
        (Value::Object(entries), Schema::Object(map)) if map.others().is_some() => {
            let entry = |(key, item): (&String, &Value)| {
                let item = value(2, one.schema.member(key), item);
                field(one.number, &[field(1, key.as_bytes()), item].concat())
            };
            entries.iter().flat_map(entry).collect()
        }
        (Value::Null, Schema::Scalar(kind)) if one.zero != Zero::Distinct => {
            plain(one.number, *kind, found)
        }
        (Value::Null, _) => Vec::new(),
        _ => value(one.number, &one.schema, found),
    }
}

fn repeated(at: u32, kind: &Schema, items: &[Value]) -> Vec<u8> {
    items
        .iter()
        .flat_map(|item| value(at, kind, item))
        .collect()
}

fn value(at: u32, kind: &Schema, found: &Value) -> Vec<u8> {
    match kind {
        Schema::Scalar(kind) => plain(at, *kind, found),
        Schema::Object(inner) => field(at, &message(inner, found)),
        Schema::OneOf(choice) => field(at, &message(choice, &json!({"schema": found}))),
        Schema::List(list) => field(at, &repeated(1, &list.items, found.as_array().unwrap())),
        Schema::Any => unreachable!("every built-in field has a type"),
    }
}

fn plain(at: u32, kind: Scalar, found: &Value) -> Vec<u8> {
    let text = found.as_str().unwrap_or("");
    match kind {
        Scalar::Text => field(at, text.as_bytes()),
        Scalar::Flag => number(at, i64::from(found.as_bool().unwrap_or(false))),
        Scalar::Int32 | Scalar::Int64 => number(at, found.as_i64().unwrap_or(0)),
        Scalar::Bytes => field(at, &STANDARD.decode(text).unwrap()),
        Scalar::Quantity => field(
            at,
            &field(
                1,
                found
                    .as_str()
                    .map_or(found.to_string(), str::to_owned)
                    .as_bytes(),
            ),
        ),
        Scalar::IntOrText => {
            let which = i64::from(found.is_string());
            let parts = [
                number(1, which),
                number(2, found.as_i64().unwrap_or(0)),
                field(3, text.as_bytes()),
            ];
            field(at, &parts.concat())
        }
        Scalar::Time | Scalar::MicroTime => match text.parse::<Timestamp>() {
            Ok(time) => {
                let (seconds, nanos) = (time.as_second(), time.subsec_nanosecond());
                field(
                    at,
                    &[number(1, seconds), number(2, i64::from(nanos))].concat(),
                )
            }
            Err(_) => field(at, b""),
        },
        Scalar::Json if found.is_null() => Vec::new(),
        Scalar::Json => field(at, &field(1, found.to_string().as_bytes())),
        Scalar::Float => {
            let bits = found.as_f64().unwrap().to_le_bytes();
            [varint(u64::from(at) << 3 | 1), bits.to_vec()].concat()
        }
    }
}

/// An object of a kind with every field of the schema set to something that is not zero.
pub(super) fn sample(version: &str, kind: &str) -> Value {
    let mut object = filled(&Schema::built_in(version, kind).unwrap(), false);
    object["apiVersion"] = version.into();
    object["kind"] = kind.into();
    object
}

/// A JSON schema holds JSON schemas; only the outermost has all fields.
fn filled(kind: &Schema, in_json_schema: bool) -> Value {
    let json_schema = kind.field("$ref").is_some();
    let inner = |kind| filled(kind, in_json_schema || json_schema);
    match kind {
        Schema::Scalar(kind) => scalar(*kind),
        Schema::List(list) => vec![inner(&list.items); 2].into(),
        Schema::Object(object) if !(json_schema && in_json_schema) => match object.others() {
            Some(values) => json!({"a": inner(values), "b": inner(values)}),
            None => {
                let in_envelope =
                    |one: &Field| one.number == 0 && ["apiVersion", "kind"].contains(&&*one.name);
                let fields = object.fields().iter().filter(|one| !in_envelope(one));
                fields
                    .map(|one| (one.name.clone(), inner(&one.schema)))
                    .collect()
            }
        },
        _ => json!({"type": "string"}),
    }
}

fn scalar(kind: Scalar) -> Value {
    match kind {
        Scalar::Text => json!("text"),
        Scalar::Flag => json!(true),
        Scalar::Int32 => json!(-7),
        Scalar::Int64 => json!(-1_099_511_627_776_i64),
        Scalar::Bytes => json!("AAEC"),
        Scalar::Quantity => json!("250m"),
        Scalar::IntOrText => json!("http"),
        Scalar::Time => json!("2026-01-02T03:04:05Z"),
        Scalar::MicroTime => json!("2026-01-02T03:04:05.678901Z"),
        Scalar::Json => json!({"f:metadata": {}}),
        Scalar::Float => json!(1.5),
    }
}
