//! What is known of the fields of a kind, as one tree. Patches, server-side apply, protobuf and the
//! published OpenAPI documents walk it.
//!
//! The trees of built-in kinds come from one generated table, which has every generally available
//! type of Kubernetes. A type is read from it when a walk first gets there. The trees of custom
//! kinds come from their definitions ([`Schema::from_openapi`]).

mod custom;
mod definitions;
mod table;
mod unset;
mod zeros;

pub use definitions::{Definitions, REFERENCE};
#[cfg(test)]
pub(crate) use table::kinds;
pub(crate) use table::structure;
pub(crate) use zeros::Zeros;

use serde_json::Value;
use std::borrow::Cow;
use std::sync::Arc;

/// The type of a value. A clone shares the tree.
#[derive(Debug, Clone)]
pub enum Schema {
    /// Nothing is known. Objects merge field by field, and everything else is replaced.
    Any,
    /// A value without parts.
    Scalar(Scalar),
    /// A JSON array.
    List(Arc<List>),
    /// A JSON object: a structure, a map, or both.
    Object(Object),
    /// One of the fields of this structure stands in its place, such as a schema or `true`.
    OneOf(Object),
}

/// The type of a value without parts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scalar {
    /// A string.
    Text,
    /// True or false.
    Flag,
    /// An integer of 32 bits.
    Int32,
    /// An integer of 64 bits.
    Int64,
    /// Any number.
    Float,
    /// Bytes, in JSON as base64.
    Bytes,
    /// `resource.Quantity`.
    Quantity,
    /// `intstr.IntOrString`.
    IntOrText,
    /// `metav1.Time`: seconds.
    Time,
    /// `metav1.MicroTime`: microseconds.
    MicroTime,
    /// Any JSON, which is taken as a whole.
    Json,
}

/// The type of a list.
#[derive(Debug)]
pub struct List {
    /// The type of each item.
    pub items: Schema,
    /// How server-side apply tells the items apart.
    pub identity: Identity,
}

/// What tells the items of a list apart (`x-kubernetes-list-type`).
#[derive(Debug, PartialEq, Eq)]
pub enum Identity {
    /// Nothing: the list is replaced as a whole.
    Atomic,
    /// Their values.
    Set,
    /// The values of these fields, which are in alphabetical order.
    Keys(Vec<String>),
}

/// The type of a JSON object.
#[derive(Debug, Clone)]
pub struct Object {
    source: Source,
    /// Server-side apply replaces it as a whole (`x-kubernetes-map-type`).
    pub atomic: bool,
}

#[derive(Debug, Clone)]
enum Source {
    /// A place in the table. So a built-in type can hold itself.
    Table(usize),
    Own(Arc<Members>),
}

#[derive(Debug, Default)]
struct Members {
    /// In the order of their names, with those of `embedded`.
    fields: Vec<Field>,
    /// Those of `fields` that Kubernetes' JSON has even when they are not set.
    always_written: Vec<Field>,
    /// Structures whose fields JSON has in this one, and protobuf in a message with this number.
    embedded: Vec<(u32, Object)>,
    /// The type of all members that are not in `fields`, if there may be any.
    others: Option<Schema>,
}

/// A field that a structure declares.
#[derive(Debug, Clone)]
pub struct Field {
    /// The name in JSON.
    pub name: Cow<'static, str>,
    /// The type.
    pub schema: Schema,
    /// What its zero value means.
    pub zero: Zero,
    /// What stands for the field where it is absent and the key of a list.
    pub default: Option<Value>,
    /// Whether Kubernetes' JSON has it even when it is not set.
    is_always_written: bool,
    /// The number in protobuf; 0 if the structure's own message does not have it.
    pub(crate) number: u32,
    /// Words of the form `NAME=VALUE`, as in the table.
    facts: &'static str,
}

/// How Kubernetes encodes the zero value of a field, such as `0`, `""` or `[]`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Zero {
    /// It is the same as no value, and is left out (Go's `omitempty`).
    Omitted,
    /// It is the same as no value, and is written.
    Written,
    /// It differs from no value: a pointer in Go, and every field of a custom kind.
    Distinct,
}

impl Schema {
    /// The schema of a generally available kind of Kubernetes, whether Pontoon serves it or not.
    #[must_use]
    pub fn built_in(api_version: &str, kind: &str) -> Option<Self> {
        table::kind(Some(api_version), kind).map(Self::Object)
    }

    /// The schema of the first built-in kind with this name in any group, else [`Self::untyped`].
    #[must_use]
    pub fn by_name(kind: &str) -> Self {
        table::kind(None, kind).map_or_else(Self::untyped, Self::Object)
    }

    /// The declared field of an object.
    #[must_use]
    pub fn field(&self, name: &str) -> Option<&Field> {
        match self {
            Self::Object(object) => object.field(name),
            _ => None,
        }
    }

    /// The type of a member of an object; [`Self::Any`] where nothing is known.
    #[must_use]
    pub fn member(&self, name: &str) -> &Self {
        match self {
            Self::Object(object) => object.member(name).unwrap_or(&Self::Any),
            _ => &Self::Any,
        }
    }

    const fn is_time(&self) -> bool {
        matches!(self, Self::Scalar(Scalar::Time | Scalar::MicroTime))
    }

    fn list(items: Self, list_type: Option<&str>, mut keys: Vec<String>) -> Self {
        keys.sort();
        let identity = match list_type {
            Some("set") => Identity::Set,
            Some("map") if !keys.is_empty() => Identity::Keys(keys),
            _ => Identity::Atomic,
        };
        Self::List(Arc::new(List { items, identity }))
    }

    fn object(mut fields: Vec<Field>, others: Option<Self>, map_type: Option<&str>) -> Self {
        fields.sort_by(|a, b| a.name.cmp(&b.name));
        Self::Object(Object {
            source: Source::Own(Arc::new(Members {
                fields,
                others,
                ..Members::default()
            })),
            atomic: map_type == Some("atomic"),
        })
    }
}

impl List {
    /// The keys of an item and their values. A default stands in for a key that the item lacks.
    pub fn keys_of<'a>(&'a self, item: &'a Value) -> impl Iterator<Item = (&'a str, &'a Value)> {
        let keys = match &self.identity {
            Identity::Keys(keys) => keys.as_slice(),
            Identity::Atomic | Identity::Set => &[],
        };
        keys.iter().filter_map(move |key| {
            let default = || self.items.field(key)?.default.as_ref();
            Some((key.as_str(), item.get(key).or_else(default)?))
        })
    }
}

impl Object {
    /// The declared fields, in the order of their names.
    #[must_use]
    pub fn fields(&self) -> &[Field] {
        &self.members().fields
    }

    /// A declared field.
    #[must_use]
    pub fn field(&self, name: &str) -> Option<&Field> {
        let fields = self.fields();
        // Names mostly differ in length, which is quicker to compare than their order.
        if fields.len() <= 64 {
            return fields.iter().find(|field| field.name == name);
        }
        let at = fields.binary_search_by(|field| (*field.name).cmp(name));
        fields.get(at.ok()?)
    }

    /// The type of the members that are not declared, if there may be any.
    #[must_use]
    pub fn others(&self) -> Option<&Schema> {
        self.members().others.as_ref()
    }

    /// The type of a member; `None` if the object cannot have it.
    #[must_use]
    pub fn member(&self, name: &str) -> Option<&Schema> {
        let declared = self.field(name).map(|field| &field.schema);
        declared.or_else(|| self.others())
    }

    pub(crate) fn embedded(&self) -> &[(u32, Self)] {
        &self.members().embedded
    }

    fn members(&self) -> &Members {
        match &self.source {
            Source::Table(place) => table::members(*place),
            Source::Own(members) => members,
        }
    }
}

impl Field {
    /// Whether a strategic merge patch follows `strategy` here: `merge`, `retainKeys` or `replace`.
    pub(crate) fn patches_by(&self, strategy: &str) -> bool {
        table::fact(self.facts, "patch-strategy")
            .is_some_and(|all| all.split(',').any(|one| one == strategy))
    }

    /// The key by which a strategic merge patch finds the items of this list.
    pub(crate) fn patch_key(&self) -> Option<&'static str> {
        table::fact(self.facts, "patch-merge-key")
    }
}
