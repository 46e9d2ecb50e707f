//! A stored object: its JSON, and the few facts that the indexes need.

use crate::key::Key;
use crate::raw::RawJson;
use bytes::Bytes;
use pontoon_types::{Revision, decode};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer};
use std::collections::BTreeMap;
use std::sync::Arc;

/// One version of an object. `json` is the whole object as clients see it, and is encoded once.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Object {
    /// Where it is stored.
    pub key: Key,
    /// The revision that wrote this version; `metadata.resourceVersion` in `json`.
    pub revision: Revision,
    /// The metadata that indexes and plans need.
    pub meta: Meta,
    /// The object as JSON.
    pub json: Bytes,
}

/// Facts of an object's metadata. They are read once, when a version is applied.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Meta {
    /// `metadata.uid`.
    pub uid: Arc<str>,
    /// `metadata.generation`; 0 when absent.
    pub generation: i64,
    /// Whether `metadata.deletionTimestamp` is set.
    pub deleting: bool,
    /// `metadata.labels`, sorted.
    pub labels: BTreeMap<Arc<str>, Arc<str>>,
    /// `metadata.ownerReferences`.
    pub owners: Vec<Owner>,
    /// `metadata.finalizers`.
    pub finalizers: Vec<Arc<str>>,
    /// `spec.nodeName` of a pod. `None` for other kinds and for a pod without a node.
    pub node: Option<Arc<str>>,
}

/// One `metadata.ownerReferences` entry.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Owner {
    /// The owner's `apiVersion`.
    #[serde(default)]
    pub api_version: Arc<str>,
    /// The owner's kind.
    #[serde(default)]
    pub kind: Arc<str>,
    /// The owner's name.
    #[serde(default)]
    pub name: Arc<str>,
    /// The owner's uid. Another object may later have the same name.
    #[serde(default)]
    pub uid: Arc<str>,
    /// Whether it is the managing controller.
    #[serde(default)]
    pub controller: bool,
    /// Whether a foreground deletion of the owner waits for this object.
    #[serde(default)]
    pub block_owner_deletion: bool,
}

/// The JSON of an object does not fit the requested type.
#[derive(Debug, thiserror::Error)]
#[error("object {key} cannot be read as {shape}")]
pub struct DecodeError {
    /// Which object.
    pub key: Key,
    /// The requested Rust type.
    pub shape: &'static str,
    /// The error of serde.
    #[source]
    pub source: serde_json::Error,
}

impl Object {
    /// Decodes the object as a typed kind, such as `Pod` of k8s-openapi. Cost: parses the JSON.
    ///
    /// # Errors
    /// [`DecodeError`] when the JSON does not fit the type.
    pub fn decode<T: DeserializeOwned>(&self) -> Result<T, DecodeError> {
        decode::stored(&self.json).map_err(|source| DecodeError {
            key: self.key.clone(),
            shape: std::any::type_name::<T>(),
            source,
        })
    }

    /// As [`Object::decode`], with null for the managed fields. They are half of most objects, and
    /// the dearer half to decode.
    ///
    /// # Errors
    /// [`DecodeError`] when the JSON does not fit the type.
    pub fn content<T: DeserializeOwned>(&self) -> Result<T, DecodeError> {
        let whole = self.raw();
        let Some(managed) = whole.get("metadata").and_then(|it| it.get("managedFields")) else {
            return self.decode();
        };
        let json = whole.replaced(&[(managed, b"null")]);
        decode::stored(&json).map_err(|source| DecodeError {
            key: self.key.clone(),
            shape: std::any::type_name::<T>(),
            source,
        })
    }

    /// As [`Object::decode`], for a type that has few of the fields. It passes over the others quickly.
    ///
    /// # Errors
    /// [`DecodeError`] when the JSON does not fit the type.
    pub fn select<'a, T: Deserialize<'a>>(&'a self) -> Result<T, DecodeError> {
        self.raw().decode().map_err(|source| DecodeError {
            key: self.key.clone(),
            shape: std::any::type_name::<T>(),
            source,
        })
    }

    /// The JSON, to find and replace parts of it.
    #[must_use]
    pub fn raw(&self) -> RawJson<'_> {
        RawJson::new(&self.json)
    }

    /// Decodes the object as a JSON value. Cost: parses the JSON.
    ///
    /// # Errors
    /// [`DecodeError`] when the stored bytes are not JSON.
    pub fn value(&self) -> Result<serde_json::Value, DecodeError> {
        self.decode()
    }

    /// The owner that manages this object, if any.
    #[must_use]
    pub fn controller(&self) -> Option<&Owner> {
        self.meta.owners.iter().find(|owner| owner.controller)
    }

    /// About how many bytes it needs in memory. Limits count these bytes.
    #[must_use]
    pub fn weight(&self) -> usize {
        self.json.len() + 512
    }
}

#[derive(Deserialize)]
struct Envelope {
    #[serde(default)]
    metadata: Metadata,
    #[serde(default)]
    spec: Spec,
}

#[derive(Deserialize, Default)]
#[serde(default, rename_all = "camelCase")]
struct Metadata {
    uid: Arc<str>,
    generation: i64,
    deletion_timestamp: Option<serde::de::IgnoredAny>,
    labels: Option<BTreeMap<Arc<str>, Arc<str>>>,
    owner_references: Option<Vec<Owner>>,
    finalizers: Option<Vec<Arc<str>>>,
}

#[derive(Deserialize, Default)]
#[serde(default, rename_all = "camelCase")]
struct Spec {
    node_name: Option<Arc<str>>,
}

#[derive(Deserialize)]
struct MetadataOnly {
    #[serde(default)]
    metadata: Metadata,
}

/// The only resource with an index over `spec.nodeName`.
pub(crate) const PODS: &str = "pods";

impl Meta {
    /// Reads the facts from an object's JSON.
    ///
    /// # Errors
    /// The error of serde when `json` is not an object with Kubernetes metadata.
    pub fn read(resource: &str, json: &[u8]) -> Result<Self, serde_json::Error> {
        let mut parser = serde_json::Deserializer::from_slice(json);
        let meta = Self::read_from(resource, &mut parser)?;
        parser.end().map(|()| meta)
    }

    /// As [`Meta::read`], from any reader of JSON.
    pub(crate) fn read_from<'a, D: Deserializer<'a>>(
        resource: &str,
        json: D,
    ) -> Result<Self, D::Error> {
        let (metadata, node) = if resource == PODS {
            let envelope = Envelope::deserialize(json)?;
            (
                envelope.metadata,
                envelope.spec.node_name.filter(|node| !node.is_empty()),
            )
        } else {
            (MetadataOnly::deserialize(json)?.metadata, None)
        };
        Ok(Self {
            uid: metadata.uid,
            generation: metadata.generation,
            deleting: metadata.deletion_timestamp.is_some(),
            labels: metadata.labels.unwrap_or_default(),
            owners: metadata.owner_references.unwrap_or_default(),
            finalizers: metadata.finalizers.unwrap_or_default(),
            node,
        })
    }
}
