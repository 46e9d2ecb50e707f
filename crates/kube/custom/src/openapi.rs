//! The schema of a custom kind as OpenAPI documents publish it.

use crate::kind::CustomKind;
use crate::schema::{EMBEDDED, INT_OR_STRING, PRESERVE, each_node, list};
use pontoon_api::schema::REFERENCE;
use pontoon_api::{Descriptor, Kind as _};
use serde_json::{Map, Value, json};

const METADATA: &str = "io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta";

/// The name of a kind's schema, such as `com.example.v1.Widget`.
#[must_use]
pub fn name(descriptor: &Descriptor) -> String {
    let parts = descriptor
        .group
        .rsplit('.')
        .chain([descriptor.version, descriptor.kind]);
    parts.collect::<Vec<_>>().join(".")
}

/// For OpenAPI 3.0: all that the author wrote, and the members that every object has.
pub(crate) fn version3(kind: &CustomKind) -> Value {
    let metadata = json!({"allOf": [{"$ref": format!("{REFERENCE}{METADATA}")}]});
    let mut root = kind.version().source();
    each_node(&mut root, &mut |node| {
        if node[INT_OR_STRING] == true && node["anyOf"].is_null() {
            node["anyOf"] = json!([{"type": "integer"}, {"type": "string"}]);
        }
        if node[EMBEDDED] == true {
            standard_members(node, &metadata);
        }
    });
    standard_members(&mut root, &metadata);
    if !kind.field_names().is_empty() {
        let fields = kind
            .field_names()
            .iter()
            .map(|name| json!({"fieldPath": name}));
        root["x-kubernetes-selectable-fields"] = fields.collect();
    }
    root
}

/// For Swagger 2.0, which has no nulls and no alternatives. Clients validate by it, so it says
/// nothing where it cannot say the truth.
#[must_use]
pub fn version2(kind: &CustomKind) -> Value {
    let metadata = json!({"$ref": format!("#/definitions/{METADATA}")});
    let mut root = kind.version().source();
    if root[PRESERVE] == true {
        root = json!({"type": "object"});
    } else {
        each_node(&mut root, &mut |node| {
            loosen(node);
            if node[EMBEDDED] == true && node["type"] == "object" {
                standard_members(node, &metadata);
            }
        });
        standard_members(&mut root, &metadata);
    }
    let names = kind.descriptor();
    root["x-kubernetes-group-version-kind"] =
        json!([{"group": names.group, "version": names.version, "kind": names.kind}]);
    root
}

fn loosen(node: &mut Value) {
    let is_open = node["nullable"] == true || node[PRESERVE] == true;
    let is_never_null =
        |name: &&Value| node["properties"][name.as_str().unwrap_or("")]["nullable"] != true;
    let required: Vec<Value> = list(&node["required"])
        .iter()
        .filter(is_never_null)
        .cloned()
        .collect();
    let Some(keywords): Option<&mut Map<_, _>> = node.as_object_mut() else {
        return;
    };
    keywords.retain(|keyword, _| match keyword.as_str() {
        "allOf" | "anyOf" | "oneOf" | "not" | "nullable" | "default" | "required" => false,
        "type" | "items" | "properties" => !is_open,
        _ => true,
    });
    if !required.is_empty() {
        keywords.insert("required".into(), required.into());
    }
}

fn standard_members(node: &mut Value, metadata: &Value) {
    let members = &mut node["properties"];
    members["apiVersion"] = json!({"type": "string", "description": "APIVersion defines the group and version of this object."});
    members["kind"] = json!({"type": "string", "description": "Kind is the type of this object."});
    members["metadata"] = metadata.clone();
    members["metadata"]["description"] = "Standard object's metadata.".into();
}
