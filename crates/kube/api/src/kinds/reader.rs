//! A serde deserializer over a JSON value that behaves as Go's JSON decoder does for Kubernetes'
//! types: it notes the paths of fields that no type asked for, reads null as the zero value,
//! puts quantities in canonical form, and reports a wrong type in Go's words.
//!
//! Generic functions are compiled for each of several hundred types, so they leave their work to
//! functions that are not generic.

use crate::limits::{FIELDS_NAMED, PATH_BYTES, TYPED_BYTES};
use crate::quantity::Quantity;
use crate::validation::clipped;
use serde::de::{self, DeserializeSeed, MapAccess, SeqAccess, Visitor, value::StrDeserializer};
use serde_json::Value;
use std::any::type_name;
use std::cell::{Cell, RefCell};
use std::fmt;

/// A decoded value, and what the reader saw in it.
pub(super) struct Reading<T> {
    pub(super) object: Box<T>,
    /// The paths of unknown fields.
    pub(super) unknown: Vec<String>,
    /// Whether its times and quantities are sure to stay the same when it is encoded and read again.
    pub(super) is_stable: bool,
}

/// What becomes of `metadata.managedFields`. They are half of many objects, and no rule of a kind
/// reads them.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ManagedFields {
    Read,
    Skipped,
}

/// Decodes `value`; the second part lists the paths of unknown fields.
pub(super) fn read<T: de::DeserializeOwned>(value: &Value) -> Result<(T, Vec<String>), String> {
    read_with::<T>(value, ManagedFields::Read).map(|it| (*it.object, it.unknown))
}

pub(super) fn read_with<T: de::DeserializeOwned>(
    value: &Value,
    managed_fields: ManagedFields,
) -> Result<Reading<T>, String> {
    let notes = Notes {
        unknown: RefCell::default(),
        bytes_left: Cell::new(TYPED_BYTES),
        is_stable: Cell::new(true),
        managed_fields,
    };
    let reader = Reader {
        value,
        trail: Trail::Root,
        notes: &notes,
    };
    let decoded = T::deserialize(reader).map_err(|error| error.0)?;
    Ok(Reading {
        object: Box::new(decoded),
        unknown: notes.unknown.into_inner(),
        is_stable: notes.is_stable.get(),
    })
}

/// What all readers of one value share.
struct Notes {
    unknown: RefCell<Vec<String>>,
    bytes_left: Cell<usize>,
    is_stable: Cell<bool>,
    managed_fields: ManagedFields,
}

impl Notes {
    #[inline(never)]
    fn unknown(&self, trail: &Trail<'_>) {
        let mut unknown = self.unknown.borrow_mut();
        if unknown.len() < FIELDS_NAMED {
            unknown.push(clipped(trail.path(), PATH_BYTES));
        }
    }

    #[inline(never)]
    fn spend(&self, bytes: usize, trail: &Trail<'_>) -> Result<(), ReadError> {
        let left = self.bytes_left.get().checked_sub(bytes).ok_or_else(|| {
            let path = clipped(trail.path(), PATH_BYTES);
            ReadError(format!("{path}: the object has too many items"))
        })?;
        self.bytes_left.set(left);
        Ok(())
    }
}

/// How the reader came to where it is.
#[derive(Clone, Copy)]
enum Trail<'a> {
    Root,
    Field {
        parent: &'a Trail<'a>,
        owner: &'static str,
        name: &'a str,
    },
    Index {
        parent: &'a Trail<'a>,
        index: usize,
    },
    Key {
        parent: &'a Trail<'a>,
        key: &'a str,
    },
}

impl Trail<'_> {
    /// The path as strict decoding reports it, with indexes.
    fn path(&self) -> String {
        match self {
            Self::Root => String::new(),
            Self::Field {
                parent, name: key, ..
            }
            | Self::Key { parent, key } => {
                let mut path = parent.path();
                if !path.is_empty() {
                    path.push('.');
                }
                path.push_str(key);
                path
            }
            Self::Index { parent, index } => format!("{}[{index}]", parent.path()),
        }
    }

    /// The fields alone: Go's decoder names no indexes and no keys.
    fn fields(&self) -> String {
        match self {
            Self::Root => String::new(),
            Self::Field { parent, name, .. } => format!("{}.{name}", parent.fields()),
            Self::Index { parent, .. } | Self::Key { parent, .. } => parent.fields(),
        }
    }

    fn owner(&self) -> Option<&'static str> {
        match self {
            Self::Root => None,
            Self::Field { owner, .. } => Some(owner),
            Self::Index { parent, .. } | Self::Key { parent, .. } => parent.owner(),
        }
    }
}

#[derive(Clone, Copy)]
struct Reader<'de, 'a> {
    value: &'de Value,
    trail: Trail<'a>,
    notes: &'a Notes,
}

#[derive(Debug)]
pub(super) struct ReadError(String);

impl fmt::Display for ReadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for ReadError {}

impl de::Error for ReadError {
    fn custom<T: fmt::Display>(message: T) -> Self {
        let text = message.to_string();
        Self(base64_in_gos_words(&text).unwrap_or(text))
    }
}

/// The base64 decoder of k8s-openapi's byte strings tells the place of a bad symbol its own way.
fn base64_in_gos_words(text: &str) -> Option<String> {
    let found = text.starts_with("Invalid symbol ") || text.starts_with("Invalid last symbol ");
    let (_, offset) = text.rsplit_once("offset ").filter(|_| found)?;
    Some(format!(
        "illegal base64 data at input byte {}",
        offset.trim_end_matches('.')
    ))
}

/// Line breaks, which the command `base64` prints after every 76 letters. Go's decoder of base64
/// skips them.
const BREAKS: [char; 2] = ['\n', '\r'];

/// Whether a text is read as bytes in base64, told from what the visitor says it expects.
fn reads_bytes<'de, V: Visitor<'de>>(visitor: &V) -> bool {
    let expected: &dyn de::Expected = visitor;
    expected.to_string() == "a base64-encoded string"
}

/// Whether a time has exactly six digits after the point, as Go demands of times with microseconds.
fn has_microseconds(text: &str) -> bool {
    let fraction = text.split_once('.').map_or("", |(_, fraction)| fraction);
    let digits = fraction.bytes().take_while(u8::is_ascii_digit).count();
    digits == 6
}

/// Whether a time has the form in which its type writes it.
fn is_canonical_time(type_name: &str, text: &str) -> bool {
    let form = match type_name {
        "Time" => "0000-00-00T00:00:00Z",
        _ => "0000-00-00T00:00:00.000000Z",
    };
    let blank = |byte: u8| if byte.is_ascii_digit() { b'0' } else { byte };
    text.bytes().map(blank).eq(form.bytes())
}

/// Go's name for the items of a list or map, told from the name of the visitor that reads it. Names
/// of types are not stable, so this only ever words a message.
fn go_type(visitor: &str) -> String {
    let inside = visitor.rsplit_once('<').map_or("", |(_, inside)| inside);
    let item = inside
        .trim_end_matches('>')
        .rsplit([',', ' '])
        .next()
        .unwrap_or("");
    match item.rsplit("::").next().unwrap_or("") {
        "" => "interface {}".to_owned(),
        "String" | "str" => "string".to_owned(),
        "i64" => "int64".to_owned(),
        "i32" => "int32".to_owned(),
        "ByteString" => "[]uint8".to_owned(),
        "Quantity" => "resource.Quantity".to_owned(),
        other => format!("v1.{other}"),
    }
}

impl<'de, 'a> Reader<'de, 'a> {
    #[inline(never)]
    fn fields_of(self, name: &'static str) -> Result<Entries<'de, 'a>, ReadError> {
        static NOTHING: std::sync::LazyLock<serde_json::Map<String, Value>> =
            std::sync::LazyLock::new(serde_json::Map::new);
        let entries = match self.value {
            Value::Object(entries) => entries,
            Value::Null => &*NOTHING,
            _ => return Err(self.mismatch(&format!("v1.{name}"))),
        };
        Ok(Entries {
            reader: self,
            entries: entries.iter(),
            value: None,
            owner: Some(name),
            unset: (name == "Condition" && self.value[CHANGED].is_null()).then_some(CHANGED),
        })
    }

    #[cold]
    fn no_collection(&self, prefix: &str, visitor: &str) -> ReadError {
        self.mismatch(&format!("{prefix}{}", go_type(visitor)))
    }

    #[cold]
    fn mismatch(&self, wanted: &str) -> ReadError {
        let found = match self.value {
            Value::Null => "null".to_owned(),
            Value::Bool(_) => "bool".to_owned(),
            Value::Number(number) if wanted.starts_with("int") || wanted.starts_with("uint") => {
                format!("number {number}")
            }
            Value::Number(_) => "number".to_owned(),
            Value::String(_) => "string".to_owned(),
            Value::Array(_) => "array".to_owned(),
            Value::Object(_) => "object".to_owned(),
        };
        ReadError(match self.trail.owner() {
            Some(owner) => format!(
                "json: cannot unmarshal {found} into Go struct field {owner}{} of type {wanted}",
                self.trail.fields()
            ),
            None => format!("json: cannot unmarshal {found} into Go value of type {wanted}"),
        })
    }

    fn integer(&self, wanted: &str) -> Result<i64, ReadError> {
        match self.value {
            Value::Null => Ok(0),
            Value::Number(number) => number.as_i64().ok_or_else(|| self.mismatch(wanted)),
            _ => Err(self.mismatch(wanted)),
        }
    }

    fn small<T: TryFrom<i64>>(&self, wanted: &str) -> Result<T, ReadError> {
        T::try_from(self.integer(wanted)?).map_err(|_| self.mismatch(wanted))
    }
}

macro_rules! integers {
    ($($method:ident $visit:ident $wanted:literal),* $(,)?) => {
        $(fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ReadError> {
            visitor.$visit(self.small($wanted)?)
        })*
    };
}

impl<'de> de::Deserializer<'de> for Reader<'de, '_> {
    type Error = ReadError;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ReadError> {
        match self.value {
            Value::Null => visitor.visit_unit(),
            Value::Bool(flag) => visitor.visit_bool(*flag),
            Value::Number(number) => match (number.as_i64(), number.as_u64(), number.as_f64()) {
                (Some(number), _, _) => visitor.visit_i64(number),
                (_, Some(number), _) => visitor.visit_u64(number),
                (_, _, Some(number)) => visitor.visit_f64(number),
                _ => Err(self.mismatch("number")),
            },
            Value::String(text) => visitor.visit_borrowed_str(text),
            Value::Array(_) => self.deserialize_seq(visitor),
            Value::Object(_) => self.deserialize_map(visitor),
        }
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ReadError> {
        match self.value {
            Value::Null => visitor.visit_bool(false),
            Value::Bool(flag) => visitor.visit_bool(*flag),
            _ => Err(self.mismatch("bool")),
        }
    }

    integers! {
        deserialize_i8 visit_i8 "int8",
        deserialize_i16 visit_i16 "int16",
        deserialize_i32 visit_i32 "int32",
        deserialize_i64 visit_i64 "int64",
        deserialize_u8 visit_u8 "uint8",
        deserialize_u16 visit_u16 "uint16",
        deserialize_u32 visit_u32 "uint32",
        deserialize_u64 visit_u64 "uint64",
    }

    fn deserialize_f32<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ReadError> {
        self.deserialize_f64(visitor)
    }

    fn deserialize_f64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ReadError> {
        visitor.visit_f64(
            self.value
                .as_f64()
                .ok_or_else(|| self.mismatch("float64"))?,
        )
    }

    fn deserialize_char<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ReadError> {
        self.deserialize_str(visitor)
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ReadError> {
        match self.value {
            Value::Null => visitor.visit_borrowed_str(""),
            Value::String(text) if text.contains(BREAKS) && reads_bytes(&visitor) => {
                visitor.visit_string(text.replace(BREAKS, ""))
            }
            Value::String(text) => visitor.visit_borrowed_str(text),
            _ => Err(self.mismatch("string")),
        }
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ReadError> {
        self.deserialize_str(visitor)
    }

    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ReadError> {
        self.deserialize_str(visitor)
    }

    fn deserialize_byte_buf<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ReadError> {
        self.deserialize_str(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ReadError> {
        match self.value {
            Value::Null => visitor.visit_none(),
            _ => visitor.visit_some(self),
        }
    }

    fn deserialize_unit<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ReadError> {
        visitor.visit_unit()
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, ReadError> {
        visitor.visit_unit()
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        visitor: V,
    ) -> Result<V::Value, ReadError> {
        if name == "MicroTime"
            && let Value::String(text) = self.value
            && !has_microseconds(text)
        {
            return Err(ReadError(format!(
                "parsing time {text:?} as \"2006-01-02T15:04:05.000000Z07:00\": cannot parse its fraction of a second as \".000000\""
            )));
        }
        if let ("Time" | "MicroTime", Value::String(text)) = (name, self.value)
            && !is_canonical_time(name, text)
        {
            self.notes.is_stable.set(false);
        }
        if name != "Quantity" {
            return visitor.visit_newtype_struct(self);
        }
        let text = match self.value {
            Value::Null => "0".to_owned(),
            Value::String(text) => text.trim().to_owned(),
            Value::Number(number) => number.to_string(),
            _ => return Err(self.mismatch("resource.Quantity")),
        };
        let canonical = |text: &str| text.parse::<Quantity>().map(|it| it.to_string());
        let written = canonical(&text).map_err(|error| ReadError(error.to_string()))?;
        if written != text && !canonical(&written).is_ok_and(|again| again == written) {
            self.notes.is_stable.set(false);
        }
        visitor.visit_string(written)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ReadError> {
        match self.value {
            Value::Array(items) => visitor.visit_seq(Items {
                reader: self,
                items,
                next: 0,
            }),
            _ => Err(self.no_collection("[]", type_name::<V>())),
        }
    }

    fn deserialize_tuple<V: Visitor<'de>>(
        self,
        _: usize,
        visitor: V,
    ) -> Result<V::Value, ReadError> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: usize,
        visitor: V,
    ) -> Result<V::Value, ReadError> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ReadError> {
        match self.value {
            Value::Object(entries) => visitor.visit_map(Entries {
                reader: self,
                entries: entries.iter(),
                value: None,
                owner: None,
                unset: None,
            }),
            _ => Err(self.no_collection("map[string]", type_name::<V>())),
        }
    }

    #[inline(never)]
    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, ReadError> {
        visitor.visit_map(self.fields_of(name)?)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        _: V,
    ) -> Result<V::Value, ReadError> {
        Err(self.mismatch("enum"))
    }

    fn deserialize_identifier<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ReadError> {
        self.deserialize_str(visitor)
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ReadError> {
        self.notes.unknown(&self.trail);
        visitor.visit_unit()
    }
}

struct Items<'de, 'a> {
    reader: Reader<'de, 'a>,
    items: &'de [Value],
    next: usize,
}

impl<'de> SeqAccess<'de> for Items<'de, '_> {
    type Error = ReadError;

    fn next_element_seed<T: DeserializeSeed<'de>>(
        &mut self,
        seed: T,
    ) -> Result<Option<T::Value>, ReadError> {
        let Some(value) = self.items.get(self.next) else {
            return Ok(None);
        };
        let trail = Trail::Index {
            parent: &self.reader.trail,
            index: self.next,
        };
        self.next += 1;
        self.reader.notes.spend(size_of::<T::Value>(), &trail)?;
        seed.deserialize(Reader {
            value,
            trail,
            notes: self.reader.notes,
        })
        .map(Some)
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.items.len() - self.next)
    }
}

struct Entries<'de, 'a> {
    reader: Reader<'de, 'a>,
    entries: serde_json::map::Iter<'de>,
    value: Option<(&'de str, &'de Value)>,
    /// The struct whose fields these are; none for a map.
    owner: Option<&'static str>,
    /// A time that the type requires and the body lacks. It is read last, as Go's zero time.
    unset: Option<&'static str>,
}

/// The time of a condition. Go's clients send null when nobody has set it.
const CHANGED: &str = "lastTransitionTime";

static ZERO_TIME: std::sync::LazyLock<Value> =
    std::sync::LazyLock::new(|| "0001-01-01T00:00:00Z".into());

impl<'de> Entries<'de, '_> {
    #[inline(never)]
    fn key(&mut self) -> Option<&'de str> {
        let unset = self.unset;
        let sent = self
            .entries
            .find(|(key, _)| Some(key.as_str()) != unset)
            .map(|(key, value)| (key.as_str(), value));
        self.value = sent.or_else(|| Some((self.unset.take()?, &*ZERO_TIME)));
        self.value.map(|(key, _)| key)
    }

    #[inline(never)]
    fn value(&mut self) -> Reader<'de, '_> {
        let (name, value) = self
            .value
            .take()
            .expect("serde asks for a key before its value");
        let parent = &self.reader.trail;
        let trail = match self.owner {
            Some(owner) => Trail::Field {
                parent,
                owner,
                name,
            },
            None => Trail::Key { parent, key: name },
        };
        let is_skipped = self.reader.notes.managed_fields == ManagedFields::Skipped
            && name == "managedFields"
            && matches!(
                parent,
                Trail::Field {
                    parent: Trail::Root,
                    name: "metadata",
                    ..
                }
            );
        Reader {
            value: if is_skipped { &Value::Null } else { value },
            trail,
            notes: self.reader.notes,
        }
    }
}

impl<'de> MapAccess<'de> for Entries<'de, '_> {
    type Error = ReadError;

    fn next_key_seed<K: DeserializeSeed<'de>>(
        &mut self,
        seed: K,
    ) -> Result<Option<K::Value>, ReadError> {
        match self.key() {
            Some(key) => Ok(Some(seed.deserialize(StrDeserializer::new(key))?)),
            None => Ok(None),
        }
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, ReadError> {
        seed.deserialize(self.value())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::read;
    use k8s_openapi::api::apps::v1::Deployment;
    use k8s_openapi::api::coordination::v1::Lease;
    use k8s_openapi::api::core::v1::{ConfigMap, Pod};
    use serde_json::json;

    #[test]
    fn a_condition_without_a_time_has_the_zero_time() {
        use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
        for body in [json!({"type": "A"}), json!({"lastTransitionTime": null})] {
            let (condition, _) = read::<Condition>(&body).unwrap();
            assert_eq!(
                json!(condition.last_transition_time),
                "0001-01-01T00:00:00Z"
            );
        }
    }

    #[test]
    fn unknown_fields_are_named_by_their_path() {
        let body = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"nme": "x"},
            "spec": {"containers": [{"name": "a"}, {"imag": null}]}});
        let (_, unknown) = read::<Pod>(&body).unwrap();
        assert_eq!(unknown, ["metadata.nme", "spec.containers[1].imag"]);
    }

    #[test]
    fn a_wrong_type_is_reported_in_the_words_of_gos_decoder() {
        let body =
            json!({"apiVersion": "apps/v1", "kind": "Deployment", "spec": {"replicas": "3"}});
        assert_eq!(
            read::<Deployment>(&body).unwrap_err(),
            "json: cannot unmarshal string into Go struct field DeploymentSpec.spec.replicas of type int32"
        );
        let body = json!({"apiVersion": "apps/v1", "kind": "Deployment", "spec": {"template": {"spec":
            {"containers": [{"env": [{"name": "a", "value": 1}]}]}}}});
        assert_eq!(
            read::<Deployment>(&body).unwrap_err(),
            "json: cannot unmarshal number into Go struct field EnvVar.spec.template.spec.containers.env.value of type string"
        );
    }

    #[test]
    fn lists_and_maps_are_named_as_go_names_them() {
        let pod = |spec| {
            read::<Pod>(&json!({"apiVersion": "v1", "kind": "Pod", "spec": spec})).unwrap_err()
        };
        assert_eq!(
            pod(json!({"containers": {}})),
            "json: cannot unmarshal object into Go struct field PodSpec.spec.containers of type []v1.Container"
        );
        assert_eq!(
            pod(json!({"nodeSelector": []})),
            "json: cannot unmarshal array into Go struct field PodSpec.spec.nodeSelector of type map[string]string"
        );
        assert_eq!(
            pod(json!({"containers": [{"args": "x"}]})),
            "json: cannot unmarshal string into Go struct field Container.spec.containers.args of type []string"
        );
        assert_eq!(
            read::<Pod>(&json!([])).unwrap_err(),
            "json: cannot unmarshal array into Go value of type v1.Pod"
        );
        assert_eq!(
            pod(json!([])),
            "json: cannot unmarshal array into Go struct field Pod.spec of type v1.PodSpec"
        );
    }

    #[test]
    fn bytes_that_are_not_base64_are_refused_at_their_place() {
        let body = json!({"apiVersion": "v1", "kind": "ConfigMap", "binaryData": {"a": "***"}});
        assert_eq!(
            read::<ConfigMap>(&body).unwrap_err(),
            "illegal base64 data at input byte 0"
        );
    }

    #[test]
    fn bytes_may_have_line_breaks_and_other_texts_keep_theirs() {
        let body = json!({"apiVersion": "v1", "kind": "ConfigMap", "data": {"a": "x\ny"}, "binaryData": {"b": "aGVs\r\nbG8=\n"}});
        let (map, _) = read::<ConfigMap>(&body).unwrap();
        assert_eq!(map.data.unwrap()["a"], "x\ny");
        assert_eq!(map.binary_data.unwrap()["b"].0, b"hello");
    }

    #[test]
    fn times_with_microseconds_have_six_digits_after_the_point() {
        let lease = |time: &str| {
            let body = json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "spec": {"renewTime": time}});
            read::<Lease>(&body).is_ok()
        };
        assert!(lease("2026-01-01T10:00:00.000001Z"));
        assert!(!lease("2026-01-01T10:00:00Z"));
        assert!(!lease("2026-01-01T10:00:00.001Z"));
    }

    #[test]
    fn null_is_the_zero_value() {
        let body = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": null, "data": {"a": null}, "immutable": null});
        let (read, unknown) = read::<ConfigMap>(&body).unwrap();
        assert_eq!(unknown, Vec::<String>::new());
        assert_eq!(read.data.unwrap()["a"], "");
    }

    #[test]
    fn quantities_come_out_canonical() {
        let body = json!({"apiVersion": "v1", "kind": "Pod", "spec": {"containers": [{"name": "a",
            "resources": {"limits": {"cpu": "0.5", "memory": "1024Mi"}}}]}});
        let (pod, _) = read::<Pod>(&body).unwrap();
        let limits = pod.spec.unwrap().containers[0]
            .resources
            .clone()
            .unwrap()
            .limits
            .unwrap();
        assert_eq!(
            (limits["cpu"].0.as_str(), limits["memory"].0.as_str()),
            ("500m", "1Gi")
        );
    }

    #[test]
    fn short_items_do_not_become_much_memory() {
        let pod = |count| json!({"spec": {"containers": vec![json!({"x": 0}); count]}});
        let (_, unknown) = read::<Pod>(&pod(10_000)).unwrap();
        assert_eq!(unknown.len(), crate::limits::FIELDS_NAMED);
        let error = read::<Pod>(&pod(100_000)).unwrap_err();
        assert!(error.ends_with("too many items"), "{error}");
    }
}
