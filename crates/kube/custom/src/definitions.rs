//! The kind CustomResourceDefinition.
//!
//! Schemas are kept out of k8s-openapi's types, which would turn every bound into a float.

mod expressions;
mod keywords;
mod restrictions;
mod spec;
mod structure;
mod versions;

use crate::schema::{list, text};
use jiff::Timestamp;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use pontoon_api::kind::{Refusal, Subresource};
use pontoon_api::kinds::{self, untyped};
use pontoon_api::validation::{Errors, Path};
use pontoon_api::{Admitted, Behaviour, Column, Descriptor, Kind, Part, Scope, Verb, reviews};
use serde_json::{Value, json};

/// The name that definitions are stored under.
pub const RESOURCE: &str = "customresourcedefinitions.apiextensions.k8s.io";

/// The kind.
pub static KIND: &dyn Kind = &Definitions;

static DESCRIPTOR: Descriptor = Descriptor {
    group: "apiextensions.k8s.io",
    version: "v1",
    kind: "CustomResourceDefinition",
    plural: "customresourcedefinitions",
    singular: "customresourcedefinition",
    short_names: &["crd", "crds"],
    categories: &["api-extensions"],
    scope: Scope::Cluster,
    verbs: Verb::ALL,
    subresources: &[Subresource::status("CustomResourceDefinition")],
    columns: &[
        Column::NAME,
        Column {
            kind: "date",
            ..Column::text("Created At", "When the CRD was created.")
        },
    ],
};

/// Every kind that is a part of the program: those of `api`, and this one.
pub fn built_in() -> impl Iterator<Item = &'static dyn Kind> {
    kinds::all().iter().copied().chain([
        KIND,
        &pontoon_api::usage::NODES,
        &pontoon_api::usage::PODS,
    ])
}

/// Whether these names belong to a built-in kind or to the cluster's own records.
#[must_use]
pub fn is_reserved(group: &str, plural: &str, kind: &str) -> bool {
    let mut known = built_in()
        .map(Kind::descriptor)
        .chain(reviews::all().iter().map(|review| &review.descriptor));
    group.rsplit('.').next() == Some("pontoon")
        || known.any(|known| known.group == group && (known.plural == plural || known.kind == kind))
}

struct Definitions;

impl Kind for Definitions {
    fn descriptor(&self) -> &Descriptor {
        &DESCRIPTOR
    }

    fn behaviour(&self) -> Behaviour {
        Behaviour {
            needs_version: true,
            ..Behaviour::USUAL
        }
    }

    fn unknown_fields(&self, body: &Value) -> Result<Vec<String>, Refusal> {
        Ok(decode(body.clone())?.1)
    }

    fn defaulted(&self, body: Value) -> Result<Value, Refusal> {
        Ok(decode(body)?.0)
    }

    fn create(&self, body: Value) -> Result<Admitted, Refusal> {
        let (mut object, _) = decode(body)?;
        object["status"] = json!({"acceptedNames": {"kind": "", "plural": ""}, "conditions": []});
        note_storage(&mut object);
        let errors = untyped::create(&DESCRIPTOR, &mut object)?;
        admit(object, None, errors)
    }

    fn update(&self, body: Value, current: &Value, part: Part) -> Result<Admitted, Refusal> {
        let (mut object, _) = decode(body)?;
        let errors = untyped::update(&DESCRIPTOR, &mut object, current, part)?;
        if part == Part::Main {
            note_storage(&mut object);
        }
        admit(object, Some(current), errors)
    }

    fn fields(&self, _: &Value) -> Vec<(&'static str, String)> {
        Vec::new()
    }

    fn field_names(&self) -> &'static [&'static str] {
        &[]
    }

    fn cells(&self, object: &Value, _: Timestamp) -> Vec<Value> {
        ["name", "creationTimestamp"]
            .map(|member| object["metadata"][member].clone())
            .into()
    }

    fn define(&self, definitions: &mut pontoon_api::schema::Definitions) -> String {
        definitions.kind::<CustomResourceDefinition>(&DESCRIPTOR)
    }
}

fn admit(object: Value, old: Option<&Value>, mut errors: Errors) -> Result<Admitted, Refusal> {
    spec::validate(&object, old, &mut errors);
    if errors.is_empty() {
        return Ok(Admitted {
            object,
            warnings: Vec::new(),
        });
    }
    errors.truncate(crate::limits::ERRORS);
    Err(Refusal::Invalid(errors))
}

/// The body with defaults and without unknown fields, and the paths of those.
fn decode(mut body: Value) -> Result<(Value, Vec<String>), Refusal> {
    let malformed = |why: String| untyped::malformed(&DESCRIPTOR, &why);
    let versions = body
        .pointer_mut("/spec/versions")
        .and_then(Value::as_array_mut)
        .into_iter()
        .flatten();
    let schemas: Vec<_> = versions
        .map(|version| {
            version
                .pointer_mut("/schema/openAPIV3Schema")
                .map(Value::take)
        })
        .collect();
    let (mut object, mut unknown) =
        untyped::reshape::<CustomResourceDefinition>(&body, &KIND.schema()).map_err(malformed)?;

    let spec = &mut object["spec"];
    for (index, schema) in schemas.into_iter().enumerate() {
        if let Some(mut schema) = schema.filter(|schema| !schema.is_null()) {
            let path = format!("spec.versions[{index}].schema.openAPIV3Schema");
            crate::schema::shape::whole_numbers(&mut schema);
            keywords::decode(&mut schema, &Path::new(&path), &mut unknown).map_err(malformed)?;
            spec["versions"][index]["schema"]["openAPIV3Schema"] = schema;
        }
    }
    let kind = text(&spec["names"]["kind"]).to_owned();
    if !kind.is_empty() {
        default(&mut spec["names"]["singular"], kind.to_lowercase());
        default(&mut spec["names"]["listKind"], format!("{kind}List"));
    }
    default(&mut spec["conversion"], json!({"strategy": "None"}));
    if let Some(service) = spec.pointer_mut("/conversion/webhook/clientConfig/service") {
        default(&mut service["port"], 443);
    }
    Ok((object, unknown))
}

fn default(place: &mut Value, value: impl Into<Value>) {
    if place.is_null() {
        *place = value.into();
    }
}

/// Adds the storage version to `status.storedVersions`.
fn note_storage(object: &mut Value) {
    let mut stored = list(&object["status"]["storedVersions"]).to_vec();
    let storage = list(&object["spec"]["versions"])
        .iter()
        .find(|version| version["storage"] == true);
    if let Some(storage) = storage.filter(|storage| !stored.contains(&storage["name"])) {
        stored.push(storage["name"].clone());
        object["status"]["storedVersions"] = stored.into();
    }
}
