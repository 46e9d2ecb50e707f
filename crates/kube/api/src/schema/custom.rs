//! The tree of a custom kind, made from the structural schema in its definition.

use super::{Field, Scalar, Schema, Zero, table};
use serde_json::{Value, json};

const PRESERVE: &str = "x-kubernetes-preserve-unknown-fields";

impl Schema {
    /// The tree of an `openAPIV3Schema`. The root and every embedded resource get `apiVersion`,
    /// `kind` and the usual `metadata`. What the schema does not say, or says wrongly, is
    /// [`Self::Any`].
    #[must_use]
    pub fn from_openapi(schema: &Value) -> Self {
        object(schema, resource_fields())
    }

    /// The tree of a kind of which only the metadata is known.
    #[must_use]
    pub fn untyped() -> Self {
        Self::from_openapi(&json!({PRESERVE: true}))
    }
}

fn node(schema: &Value) -> Schema {
    match schema["type"].as_str() {
        _ if schema["x-kubernetes-int-or-string"] == true => Schema::Scalar(Scalar::IntOrText),
        _ if schema["x-kubernetes-embedded-resource"] == true => object(schema, resource_fields()),
        Some("string") => Schema::Scalar(Scalar::Text),
        Some("boolean") => Schema::Scalar(Scalar::Flag),
        Some("integer") => Schema::Scalar(Scalar::Int64),
        Some("number") => Schema::Scalar(Scalar::Float),
        Some("object") => object(schema, Vec::new()),
        Some("array") => {
            let keys = schema["x-kubernetes-list-map-keys"]
                .as_array()
                .into_iter()
                .flatten();
            let keys = keys.filter_map(Value::as_str).map(str::to_owned).collect();
            Schema::list(
                node(&schema["items"]),
                schema["x-kubernetes-list-type"].as_str(),
                keys,
            )
        }
        _ => Schema::Any,
    }
}

/// `fixed` takes the place of the properties with the same names.
fn object(schema: &Value, fixed: Vec<Field>) -> Schema {
    let properties = schema["properties"].as_object().into_iter().flatten();
    let mut fields: Vec<Field> = properties
        .filter(|(name, _)| !fixed.iter().any(|field| field.name == **name))
        .map(|(name, property)| Field {
            default: property.get("default").cloned(),
            ..field(name, node(property))
        })
        .collect();
    fields.extend(fixed);
    let others = match &schema["additionalProperties"] {
        values @ Value::Object(_) => Some(node(values)),
        any if *any == true || schema[PRESERVE] == true || fields.is_empty() => Some(Schema::Any),
        _ => None,
    };
    Schema::object(fields, others, schema["x-kubernetes-map-type"].as_str())
}

fn resource_fields() -> Vec<Field> {
    let metadata = table::structure("meta.v1.ObjectMeta").map_or(Schema::Any, Schema::Object);
    vec![
        field("apiVersion", Schema::Scalar(Scalar::Text)),
        field("kind", Schema::Scalar(Scalar::Text)),
        field("metadata", metadata),
    ]
}

fn field(name: &str, schema: Schema) -> Field {
    Field {
        name: name.to_owned().into(),
        schema,
        zero: Zero::Distinct,
        default: None,
        is_always_written: false,
        number: 0,
        facts: "",
    }
}
