//! Reading bodies in Kubernetes' protobuf encoding into the value that the JSON of the same object gives.
//!
//! A body is the magic `k8s\0`, then a `runtime.Unknown` that names the kind and carries the object (Kubernetes' "API
//! Concepts", section "Protobuf encoding"). One walker reads every kind by the schema; what follows is the same code
//! as for JSON.
//!
//! Go writes every plain scalar, also when it is zero, so zero values are left out here exactly where Go's JSON
//! (`omitempty`) leaves them out. A field that the schema does not know, and that says something, appears under a name
//! no type has, so that strict checking tells of it: it is not swallowed.
//!
//! Bounded: size by the caller, depth by [`DOCUMENT_DEPTH`], and the number of values by
//! [`PROTOBUF_VALUES`], as two bytes can make a list item.

mod wire;

#[cfg(test)]
mod tests;

use crate::decode::{Document, SyntaxError};
use crate::limits::{DOCUMENT_DEPTH, PROTOBUF_VALUES};
use crate::patch::json::depth;
use crate::schema::{Field, Object, Scalar, Schema, Zero};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use serde_json::{Map, Value};
use wire::{Payload, Reader};

/// The media type of the encoding.
pub const MEDIA_TYPE: &str = "application/vnd.kubernetes.protobuf";

/// The first bytes of every body.
pub(crate) const MAGIC: &[u8] = b"k8s\0";

/// Why bytes cannot be read.
#[derive(Debug, thiserror::Error)]
enum Fault {
    #[error("the body does not start with the magic bytes of Kubernetes' protobuf encoding")]
    Magic,
    #[error("contentEncoding {0:?} is not supported")]
    Compressed(String),
    #[error("contentType {0:?} is not supported inside protobuf")]
    Content(String),
    #[error("no kind {kind:?} is registered for version {api_version:?}")]
    Kind { api_version: String, kind: String },
    #[error("{0}")]
    Wire(&'static str),
    #[error("{name}: {what}")]
    Field { name: String, what: &'static str },
    #[error("there are more than {PROTOBUF_VALUES} values")]
    TooMany,
    #[error("values are nested more than {DOCUMENT_DEPTH} levels deep")]
    TooDeep,
}

/// Reads one object.
///
/// # Errors
/// [`SyntaxError`] when the bytes are not an object of a kind that is known.
pub fn protobuf(body: &[u8]) -> Result<Document, SyntaxError> {
    object(body)
        .map(|value| Document {
            value,
            duplicates: Vec::new(),
        })
        .map_err(|fault| SyntaxError(format!("protobuf: {fault}")))
}

fn object(body: &[u8]) -> Result<Value, Fault> {
    let envelope = Envelope::read(body.strip_prefix(MAGIC).ok_or(Fault::Magic)?)?;
    let Envelope {
        api_version,
        kind,
        raw,
    } = envelope;
    let Some(Schema::Object(root)) = Schema::built_in(&api_version, &kind) else {
        return Err(Fault::Kind { api_version, kind });
    };
    let mut fields = Map::new();
    Walker {
        values_left: PROTOBUF_VALUES,
        levels_left: DOCUMENT_DEPTH,
    }
    .message(&root, raw, &mut fields)?;
    fields.insert("apiVersion".into(), api_version.into());
    fields.insert("kind".into(), kind.into());
    let object = Value::Object(fields);
    // Lists, maps and embedded JSON add levels that are no messages.
    if depth(&object) >= DOCUMENT_DEPTH {
        return Err(Fault::TooDeep);
    }
    Ok(object)
}

/// `runtime.Unknown`.
#[derive(Default)]
struct Envelope<'a> {
    api_version: String,
    kind: String,
    raw: &'a [u8],
}

impl<'a> Envelope<'a> {
    fn read(bytes: &'a [u8]) -> Result<Self, Fault> {
        let mut envelope = Self::default();
        let mut fields = Reader::new(bytes);
        while let Some((number, payload)) = fields.next()? {
            match (number, payload) {
                (1, Payload::Bytes(bytes)) => envelope.type_meta(bytes)?,
                (2, Payload::Bytes(raw)) => envelope.raw = raw,
                (3, Payload::Bytes(_)) if !payload.is_zero() => {
                    return Err(Fault::Compressed(text("contentEncoding", payload)?));
                }
                (4, Payload::Bytes(_)) if !payload.is_zero() => {
                    let media = text("contentType", payload)?;
                    if media != MEDIA_TYPE {
                        return Err(Fault::Content(media));
                    }
                }
                _ => {}
            }
        }
        Ok(envelope)
    }

    fn type_meta(&mut self, bytes: &[u8]) -> Result<(), Fault> {
        let mut fields = Reader::new(bytes);
        while let Some((number, payload)) = fields.next()? {
            match number {
                1 => self.api_version = text("apiVersion", payload)?,
                2 => self.kind = text("kind", payload)?,
                _ => {}
            }
        }
        Ok(())
    }
}

fn wrong(name: &str, what: &'static str) -> Fault {
    Fault::Field {
        name: name.to_owned(),
        what,
    }
}

fn bytes<'a>(name: &str, payload: Payload<'a>) -> Result<&'a [u8], Fault> {
    match payload {
        Payload::Bytes(bytes) => Ok(bytes),
        _ => Err(wrong(name, "has another wire type than its field")),
    }
}

fn text(name: &str, payload: Payload<'_>) -> Result<String, Fault> {
    let bytes = bytes(name, payload)?;
    std::str::from_utf8(bytes)
        .map(str::to_owned)
        .map_err(|_| wrong(name, "is not UTF-8"))
}

/// A varint as the signed number it stands for.
fn number(name: &str, payload: Payload<'_>) -> Result<i64, Fault> {
    match payload {
        Payload::Varint(value) => Ok(value.cast_signed()),
        _ => Err(wrong(name, "has another wire type than its field")),
    }
}

/// A 32-bit number, of which Go keeps the low half.
fn number32(name: &str, payload: Payload<'_>) -> Result<i32, Fault> {
    #[allow(
        clippy::cast_possible_truncation,
        reason = "the wire format says to keep the low 32 bits"
    )]
    number(name, payload).map(|value| value as i32)
}

/// Turns messages into JSON, within a budget of values.
struct Walker {
    values_left: usize,
    levels_left: usize,
}

impl Walker {
    fn spend(&mut self) -> Result<(), Fault> {
        self.values_left = self.values_left.checked_sub(1).ok_or(Fault::TooMany)?;
        Ok(())
    }

    /// Reads the fields of a message into `into`. A message that comes twice is merged, as the encoding says.
    fn message(
        &mut self,
        message: &Object,
        raw: &[u8],
        into: &mut Map<String, Value>,
    ) -> Result<(), Fault> {
        self.levels_left = self.levels_left.checked_sub(1).ok_or(Fault::TooDeep)?;
        for field in message
            .fields()
            .iter()
            .filter(|field| field.zero == Zero::Written)
        {
            if let Some(zero) = zero(&field.schema) {
                self.spend()?;
                into.entry(&*field.name).or_insert(zero);
            }
        }
        let mut fields = Reader::new(raw);
        while let Some((number, payload)) = fields.next()? {
            self.spend()?;
            if let Some(field) = message.fields().iter().find(|field| field.number == number) {
                self.field(field, payload, into)?;
            } else if let Some((_, inner)) = message.embedded().iter().find(|(at, _)| *at == number)
            {
                self.message(inner, bytes("an embedded message", payload)?, into)?;
            } else if !payload.is_zero() {
                into.insert(format!("protobuf field {number}"), Value::Bool(true));
            }
        }
        self.levels_left += 1;
        Ok(())
    }

    fn field(
        &mut self,
        field: &Field,
        payload: Payload<'_>,
        into: &mut Map<String, Value>,
    ) -> Result<(), Fault> {
        let name = &*field.name;
        let place = into.entry(name).or_insert_with(|| match field.schema {
            Schema::List(_) => Value::Array(Vec::new()),
            _ => Value::Object(Map::new()),
        });
        match (&field.schema, place) {
            (Schema::List(list), Value::Array(items)) => {
                self.items(name, &list.items, payload, items)
            }
            (Schema::Object(object), Value::Object(members)) => match object.others() {
                Some(values) => self.entry(name, values, bytes(name, payload)?, members),
                None => self.message(object, bytes(name, payload)?, members),
            },
            (schema, place) => {
                *place = self.value(name, schema, payload)?;
                if place.is_null() || (field.zero == Zero::Omitted && schema.is_zero(place)) {
                    into.remove(name);
                }
                Ok(())
            }
        }
    }

    /// One item of a list, or many numbers packed into one field.
    fn items(
        &mut self,
        name: &str,
        kind: &Schema,
        payload: Payload<'_>,
        items: &mut Vec<Value>,
    ) -> Result<(), Fault> {
        match (kind, payload) {
            (
                Schema::Scalar(Scalar::Int32 | Scalar::Int64 | Scalar::Flag),
                Payload::Bytes(packed),
            ) => {
                let mut packed = Reader::new(packed);
                while !packed.is_empty() {
                    self.spend()?;
                    let payload = Payload::Varint(packed.varint()?);
                    items.push(self.value(name, kind, payload)?);
                }
            }
            _ => items.push(self.value(name, kind, payload)?),
        }
        Ok(())
    }

    /// One entry of a map: a message of key and value, each of which may be missing.
    fn entry(
        &mut self,
        name: &str,
        kind: &Schema,
        raw: &[u8],
        entries: &mut Map<String, Value>,
    ) -> Result<(), Fault> {
        let mut key = String::new();
        let mut value = Payload::Bytes(&[]);
        let mut fields = Reader::new(raw);
        while let Some((number, payload)) = fields.next()? {
            match number {
                1 => key = text(name, payload)?,
                2 => value = payload,
                _ => {}
            }
        }
        entries.insert(key, self.value(name, kind, value)?);
        Ok(())
    }

    /// One value; null where Go's JSON has null or nothing.
    fn value(&mut self, name: &str, kind: &Schema, payload: Payload<'_>) -> Result<Value, Fault> {
        let mut fields = Map::new();
        match kind {
            Schema::Any => scalar(name, Scalar::Json, payload),
            Schema::Scalar(kind) => scalar(name, *kind, payload),
            Schema::Object(inner) => {
                self.message(inner, bytes(name, payload)?, &mut fields)?;
                Ok(Value::Object(fields))
            }
            Schema::OneOf(choice) => {
                self.message(choice, bytes(name, payload)?, &mut fields)?;
                let schema = fields.remove("schema");
                Ok(schema
                    .or_else(|| fields.into_values().next())
                    .unwrap_or_default())
            }
            // A list that is the value of a map is field 1 of a message of its own.
            Schema::List(list) => {
                let (mut wrapped, mut items) = (Reader::new(bytes(name, payload)?), Vec::new());
                while let Some((number, payload)) = wrapped.next()? {
                    self.spend()?;
                    if number == 1 {
                        self.items(name, &list.items, payload, &mut items)?;
                    }
                }
                Ok(Value::Array(items))
            }
        }
    }
}

fn scalar(name: &str, kind: Scalar, payload: Payload<'_>) -> Result<Value, Fault> {
    Ok(match kind {
        Scalar::Text => text(name, payload)?.into(),
        Scalar::Flag => (number(name, payload)? != 0).into(),
        Scalar::Int32 => number32(name, payload)?.into(),
        Scalar::Int64 => number(name, payload)?.into(),
        Scalar::Float => float(name, payload)?,
        Scalar::Bytes => STANDARD.encode(bytes(name, payload)?).into(),
        Scalar::Quantity => quantity(name, bytes(name, payload)?)?,
        Scalar::IntOrText => int_or_text(name, bytes(name, payload)?)?,
        Scalar::Time | Scalar::MicroTime => {
            time(name, bytes(name, payload)?, kind == Scalar::MicroTime)?
        }
        Scalar::Json => raw_json(name, bytes(name, payload)?)?,
    })
}

/// The zero value of a type that has one in JSON.
fn zero(kind: &Schema) -> Option<Value> {
    match kind {
        Schema::Scalar(Scalar::Text | Scalar::Bytes) => Some("".into()),
        Schema::Scalar(Scalar::Flag) => Some(false.into()),
        Schema::Scalar(Scalar::Int32 | Scalar::Int64 | Scalar::IntOrText) => Some(0.into()),
        Schema::Scalar(Scalar::Quantity) => Some("0".into()),
        _ => None,
    }
}

/// A double. Go's JSON writes a whole one without a fraction, and so does `to_string`.
fn float(name: &str, payload: Payload<'_>) -> Result<Value, Fault> {
    let Payload::Fixed64(bits) = payload else {
        return Err(wrong(name, "has another wire type than its field"));
    };
    f64::from_bits(bits)
        .to_string()
        .parse()
        .map_err(|_| wrong(name, "is not a finite number"))
}

/// `resource.Quantity`: field 1 is its text.
fn quantity(name: &str, raw: &[u8]) -> Result<Value, Fault> {
    let mut found = String::new();
    let mut fields = Reader::new(raw);
    while let Some((number, payload)) = fields.next()? {
        if number == 1 {
            found = text(name, payload)?;
        }
    }
    Ok(if found.is_empty() {
        "0".into()
    } else {
        found.into()
    })
}

/// `intstr.IntOrString`: field 1 tells which, 0 for the number in 2 and 1 for the text in 3.
fn int_or_text(name: &str, raw: &[u8]) -> Result<Value, Fault> {
    let (mut which, mut int, mut string) = (0, 0, String::new());
    let mut fields = Reader::new(raw);
    while let Some((field, payload)) = fields.next()? {
        match field {
            1 => which = number(name, payload)?,
            2 => int = number32(name, payload)?,
            3 => string = text(name, payload)?,
            _ => {}
        }
    }
    match which {
        0 => Ok(int.into()),
        1 => Ok(string.into()),
        _ => Err(wrong(name, "is neither a number nor a text")),
    }
}

/// `metav1.Time` and `MicroTime`: seconds and nanoseconds since 1970. No bytes are Go's zero time, null in JSON.
fn time(name: &str, raw: &[u8], micro: bool) -> Result<Value, Fault> {
    if raw.is_empty() {
        return Ok(Value::Null);
    }
    let (mut seconds, mut nanos) = (0, 0);
    let mut fields = Reader::new(raw);
    while let Some((field, payload)) = fields.next()? {
        match field {
            1 => seconds = number(name, payload)?,
            2 => nanos = number32(name, payload)?,
            _ => {}
        }
    }
    let nanos = if micro { nanos } else { 0 };
    let time = Timestamp::new(seconds, nanos).map_err(|_| wrong(name, "is a time out of range"))?;
    Ok(if micro {
        format!("{time:.6}")
    } else {
        time.to_string()
    }
    .into())
}

/// `metav1.FieldsV1`, `runtime.RawExtension` and `apiextensions.JSON`: field 1 is JSON.
fn raw_json(name: &str, raw: &[u8]) -> Result<Value, Fault> {
    let mut fields = Reader::new(raw);
    let mut found = Value::Null;
    while let Some((number, payload)) = fields.next()? {
        if number == 1 && !payload.is_zero() {
            found = serde_json::from_slice(bytes(name, payload)?)
                .map_err(|_| wrong(name, "is not JSON"))?;
        }
    }
    Ok(found)
}
