//! Other shapes of objects: rows of a Table for people, and metadata alone for collectors.

use super::negotiate::Shape;
use crate::error::VerbError;
use jiff::Timestamp;
use pontoon_api::kinds::duration::since;
use pontoon_api::{Column, KindRef};
use serde::Serialize;
use serde_json::{Value, json};

/// Which part of each object a Table's rows carry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Include {
    /// Nothing.
    None,
    /// PartialObjectMetadata: what kubectl needs to name rows.
    Metadata,
    /// The object.
    Object,
}

impl Include {
    /// Reads the query parameter `includeObject`.
    ///
    /// # Errors
    /// 400 for another word.
    fn parse(text: Option<&str>) -> Result<Self, VerbError> {
        match text {
            None | Some("Metadata") => Ok(Self::Metadata),
            Some("None") => Ok(Self::None),
            Some("Object") => Ok(Self::Object),
            Some(other) => Err(VerbError::BadRequest(format!(
                "unrecognized includeObject value: {other:?}"
            ))),
        }
    }
}

const SCALE: [Column; 4] = [
    Column::NAME,
    Column::integer("Desired", "How many replicas there should be."),
    Column::integer("Available", "How many replicas there are."),
    Column::AGE,
];

/// How a Table is made.
#[derive(Clone)]
pub(super) struct Maker {
    pub kind: KindRef,
    shape: Shape,
    version: &'static str,
    include: Include,
    pub now: Timestamp,
}

impl Maker {
    /// For answers of a shape; `include` is the query parameter `includeObject`.
    ///
    /// # Errors
    /// 400 for a word it cannot be.
    pub(super) fn new(
        kind: KindRef,
        shape: Shape,
        include: Option<&str>,
        now: Timestamp,
    ) -> Result<Self, VerbError> {
        Ok(Self {
            kind,
            shape,
            version: match shape {
                Shape::Object => "v1",
                Shape::Table(version) | Shape::Partial(version) => version,
            },
            include: Include::parse(include)?,
            now,
        })
    }

    /// A Table of objects. `columns` is whether the definitions are sent: once is enough in a
    /// watch.
    pub(super) fn table<'a>(
        &self,
        objects: impl Iterator<Item = &'a Value>,
        metadata: Value,
        columns: bool,
    ) -> Value {
        let rows = objects.map(|object| self.row_of(object));
        let definitions = if columns {
            Self::columns(self.kind.descriptor().columns)
        } else {
            Value::Null
        };
        self.of(definitions, rows.collect(), metadata)
    }

    /// One object in the shape asked for. A Table gets `revision` as its own.
    pub(super) fn one(&self, object: Value, revision: impl Serialize, columns: bool) -> Value {
        match self.shape {
            Shape::Object => object,
            Shape::Partial(version) => partial(&object, version),
            Shape::Table(_) => {
                let metadata = json!({"resourceVersion": revision});
                self.table([&object].into_iter(), metadata, columns)
            }
        }
    }

    /// The row of one object.
    pub(super) fn row_of(&self, object: &Value) -> Value {
        self.row(object, self.kind.cells(object, self.now))
    }

    /// A Table of the `scale` of an object, which has columns of its own.
    pub(super) fn scale(&self, scale: &Value) -> Value {
        let made = scale["metadata"]["creationTimestamp"].as_str();
        let age = since(made.and_then(|time| time.parse().ok()), self.now);
        let cells = vec![
            scale["metadata"]["name"].clone(),
            scale["spec"]["replicas"].clone(),
            scale["status"]["replicas"].clone(),
            age.into(),
        ];
        let metadata = json!({"resourceVersion": scale["metadata"]["resourceVersion"]});
        let rows = vec![self.row(scale, cells)];
        self.of(Self::columns(&SCALE), rows, metadata)
    }

    fn of(&self, definitions: Value, rows: Vec<Value>, metadata: Value) -> Value {
        json!({
            "kind": "Table", "apiVersion": format!("meta.k8s.io/{}", self.version), "metadata": metadata,
            "columnDefinitions": definitions, "rows": rows,
        })
    }

    fn columns(columns: &[Column]) -> Value {
        columns
            .iter()
            .map(|column| {
                json!({
                    "name": column.name, "type": column.kind, "format": column.format,
                    "description": column.description, "priority": column.priority,
                })
            })
            .collect()
    }

    fn row(&self, object: &Value, cells: Vec<Value>) -> Value {
        let mut row = Value::from_iter([("cells", cells)]);
        match self.include {
            Include::None => {}
            Include::Metadata => row["object"] = partial(object, self.version),
            Include::Object => row["object"] = object.clone(),
        }
        row
    }
}

/// The metadata of an object, alone.
pub(super) fn partial(object: &Value, version: &str) -> Value {
    json!({
        "kind": "PartialObjectMetadata", "apiVersion": format!("meta.k8s.io/{version}"),
        "metadata": object["metadata"],
    })
}

/// A list of such.
pub(super) fn partial_list<'a>(
    objects: impl Iterator<Item = &'a Value>,
    metadata: Value,
    version: &str,
) -> Value {
    let items: Vec<Value> = objects.map(|object| partial(object, version)).collect();
    json!({
        "kind": "PartialObjectMetadataList", "apiVersion": format!("meta.k8s.io/{version}"),
        "metadata": metadata, "items": items,
    })
}
