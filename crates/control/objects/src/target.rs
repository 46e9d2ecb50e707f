//! The object or collection that a request is about.

use crate::error::VerbError;
use bytes::Bytes;
use pontoon_api::kind::Refusal;
use pontoon_api::{Descriptor, FieldError, KindRef, Scope, kinds};
use pontoon_state::{Key, Object};
use serde_json::Value;
use std::borrow::Cow;
use std::sync::Arc;

/// The names of a kind as errors and rules use them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResourceName {
    /// Empty for the core group.
    pub group: Cow<'static, str>,
    /// Such as `v1`.
    pub version: Cow<'static, str>,
    /// Such as `deployments`.
    pub plural: Cow<'static, str>,
    /// Such as `Deployment`.
    pub kind: Cow<'static, str>,
}

impl ResourceName {
    /// The names of a descriptor.
    #[must_use]
    pub const fn of(descriptor: &Descriptor) -> Self {
        Self {
            group: Cow::Borrowed(descriptor.group),
            version: Cow::Borrowed(descriptor.version),
            plural: Cow::Borrowed(descriptor.plural),
            kind: Cow::Borrowed(descriptor.kind),
        }
    }
}

/// `deployments.apps`, as in Kubernetes' messages.
impl std::fmt::Display for ResourceName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.plural)?;
        if self.group.is_empty() {
            Ok(())
        } else {
            write!(f, ".{}", self.group)
        }
    }
}

/// One object or collection, and possibly a part of it.
#[derive(Clone)]
pub struct Target {
    /// The kind.
    pub kind: KindRef,
    /// Empty for the whole cluster.
    pub namespace: String,
    /// Empty for a collection.
    pub name: String,
    /// Such as `status`; empty for the object itself.
    pub subresource: String,
}

impl std::fmt::Debug for Target {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}/{}", self.resource(), self.namespace, self.name)?;
        if self.subresource.is_empty() {
            Ok(())
        } else {
            write!(f, "/{}", self.subresource)
        }
    }
}

impl Target {
    /// An object of `kind`, or its collection when `name` is empty.
    #[must_use]
    pub fn new(kind: impl Into<KindRef>, namespace: &str, name: &str) -> Self {
        Self {
            kind: kind.into(),
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            subresource: String::new(),
        }
    }

    /// The kind's names and shape.
    #[must_use]
    pub fn descriptor(&self) -> &'static Descriptor {
        self.kind.descriptor()
    }

    /// The kind's names, for errors.
    #[must_use]
    pub fn resource(&self) -> ResourceName {
        ResourceName::of(self.descriptor())
    }

    /// Where the object is stored.
    #[must_use]
    pub fn key(&self) -> Key {
        Key::new(&self.kind.storage(), &self.namespace, &self.name)
    }

    /// A stored object in the form of the target's kind.
    #[must_use]
    pub fn shown(&self, object: Arc<Object>) -> Arc<Object> {
        if self.kind.form().is_none() {
            return object;
        }
        Arc::new(Object {
            json: self.shown_json(object.json.clone()),
            ..Object::clone(&object)
        })
    }

    /// A stored object's JSON in the form of the target's kind.
    #[must_use]
    pub fn shown_json(&self, json: Bytes) -> Bytes {
        let Some(form) = self.kind.form() else {
            return json;
        };
        let shown = serde_json::from_slice(&json).map(form.show);
        shown
            .and_then(|shown| serde_json::to_vec(&shown))
            .map_or(json, Bytes::from)
    }

    /// A stored object's value in the form of the target's kind: what patches are applied to.
    #[must_use]
    pub fn shown_value<'a>(&self, stored: &'a Value) -> Cow<'a, Value> {
        match self.kind.form() {
            None => Cow::Borrowed(stored),
            Some(form) => Cow::Owned((form.show)(stored.clone())),
        }
    }

    /// Whether the kind lives in namespaces.
    #[must_use]
    pub fn is_namespaced(&self) -> bool {
        self.descriptor().scope == Scope::Namespaced
    }

    /// The namespace to list, `None` for all.
    #[must_use]
    pub fn scope(&self) -> Option<&str> {
        (!self.namespace.is_empty()).then_some(self.namespace.as_str())
    }

    /// 404 for this object.
    #[must_use]
    pub fn not_found(&self) -> VerbError {
        VerbError::not_found(&self.resource(), &self.name)
    }

    /// 409 for this object.
    #[must_use]
    pub fn conflict(&self, detail: impl Into<String>) -> VerbError {
        VerbError::conflict(&self.resource(), &self.name, detail)
    }

    /// 403 for this object.
    #[must_use]
    pub fn forbidden(&self, detail: impl Into<String>) -> VerbError {
        VerbError::Forbidden {
            resource: self.resource(),
            name: self.name.clone(),
            detail: detail.into(),
            cause: None,
        }
    }

    /// The kind's refusal of a body for this object: 400 or 422.
    #[must_use]
    pub fn refused(&self, refusal: Refusal) -> VerbError {
        match refusal {
            Refusal::Malformed(detail) => VerbError::BadRequest(detail),
            invalid => VerbError::refused(invalid, &self.resource(), &self.name),
        }
    }

    /// 422, for one field.
    pub(crate) fn invalid(&self, error: FieldError) -> VerbError {
        self.refused(Refusal::Invalid(vec![error]))
    }

    /// Whether its kind has this group and plural.
    #[must_use]
    pub fn is(&self, group: &str, plural: &str) -> bool {
        let descriptor = self.descriptor();
        descriptor.plural == plural && descriptor.group == group
    }

    /// A subresource of the same object.
    #[must_use]
    pub fn part(mut self, subresource: &str) -> Self {
        subresource.clone_into(&mut self.subresource);
        self
    }
}

/// An object of the core group.
///
/// # Panics
/// If no built-in kind has this plural.
pub fn core_target(plural: &str, namespace: &str, name: &str) -> Target {
    let kind = kinds::by_plural("", "v1", plural).expect("the kind is built in");
    Target::new(kind, namespace, name)
}

/// As [`core_target`], for a stored object.
pub fn key_target(key: &Key) -> Target {
    core_target(&key.resource, &key.namespace, &key.name)
}
