//! The types that an OpenAPI schema gives to values.

use std::fmt;

use serde_json::Value;

use crate::limits::MAX_REQUEST_BYTES;

/// What is known of a value before an expression runs.
#[derive(Debug, Clone, PartialEq)]
pub enum Type<'s> {
    /// Nothing is known.
    Any,
    /// `bool`.
    Bool,
    /// `int`.
    Int,
    /// `uint`.
    Uint,
    /// `double`.
    Double,
    /// `string`.
    String,
    /// A list: its items, and how many there can be.
    List(Box<Type<'s>>, u64),
    /// A map: its values, and how many there can be.
    Map(Box<Type<'s>>, u64),
    /// An object with the properties of this schema.
    Object(&'s Value),
    /// An object that also has `apiVersion`, `kind` and `metadata`.
    Resource(&'s Value),
    /// A value that may be absent.
    Optional(Box<Type<'s>>),
}

impl<'s> Type<'s> {
    /// The type of the values of a schema. Times, durations and bytes are left open.
    pub fn of(schema: &'s Value) -> Self {
        let (items, values) = (&schema["items"], &schema["additionalProperties"]);
        // Without a limit, the size of a request bounds the count. Each entry has punctuation.
        let most = |limit: &str, entry: &Value, punctuation: u64| {
            let fit = || MAX_REQUEST_BYTES / (least_bytes(entry) + punctuation);
            schema[limit].as_u64().unwrap_or_else(fit)
        };
        match schema["type"].as_str().unwrap_or_default() {
            _ if schema["x-kubernetes-int-or-string"] == true => Self::Any,
            _ if schema["x-kubernetes-embedded-resource"] == true => Self::Resource(schema),
            "boolean" => Self::Bool,
            "integer" => Self::Int,
            "number" => Self::Double,
            "string" => match schema["format"].as_str() {
                Some("date-time" | "date" | "duration" | "byte" | "int-or-string") => Self::Any,
                _ => Self::String,
            },
            "array" => Self::List(Box::new(Self::of(items)), most("maxItems", items, 1)),
            "object" if values.is_object() => {
                Self::Map(Box::new(Self::of(values)), most("maxProperties", values, 6))
            }
            "object" if schema["properties"].is_object() => Self::Object(schema),
            _ => Self::Any,
        }
    }

    /// The type of a whole object of the API.
    pub fn resource(schema: &'s Value) -> Self {
        Self::Resource(schema)
    }

    /// An optional value of this type.
    #[must_use]
    pub fn optional(self) -> Self {
        Self::Optional(Box::new(self))
    }

    /// Whether a value of this type can be of the other. Items and fields are not compared.
    pub fn may_be(&self, other: &Type<'_>) -> bool {
        *self == Self::Any || *other == Type::Any || self.name() == other.name()
    }

    fn name(&self) -> &'static str {
        match self {
            Self::Any => "dyn",
            Self::Bool => "bool",
            Self::Int => "int",
            Self::Uint => "uint",
            Self::Double => "double",
            Self::String => "string",
            Self::List(..) => "list",
            Self::Map(..) => "map",
            Self::Object(_) | Self::Resource(_) => "object",
            Self::Optional(_) => "optional_type",
        }
    }
}

impl fmt::Display for Type<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.name())
    }
}

/// The name of a type, if `name` is one, as in `type(self) == string`.
pub(crate) fn named(name: &str) -> Option<&'static str> {
    let names = "bool int uint double string bytes list map null_type type optional_type \
                 google.protobuf.Timestamp google.protobuf.Duration";
    names.split(' ').find(|known| *known == name)
}

/// The property that an identifier stands for: `x__dash__y` is `x-y`, and `__if__` is `if`.
pub(crate) fn unescape(identifier: &str) -> String {
    let mut name = String::new();
    for (position, part) in identifier.split("__").enumerate() {
        name.push_str(match (position % 2, part) {
            (1, "underscores") => "__",
            (1, "dot") => ".",
            (1, "dash") => "-",
            (1, "slash") => "/",
            _ => part,
        });
    }
    name
}

/// The length of the shortest JSON text of a schema.
fn least_bytes(schema: &Value) -> u64 {
    match schema["type"].as_str() {
        Some("boolean") => 4,
        Some("string") if schema["format"].is_string() => 21,
        Some("string" | "array") => 2,
        Some("object") => {
            let required = schema["required"].as_array().into_iter().flatten();
            let names: std::collections::BTreeSet<_> = required.filter_map(Value::as_str).collect();
            let field =
                |name: &str| name.len() as u64 + 4 + least_bytes(&schema["properties"][name]);
            2 + names.into_iter().map(field).sum::<u64>()
        }
        _ => 1,
    }
}
