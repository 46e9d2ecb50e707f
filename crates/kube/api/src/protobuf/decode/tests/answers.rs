//! What the server writes, against the decoder and against bytes that Go wrote.

use super::encoder::{envelope, field, sample};
use super::{captured, read};
use crate::protobuf::encode::{EncodeError, encode};
use crate::schema;
use serde_json::{Value, json};
use std::fs;
use std::path::Path;

/// The files `NAME.json` and `NAME.pb` of the kinds that the schema has.
fn fixtures(directory: &Path) -> Vec<(Value, Vec<u8>)> {
    let mut pairs = Vec::new();
    for [version, kind, _] in schema::kinds() {
        let prefix = match *version {
            "v1" | "*" => "core.v1".to_owned(),
            other => other.replace('/', "."),
        };
        let path = directory.join(format!("{prefix}.{kind}.json"));
        if path.exists() {
            let object = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
            pairs.push((object, fs::read(path.with_extension("pb")).unwrap()));
        }
    }
    assert!(!pairs.is_empty(), "no fixture in {}", directory.display());
    pairs
}

/// `PROTOBUF_FIXTURES` adds Kubernetes' own fixtures: see `testdata/README.md`.
#[test]
fn an_answer_means_what_go_writes_for_the_same_object() {
    let mut pairs = captured::pairs();
    if let Some(directories) = std::env::var_os("PROTOBUF_FIXTURES") {
        pairs.extend(std::env::split_paths(&directories).flat_map(|it| fixtures(&it)));
    }
    for (object, by_go) in pairs {
        let kind = format!("{} {}", object["apiVersion"], object["kind"]);
        let own = encode(&object).unwrap_or_else(|error| panic!("{kind}: {error}"));
        assert_eq!(read(&own), read(&by_go), "{kind}");
        // Go also writes the zero values that JSON leaves out.
        let same = if own == by_go { "bytes" } else { "meaning" };
        println!("same {same}: {kind}");
    }
}

#[test]
fn an_answer_has_every_field_of_every_kind() {
    for [version, kind, _] in schema::kinds() {
        let version = if *version == "*" { "v1" } else { version };
        let object = sample(version, kind);
        assert_eq!(read(&encode(&object).unwrap()), object, "{kind}");
    }
}

#[test]
fn zeros_and_empty_structures_behind_pointers_are_written() {
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"labels": {"a": ""}}, "spec": {
        "priority": 0, "enableServiceLinks": false, "volumes": [{"name": "v", "emptyDir": {}}],
    }});
    assert_eq!(read(&encode(&pod).unwrap()), pod);
}

#[test]
fn each_alternative_in_the_schema_of_a_crd_is_written() {
    let crd = |schema: &Value| {
        let versions = json!([{"schema": {"openAPIV3Schema": schema}}]);
        encode(&json!({
            "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
            "spec": {"versions": versions},
        }))
        .unwrap()
    };
    let schema = json!({
        "additionalProperties": false, "additionalItems": true, "items": [{"maximum": 3}],
        "dependencies": {"a": ["b"]}, "enum": [null, 0, "x"],
    });
    let found = read(&crd(&schema));
    assert_eq!(
        found["spec"]["versions"][0]["schema"]["openAPIV3Schema"],
        schema
    );
    let allowed = field(30, &[0x08, 1, 0x12, 0]);
    let bytes = crd(&json!({"additionalProperties": {}}));
    assert!(bytes.windows(allowed.len()).any(|it| it == allowed));
}

#[test]
fn a_list_has_its_metadata_and_items_without_envelopes() {
    let long = "n".repeat(20_000);
    for (version, kind, metadata, items) in [
        ("v1", "ConfigMapList", 1, 2),
        ("meta.k8s.io/v1", "PartialObjectMetadataList", 1, 2),
        ("meta.k8s.io/v1beta1", "PartialObjectMetadataList", 2, 1),
    ] {
        let list = json!({
            "apiVersion": version, "kind": kind, "metadata": {"resourceVersion": "7"},
            "items": [{"kind": "ConfigMap", "metadata": {"name": "a"}}, {"metadata": {"name": long}}],
        });
        let item = |name: &str| field(items, &field(1, &field(1, name.as_bytes())));
        let raw = [field(metadata, &field(2, b"7")), item("a"), item(&long)].concat();
        assert_eq!(encode(&list).unwrap(), envelope(version, kind, &raw));
    }
}

#[test]
fn what_protobuf_cannot_hold_is_an_error() {
    let unknown = |name: &str| EncodeError::UnknownField(name.into());
    let mistyped = |name: &str| EncodeError::WrongType(name.into());
    for (kind, spec, error) in [
        ("Gadget", json!({}), EncodeError::Kind("Gadget".into())),
        ("Pod", json!({"x": 1}), unknown("x")),
        ("Pod", json!({"priority": u32::MAX}), mistyped("priority")),
        ("Pod", json!({"volumes": {}}), mistyped("volumes")),
    ] {
        let object = json!({"apiVersion": "v1", "kind": kind, "spec": spec});
        assert_eq!(encode(&object), Err(error));
    }
}
