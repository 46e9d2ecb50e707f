//! Writes objects, lists and watch events in Kubernetes' protobuf encoding, by the schema that
//! [`crate::decode::protobuf()`] reads with.
//!
//! No field is lost: a member that the schema lacks is an error. Only `apiVersion` and `kind` of a
//! nested object are left out, as in Kubernetes, whose messages have no place for them.

mod values;
mod wire;

use super::decode::MAGIC;
use crate::schema::{Object, Schema, structure};
use serde_json::Value;
use wire::Writer;

/// The kind of an object that is reduced to its metadata.
pub const PARTIAL: &str = "PartialObjectMetadata";

/// The last bytes of an object or a list: Go writes the empty `contentEncoding` and `contentType`.
pub const ENVELOPE_END: &[u8] = b"\x1a\x00\x22\x00";

const META_V1: &str = "meta.k8s.io/v1";
const META_V1BETA1: &str = "meta.k8s.io/v1beta1";

/// Why a value cannot be written. It never quotes the value, which may be a secret.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum EncodeError {
    /// The kind is not built in.
    #[error("the kind {0:?} has no protobuf encoding; ask for application/json")]
    Kind(String),
    /// The schema has no member of this name.
    #[error("the field {0:?} has no protobuf encoding; ask for application/json")]
    UnknownField(String),
    /// The member of this name has another type than the schema says.
    #[error("the value of {0:?} does not fit its protobuf type; ask for application/json")]
    WrongType(String),
}

/// Writes the objects of one kind.
#[derive(Debug)]
pub struct Encoder {
    api_version: String,
    kind: String,
    root: Root,
}

#[derive(Debug)]
enum Root {
    Whole(Object),
    /// The type of `metadata`, the only member that is written.
    Partial(Object),
}

/// An object or a list that names its `apiVersion` and `kind`.
///
/// # Errors
/// [`EncodeError`].
pub fn encode(document: &Value) -> Result<Vec<u8>, EncodeError> {
    let [api_version, kind] = ["apiVersion", "kind"].map(|it| document[it].as_str().unwrap_or(""));
    let Some((kind, items)) = kind.strip_suffix("List").zip(document["items"].as_array()) else {
        return Encoder::new(api_version, kind)?.object(document);
    };
    let encoder = Encoder::new(api_version, kind)?;
    let mut encoded = Vec::new();
    for item in items {
        encoded.extend(encoder.item(item)?);
    }
    let start = encoder.list_start(&document["metadata"], encoded.len())?;
    Ok([start.as_slice(), encoded.as_slice(), ENVELOPE_END].concat())
}

/// A `metav1.WatchEvent` around what [`encode`] wrote. The event has no envelope of its own.
#[must_use]
pub fn watch_event(event_type: &str, object: &[u8]) -> Vec<u8> {
    let mut out = Writer::default();
    out.bytes(1, event_type.as_bytes());
    out.message(2, |extension| extension.bytes(1, object));
    out.0
}

impl Encoder {
    /// For a built-in kind, or for [`PARTIAL`].
    ///
    /// # Errors
    /// [`EncodeError::Kind`].
    pub fn new(api_version: &str, kind: &str) -> Result<Self, EncodeError> {
        let root = if kind == PARTIAL && matches!(api_version, META_V1 | META_V1BETA1) {
            Root::Partial(structure("meta.v1.ObjectMeta").expect("the table has it"))
        } else if let Some(Schema::Object(object)) = Schema::built_in(api_version, kind) {
            Root::Whole(object)
        } else {
            return Err(EncodeError::Kind(kind.to_owned()));
        };
        Ok(Self {
            api_version: api_version.to_owned(),
            kind: kind.to_owned(),
            root,
        })
    }

    /// What precedes the items of a list, which have `items_bytes` together. [`ENVELOPE_END`] follows them.
    ///
    /// # Errors
    /// [`EncodeError`] when `metadata` is not that of a list.
    pub fn list_start(&self, metadata: &Value, items_bytes: usize) -> Result<Vec<u8>, EncodeError> {
        let (number, _) = self.list_numbers();
        let schema = structure("meta.v1.ListMeta").expect("the table has it");
        let mut message = Writer::default();
        message.message(number, |out| {
            values::structure(out, "metadata", &schema, metadata)
        })?;
        let kind = format!("{}List", self.kind);
        let start = envelope_start(&self.api_version, &kind, message.0.len() + items_bytes);
        Ok([start, message.0].concat())
    }

    /// An object as an item of a list. A list of [`PARTIAL`] takes only its metadata.
    ///
    /// # Errors
    /// [`EncodeError`].
    pub fn item(&self, object: &Value) -> Result<Vec<u8>, EncodeError> {
        let (_, number) = self.list_numbers();
        let mut message = Writer::default();
        message.message(number, |out| self.write(out, object))?;
        Ok(message.0)
    }

    /// The field numbers of `metadata` and `items`. The list of v1beta1 got its metadata later.
    fn list_numbers(&self) -> (u32, u32) {
        match self.api_version.as_str() {
            META_V1BETA1 => (2, 1),
            _ => (1, 2),
        }
    }

    fn object(&self, object: &Value) -> Result<Vec<u8>, EncodeError> {
        let mut message = Writer::default();
        self.write(&mut message, object)?;
        let start = envelope_start(&self.api_version, &self.kind, message.0.len());
        Ok([start.as_slice(), message.0.as_slice(), ENVELOPE_END].concat())
    }

    fn write(&self, out: &mut Writer, object: &Value) -> Result<(), EncodeError> {
        match &self.root {
            Root::Whole(schema) => values::structure(out, &self.kind, schema, object),
            Root::Partial(schema) => out.message(1, |out| {
                values::structure(out, "metadata", schema, &object["metadata"])
            }),
        }
    }
}

/// The part of a `runtime.Unknown` that precedes its message.
fn envelope_start(api_version: &str, kind: &str, message_bytes: usize) -> Vec<u8> {
    let mut head = Writer(MAGIC.to_vec());
    head.message(1, |type_meta| {
        type_meta.bytes(1, api_version.as_bytes());
        type_meta.bytes(2, kind.as_bytes());
    });
    head.length(2, message_bytes);
    head.0
}
