//! Values during an evaluation. JSON is borrowed, and is looked at only where it is used.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::rc::Rc;

use kube_cel::cel::Value as Scalar;
use serde_json::{Map, Value};

use crate::{AccessCheck, Budget, EvalError, functions, library};

pub(crate) type Outcome<'a> = Result<Val<'a>, EvalError>;
pub(crate) type Entries<'a> = Box<dyn Iterator<Item = (Val<'a>, Val<'a>)> + 'a>;

/// A value. A clone takes constant time.
#[derive(Debug, Clone)]
pub(crate) enum Val<'a> {
    /// Null, a bool, a number, bytes, a time, a duration, or a type of `kube-cel`.
    Scalar(Scalar),
    String(Rc<Cow<'a, str>>),
    /// A list that the expression built, and its depth.
    List(Rc<Vec<Val<'a>>>, usize),
    /// A map that the expression built, and its depth.
    Map(Rc<BTreeMap<Key<'a>, Val<'a>>>, usize),
    /// A JSON array and its schema.
    Array(&'a [Value], &'a Value),
    /// A JSON object and its schema.
    Object(&'a Map<String, Value>, &'a Value),
    /// A JSON string and the function that converts it, which is paid for when it is used.
    Formatted(&'a str, &'static str),
    Optional(Option<Rc<Val<'a>>>),
    Type(Rc<str>),
    Check(Rc<AccessCheck>),
    /// The authorizer allows, or says why not.
    Decision(Result<(), Rc<str>>),
    /// A variable whose expression failed. The error counts only when the variable is used.
    Failed(Rc<EvalError>),
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Key<'a> {
    Bool(bool),
    Int(i64),
    String(Rc<Cow<'a, str>>),
}

impl<'a> Val<'a> {
    pub fn bool(value: bool) -> Self {
        Self::Scalar(Scalar::Bool(value))
    }

    pub fn count(value: usize) -> Self {
        Self::Scalar(Scalar::Int(value as i64))
    }

    pub fn string(text: impl Into<Cow<'a, str>>) -> Self {
        Self::String(Rc::new(text.into()))
    }

    pub fn list(items: Vec<Self>) -> Self {
        let depth = items.iter().map(Self::depth).max().unwrap_or(0);
        Self::List(Rc::new(items), depth + 1)
    }

    pub fn map(entries: BTreeMap<Key<'a>, Self>) -> Self {
        let depth = entries.values().map(Self::depth).max().unwrap_or(0);
        Self::Map(Rc::new(entries), depth + 1)
    }

    pub fn optional(value: Option<Self>) -> Self {
        Self::Optional(value.map(Rc::new))
    }

    /// A JSON value. `schema` is null if there is none.
    pub fn json(value: &'a Value, schema: &'a Value) -> Self {
        match value {
            Value::Null => Self::Scalar(Scalar::Null),
            Value::Bool(value) => Self::bool(*value),
            Value::Number(number) => {
                let double = number.as_f64().unwrap_or(f64::NAN);
                Self::Scalar(match (schema["type"].as_str(), number.as_i64()) {
                    (Some("integer"), None) => Scalar::Int(double as i64),
                    (Some("number"), _) | (_, None) => Scalar::Float(double),
                    (_, Some(int)) => Scalar::Int(int),
                })
            }
            Value::String(text) => match schema["format"].as_str() {
                Some("date-time" | "date") => Self::Formatted(text, "timestamp"),
                Some("duration") => Self::Formatted(text, "duration"),
                Some("byte") => Self::Formatted(text, "base64.decode"),
                _ => match schema["x-cel-type"].as_str() {
                    Some("quantity") => Self::Formatted(text, "quantity"),
                    Some("semver") => Self::Formatted(text, "semver"),
                    _ => Self::string(text.as_str()),
                },
            },
            Value::Array(items) => Self::Array(items, schema),
            Value::Object(fields) => Self::Object(fields, schema),
        }
    }

    /// Does what was put off until the value is used.
    pub fn resolve(self, budget: &mut Budget) -> Outcome<'a> {
        match self {
            Self::Formatted(date, "timestamp") if date.len() == "2006-01-02".len() => {
                library::call(
                    "timestamp",
                    false,
                    &[Self::string(format!("{date}T00:00:00Z"))],
                    budget,
                )
            }
            Self::Formatted(text, function) => {
                library::call(function, false, &[Self::string(text)], budget)
            }
            Self::Failed(error) => Err(EvalError::clone(&error)),
            ready => Ok(ready),
        }
    }

    pub fn depth(&self) -> usize {
        match self {
            Self::List(_, depth) | Self::Map(_, depth) => *depth,
            Self::Optional(Some(inner)) => inner.depth() + 1,
            _ => 0,
        }
    }

    pub fn is_list(&self) -> bool {
        matches!(self, Self::List(..) | Self::Array(..))
    }

    pub fn is_map(&self) -> bool {
        matches!(self, Self::Map(..) | Self::Object(..))
    }

    /// The number of items or entries. Other values have none.
    pub fn len(&self) -> usize {
        match self {
            Self::List(items, _) => items.len(),
            Self::Array(items, _) => items.len(),
            Self::Map(entries, _) => entries.len(),
            Self::Object(fields, _) => fields.len(),
            _ => 0,
        }
    }

    /// The length of a string or of bytes.
    pub fn bytes(&self) -> usize {
        match self {
            Self::String(text) => text.len(),
            Self::Scalar(Scalar::Bytes(bytes)) => bytes.len(),
            _ => 0,
        }
    }

    /// Indices and items, or keys and values in the order of the keys.
    pub fn entries(&self) -> Entries<'a> {
        match self.clone() {
            Self::List(items, _) => {
                Box::new((0..items.len()).map(move |at| (Self::count(at), items[at].clone())))
            }
            Self::Array(items, schema) => Box::new(
                (0..items.len())
                    .map(move |at| (Self::count(at), Self::json(&items[at], &schema["items"]))),
            ),
            Self::Map(entries, _) => {
                let mut after = std::ops::Bound::Unbounded;
                Box::new(std::iter::from_fn(move || {
                    let (key, value) = entries
                        .range((after.clone(), std::ops::Bound::Unbounded))
                        .next()?;
                    after = std::ops::Bound::Excluded(key.clone());
                    Some((key.value(), value.clone()))
                }))
            }
            Self::Object(fields, schema) => Box::new(fields.iter().map(move |(name, value)| {
                (
                    Self::string(name.as_str()),
                    Self::json(value, field_schema(schema, name)),
                )
            })),
            _ => Box::new(std::iter::empty()),
        }
    }

    pub fn items(&self) -> impl Iterator<Item = Self> + use<'a> {
        self.entries().map(|(_, item)| item)
    }

    /// The item at an index or the value of a key.
    pub fn get(&self, key: &Self) -> Result<Option<Self>, EvalError> {
        let index = |at: i64| usize::try_from(at).unwrap_or(usize::MAX);
        Ok(match (self, key.as_key()?) {
            (Self::List(items, _), Key::Int(at)) => items.get(index(at)).cloned(),
            (Self::Array(items, schema), Key::Int(at)) => items
                .get(index(at))
                .map(|item| Self::json(item, &schema["items"])),
            (Self::Map(entries, _), key) => entries.get(&key).cloned(),
            (Self::Object(fields, schema), Key::String(name)) => fields
                .get(&**name)
                .map(|value| Self::json(value, field_schema(schema, &name))),
            (Self::Object(..), _) => None,
            _ => return Err(EvalError::overload("[]", &[self.clone(), key.clone()])),
        })
    }

    /// The value of `self.name`. A property of a schema that is null counts as absent.
    pub fn field(&self, name: &'a str) -> Option<Self> {
        let Self::Object(fields, schema) = self else {
            return self.get(&Self::string(name)).ok().flatten();
        };
        let unescaped =
            || fields.get_key_value(&name.contains("__").then(|| crate::types::unescape(name))?);
        let (name, value) = fields.get_key_value(name).or_else(unescaped)?;
        let is_absent = value.is_null() && schema["properties"].is_object();
        (!is_absent).then(|| Self::json(value, field_schema(schema, name)))
    }

    /// What a map gives for a key that it lacks, if its schema says so.
    pub fn missing(&self) -> Option<Self> {
        let Self::Object(_, schema) = self else {
            return None;
        };
        Some(Self::json(schema.get("x-cel-missing")?, &Value::Null))
    }

    pub fn as_bool(&self) -> Result<bool, EvalError> {
        match self {
            Self::Scalar(Scalar::Bool(value)) => Ok(*value),
            _ => Err(self.is_not("a bool")),
        }
    }

    pub fn as_str(&self) -> Result<&str, EvalError> {
        match self {
            Self::String(text) => Ok(text),
            _ => Err(self.is_not("a string")),
        }
    }

    pub fn as_optional(&self) -> Result<Option<Self>, EvalError> {
        match self {
            Self::Optional(inner) => Ok(inner.as_deref().cloned()),
            _ => Err(self.is_not("an optional value")),
        }
    }

    pub fn as_key(&self) -> Result<Key<'a>, EvalError> {
        match self {
            Self::Scalar(Scalar::Bool(value)) => Ok(Key::Bool(*value)),
            Self::Scalar(Scalar::Int(value)) => Ok(Key::Int(*value)),
            Self::Scalar(Scalar::UInt(value)) => i64::try_from(*value)
                .map(Key::Int)
                .map_err(EvalError::failed),
            Self::String(text) => Ok(Key::String(text.clone())),
            _ => Err(self.is_not("a key")),
        }
    }

    pub fn is_not(&self, expected: &str) -> EvalError {
        EvalError::failed(format!(
            "expected {expected}, but found {}",
            self.type_name()
        ))
    }

    pub fn type_name(&self) -> &str {
        match self {
            Self::Scalar(Scalar::Bool(_)) => "bool",
            Self::Scalar(Scalar::Int(_)) => "int",
            Self::Scalar(Scalar::UInt(_)) => "uint",
            Self::Scalar(Scalar::Float(_)) => "double",
            Self::Scalar(Scalar::Bytes(_)) => "bytes",
            Self::Scalar(Scalar::Timestamp(_)) => "google.protobuf.Timestamp",
            Self::Scalar(Scalar::Duration(_)) => "google.protobuf.Duration",
            Self::Scalar(Scalar::Opaque(value)) => value.runtime_type_name(),
            Self::Scalar(_) => "null_type",
            Self::String(_) | Self::Formatted(..) => "string",
            Self::List(..) | Self::Array(..) => "list",
            Self::Map(..) | Self::Object(..) => "map",
            Self::Optional(_) => "optional_type",
            Self::Type(_) => "type",
            Self::Check(_) => "kubernetes.authorization.Authorizer",
            Self::Decision(_) => "kubernetes.authorization.Decision",
            Self::Failed(_) => "error",
        }
    }

    pub fn to_json(&self, budget: &mut Budget) -> Result<Value, EvalError> {
        let value = self.clone().resolve(budget)?;
        budget.pay(1 + value.bytes() / 10)?;
        match &value {
            Self::Scalar(Scalar::Null) | Self::Optional(None) => Ok(Value::Null),
            Self::Scalar(Scalar::Bool(value)) => Ok((*value).into()),
            Self::Scalar(Scalar::Int(value)) => Ok((*value).into()),
            Self::Scalar(Scalar::UInt(value)) => Ok((*value).into()),
            Self::Scalar(Scalar::Float(value)) => Ok((*value).into()),
            Self::Scalar(Scalar::Bytes(_)) => {
                library::call("base64.encode", false, &[value], budget)?.to_json(budget)
            }
            Self::Optional(Some(inner)) => inner.to_json(budget),
            Self::List(..) | Self::Array(..) => {
                value.items().map(|item| item.to_json(budget)).collect()
            }
            Self::Map(..) | Self::Object(..) => {
                let field = |(key, value): (Self, Self)| {
                    budget.pay_bytes(key.bytes())?;
                    Ok((key.as_str()?.to_owned(), value.to_json(budget)?))
                };
                value.entries().map(field).collect()
            }
            _ => Ok(functions::to_string(&value, budget)?.as_str()?.into()),
        }
    }
}

impl<'a> Key<'a> {
    fn value(&self) -> Val<'a> {
        match self {
            Self::Bool(value) => Val::bool(*value),
            Self::Int(value) => Val::Scalar(Scalar::Int(*value)),
            Self::String(text) => Val::String(text.clone()),
        }
    }
}

fn field_schema<'a>(schema: &'a Value, name: &str) -> &'a Value {
    schema["properties"]
        .get(name)
        .unwrap_or_else(|| &schema["additionalProperties"])
}
