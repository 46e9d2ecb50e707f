//! Schemas of the kinds' types, as an OpenAPI 3.0 document holds them: named as Kubernetes names them, with descriptions,
//! required fields, how lists and maps merge, and which kind a type is.
//!
//! Names, descriptions and types are k8s-openapi's. Merge rules, choices and defaults are those of the tree.

use super::{Field, Scalar, Schema, Zero, table};
use crate::kind::Descriptor;
use k8s_openapi::api::authentication::v1::TokenRequest;
use k8s_openapi::api::autoscaling::v1::Scale;
use k8s_openapi::api::core::v1::Binding;
use k8s_openapi::api::policy::v1::Eviction;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ListMeta, ObjectMeta};
use k8s_openapi::schemars::JsonSchema;
use k8s_openapi::schemars::generate::{SchemaGenerator, SchemaSettings};
use serde_json::{Map, Value, json};

/// What a reference to a definition begins with.
pub const REFERENCE: &str = "#/components/schemas/";

/// Types whose `name` k8s-openapi requires and Kubernetes does not.
const NAME_IS_OPTIONAL: [&str; 8] = [
    "ConfigMapEnvSource",
    "ConfigMapKeySelector",
    "ConfigMapProjection",
    "ConfigMapVolumeSource",
    "LocalObjectReference",
    "SecretEnvSource",
    "SecretKeySelector",
    "SecretProjection",
];

/// A set of types under definition, with everything they refer to.
#[derive(Debug)]
pub struct Definitions {
    generator: SchemaGenerator,
    kinds: Vec<(String, Value)>,
    lists: Map<String, Value>,
}

impl Definitions {
    /// None yet.
    #[must_use]
    pub fn new() -> Self {
        Self {
            generator: SchemaSettings::openapi3().into_generator(),
            kinds: Vec::new(),
            lists: Map::new(),
        }
    }

    /// Adds a type. Gives its name, such as `io.k8s.apimachinery.pkg.apis.meta.v1.Status`.
    pub fn add<T: JsonSchema>(&mut self) -> String {
        self.generator.subschema_for::<T>();
        T::schema_name().into_owned()
    }

    /// Adds the type of a kind's objects and that of their lists. Gives the name of the first; the second ends in `List`.
    pub fn kind<T: JsonSchema>(&mut self, descriptor: &Descriptor) -> String {
        let name = self.add::<T>();
        self.with_list(descriptor, name)
    }

    /// As [`Definitions::kind`], for a kind that brings its schema.
    pub fn custom(&mut self, descriptor: &Descriptor, name: String, schema: Value) -> String {
        self.add::<ObjectMeta>();
        self.lists.insert(name.clone(), schema);
        self.with_list(descriptor, name)
    }

    fn with_list(&mut self, descriptor: &Descriptor, name: String) -> String {
        let (group, version, kind) = (descriptor.group, descriptor.version, descriptor.kind);
        self.of_kind(&name, group, version, kind);
        let metadata = self.add::<ListMeta>();
        let list = format!("{name}List");
        let description = format!("{kind}List is a list of {kind} objects.");
        self.lists.insert(
            list.clone(),
            json!({
                "type": "object", "description": description, "required": ["items"],
                "properties": {
                    "apiVersion": {"type": "string", "description": "The versioned schema of this list."},
                    "items": {"type": "array", "description": "The objects.", "items": {"$ref": format!("{REFERENCE}{name}")}},
                    "kind": {"type": "string", "description": "The kind of this list."},
                    "metadata": {
                        "allOf": [{"$ref": format!("{REFERENCE}{metadata}")}],
                        "description": "Standard list metadata.",
                    },
                },
            }),
        );
        self.of_kind(&list, group, version, &format!("{kind}List"));
        name
    }

    /// Adds the type of a subresource's bodies, where that is another than its object's. Gives its name; `None` for kinds
    /// without a body.
    pub fn body(&mut self, group: &str, version: &str, kind: &str) -> Option<String> {
        let name = match (group, version, kind) {
            ("autoscaling", "v1", "Scale") => self.add::<Scale>(),
            ("policy", "v1", "Eviction") => self.add::<Eviction>(),
            ("", "v1", "Binding") => self.add::<Binding>(),
            ("authentication.k8s.io", "v1", "TokenRequest") => self.add::<TokenRequest>(),
            _ => return None,
        };
        self.of_kind(&name, group, version, kind);
        Some(name)
    }

    /// Notes that a type is that of a kind.
    pub fn of_kind(&mut self, name: &str, group: &str, version: &str, kind: &str) {
        let kind = json!({"group": group, "version": version, "kind": kind});
        let entry = (name.to_owned(), kind);
        if !self.kinds.contains(&entry) {
            self.kinds.push(entry);
        }
    }

    /// Every definition by its name, annotated.
    #[must_use]
    pub fn finish(mut self) -> Map<String, Value> {
        let mut definitions = self.generator.take_definitions(true);
        definitions.append(&mut self.lists);
        for (name, schema) in &mut definitions {
            optional_fields(name, schema);
            wide_types(name, schema);
            add_facts(name, schema);
        }
        // Clients join the documents of all groups, so a kind is named also where another embeds it.
        for name in definitions
            .keys()
            .filter(|name| name.starts_with("io.k8s.api."))
        {
            let mut kinds = table::kinds().iter();
            if let Some([api_version, kind, _]) =
                kinds.find(|it| it[2] == short(name) && it[0] != "*")
            {
                let (group, version) = api_version.rsplit_once('/').unwrap_or(("", api_version));
                self.of_kind(name, group, version, kind);
            }
        }
        for (name, kind) in self.kinds {
            let Some(schema) = definitions.get_mut(&name) else {
                continue;
            };
            match &mut schema["x-kubernetes-group-version-kind"] {
                Value::Array(kinds) => kinds.push(kind),
                none => *none = json!([kind]),
            }
        }
        definitions
    }
}

impl Default for Definitions {
    fn default() -> Self {
        Self::new()
    }
}

fn without_required(schema: &mut Value, field: &str) {
    if let Some(schema) = schema.as_object_mut()
        && let Some(Value::Array(required)) = schema.get_mut("required")
    {
        required.retain(|name| name != field);
        if required.is_empty() {
            schema.remove("required");
        }
    }
}

fn optional_fields(name: &str, schema: &mut Value) {
    // k8s-openapi requires every object's metadata; Kubernetes only where a manifest cannot do without.
    if name.starts_with("io.k8s.") && name != "io.k8s.api.core.v1.Event" {
        without_required(schema, "metadata");
    }
    let optional = name
        .strip_prefix("io.k8s.api.core.v1.")
        .is_some_and(|name| NAME_IS_OPTIONAL.contains(&name));
    if optional {
        without_required(schema, "name");
    }
}

/// Types that JSON writes in two ways: Kubernetes says so by `oneOf`.
fn wide_types(name: &str, schema: &mut Value) {
    let Some(schema) = schema.as_object_mut() else {
        return;
    };
    // Any value may stand there, such as the default or the `items` of a CRD's field.
    if name.starts_with("io.k8s.")
        && (name.ends_with(".v1.JSON") || name.contains(".JSONSchemaPropsOr"))
    {
        schema.retain(|keyword, _| keyword == "description");
    }
    if schema.remove("x-kubernetes-int-or-string").is_none() {
        return;
    }
    let types = if name.ends_with(".IntOrString") {
        schema.insert("format".into(), "int-or-string".into());
        json!([{"type": "integer"}, {"type": "string"}])
    } else {
        json!([{"type": "string"}, {"type": "number"}])
    };
    schema.insert("oneOf".into(), types);
}

/// `meta.v1.ObjectMeta` of `io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta`: how the table names types.
fn short(name: &str) -> &str {
    name.rmatch_indices('.')
        .nth(2)
        .map_or(name, |(at, _)| &name[at + 1..])
}

/// Writes what the table says of a type and its fields.
fn add_facts(name: &str, schema: &mut Value) {
    let Some(object) = table::structure(short(name)).filter(|_| name.starts_with("io.k8s.")) else {
        return;
    };
    if object.atomic {
        schema["x-kubernetes-map-type"] = "atomic".into();
    }
    for field in object.fields() {
        let place = schema
            .get_mut("properties")
            .and_then(|all| all.get_mut(&*field.name));
        if let Some(Value::Object(place)) = place {
            annotate(place, field);
        }
    }
}

/// Of a list or map it is the items that take one of the values.
fn choose(place: &mut Map<String, Value>, values: &str) {
    let inner = if place.contains_key("items") {
        "items"
    } else {
        "additionalProperties"
    };
    let place = match place.get_mut(inner) {
        Some(Value::Object(items)) => items,
        _ => place,
    };
    let values = values.split(',').map(|it| it.replace('~', " "));
    place.insert("enum".into(), values.collect());
}

fn annotate(place: &mut Map<String, Value>, field: &Field) {
    if matches!(field.schema, Schema::List(_)) {
        place.insert("x-kubernetes-list-type".into(), "atomic".into());
    }
    // Tools that merge lists take the default for a key that an item lacks.
    let zero = match field.schema {
        Schema::Scalar(Scalar::Text) => Some(json!("")),
        Schema::Scalar(Scalar::Flag) => Some(json!(false)),
        Schema::Scalar(Scalar::Int32 | Scalar::Int64) => Some(json!(0)),
        _ => None,
    };
    if let Some(default) = (field.default.clone()).or(zero.filter(|_| field.zero == Zero::Written))
    {
        place.insert("default".into(), default);
    }
    for (name, value) in table::facts(field.facts) {
        let extension = format!("x-kubernetes-{name}");
        match name {
            "default" => {}
            "enum" => choose(place, value),
            "list-map-keys" => _ = place.insert(extension, value.split(',').collect()),
            _ => _ = place.insert(extension, value.into()),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::kinds;

    fn all() -> Map<String, Value> {
        let mut definitions = Definitions::new();
        for kind in kinds::all() {
            kind.define(&mut definitions);
            for part in kind.descriptor().subresources {
                let group = part.group.unwrap_or(kind.descriptor().group);
                let version = part.version.unwrap_or(kind.descriptor().version);
                definitions.body(group, version, part.kind);
            }
        }
        definitions.finish()
    }

    #[test]
    fn fields_have_types_descriptions_and_merge_keys() {
        let all = all();
        let containers = &all["io.k8s.api.core.v1.PodSpec"]["properties"]["containers"];
        assert_eq!(containers["type"], "array");
        assert_eq!(containers["x-kubernetes-patch-merge-key"], "name");
        assert_eq!(containers["x-kubernetes-patch-strategy"], "merge");
        assert_eq!(containers["x-kubernetes-list-map-keys"], json!(["name"]));
        assert_eq!(
            containers["items"]["$ref"],
            "#/components/schemas/io.k8s.api.core.v1.Container"
        );
        let strategy = &all["io.k8s.api.apps.v1.DeploymentSpec"]["properties"]["strategy"];
        assert_eq!(strategy["x-kubernetes-patch-strategy"], "retainKeys");
        assert!(strategy["description"].as_str().unwrap().len() > 20);
        assert_eq!(
            all["io.k8s.api.apps.v1.Deployment"]["x-kubernetes-group-version-kind"],
            json!([{"group": "apps", "version": "v1", "kind": "Deployment"}])
        );
        assert_eq!(
            all["io.k8s.api.core.v1.LocalObjectReference"]["x-kubernetes-map-type"],
            "atomic"
        );
    }

    #[test]
    fn what_kubernetes_does_not_require_is_not_required() {
        let all = all();
        assert_eq!(all["io.k8s.api.core.v1.Pod"].get("required"), None);
        let mut apps = Definitions::new();
        kinds::by_kind("apps/v1", "StatefulSet")
            .unwrap()
            .define(&mut apps);
        let claim = &apps.finish()["io.k8s.api.core.v1.PersistentVolumeClaim"];
        assert_eq!(claim.get("required"), None);
        assert_eq!(
            claim["x-kubernetes-group-version-kind"][0]["kind"],
            "PersistentVolumeClaim"
        );
        assert_eq!(
            all["io.k8s.api.core.v1.SecretKeySelector"]["required"],
            json!(["key"])
        );
        assert_eq!(
            all["io.k8s.api.core.v1.Event"]["required"],
            json!(["involvedObject", "metadata"])
        );
    }

    #[test]
    fn every_reference_is_defined_and_every_list_says_how_it_merges() {
        let all = all();
        let text = Value::Object(all.clone()).to_string();
        for reference in text.split(REFERENCE).skip(1) {
            let name = reference.split('"').next().unwrap();
            assert!(all.contains_key(name), "{name}");
        }
        for (name, schema) in all.iter().filter(|(name, _)| !name.ends_with("List")) {
            let fields = schema["properties"].as_object().into_iter().flatten();
            for (field, schema) in fields.filter(|(_, schema)| schema["type"] == "array") {
                let known = schema.get("x-kubernetes-list-type").is_some();
                assert!(known, "{name} {field}");
            }
        }
    }

    #[test]
    fn the_table_has_the_fields_of_k8s_openapis_types() {
        for (name, schema) in all().iter().filter(|(name, _)| !name.ends_with("List")) {
            let Some(properties) = schema["properties"].as_object() else {
                continue;
            };
            let object = table::structure(short(name)).unwrap_or_else(|| panic!("no type {name}"));
            let mut theirs: Vec<&str> = properties.keys().map(String::as_str).collect();
            theirs.sort_unstable();
            let ours: Vec<&str> = object.fields().iter().map(|field| &*field.name).collect();
            assert_eq!(ours, theirs, "{name}");
        }
    }

    #[test]
    fn choices_are_published_and_lists_have_them_by_item() {
        let all = all();
        let families = &all["io.k8s.api.core.v1.ServiceSpec"]["properties"]["ipFamilies"];
        assert_eq!(families["items"]["enum"], json!(["", "IPv4", "IPv6"]));
        let policy = &all["io.k8s.api.core.v1.PodSpec"]["properties"]["restartPolicy"];
        assert_eq!(policy["enum"], json!(["Always", "Never", "OnFailure"]));
        let request = &all["io.k8s.api.certificates.v1.CertificateSigningRequestSpec"];
        assert_eq!(
            request["properties"]["usages"]["items"]["enum"][1],
            "cert sign"
        );
    }

    #[test]
    fn the_key_of_a_list_has_its_default() {
        let port = &all()["io.k8s.api.core.v1.ServicePort"]["properties"];
        assert_eq!(port["protocol"]["default"], "TCP");
    }

    #[test]
    fn quantities_and_ports_are_texts_or_numbers() {
        let all = all();
        let wide = |name: &str| all[name]["oneOf"].as_array().unwrap().len();
        assert_eq!(wide("io.k8s.apimachinery.pkg.api.resource.Quantity"), 2);
        assert_eq!(wide("io.k8s.apimachinery.pkg.util.intstr.IntOrString"), 2);
    }
}
