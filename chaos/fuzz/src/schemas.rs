//! The schema of a CustomResourceDefinition, and an object that it checks.

use crate::bodies::admit;
use crate::texts;
use pontoon_api::Revision;
use pontoon_custom::{Definition, definitions};
use serde_json::{Value, json};
use std::sync::Arc;

/// The input is an array of a schema and a value. Names stay the same, because each is kept for good.
pub(crate) fn check(input: &[u8]) -> bool {
    let Ok([schema, spec]) = serde_json::from_slice::<[Value; 2]>(input) else {
        return false;
    };
    let schema = json!({"openAPIV3Schema": {"type": "object", "properties": {"spec": schema}}});
    let manifest = json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": "widgets.example.test"},
        "spec": {
            "group": "example.test", "scope": "Cluster",
            "names": {"kind": "Widget", "plural": "widgets"},
            "versions": [{"name": "v1", "served": true, "storage": true, "schema": schema}],
        },
    });
    let Ok(mut admitted) = definitions::KIND.create(manifest) else {
        return false;
    };
    admitted.object["status"]["conditions"] = json!([{"type": "Established", "status": "True"}]);
    let definition = Definition::read(&admitted.object.to_string().into(), Revision(1));
    let definition = Arc::new(definition.expect("an admitted definition can be read"));
    let kind = definition.storage().expect("it has a stored version");
    let _ = kind.schema();
    let widget = json!({
        "apiVersion": "example.test/v1", "kind": "Widget", "metadata": {"name": "w"}, "spec": spec,
    });
    admit(&*kind, &widget).is_some()
}

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let formats = [
        ("date-time", "2024-01-01T02:00:00+02:00"),
        ("duration", "1h30m"),
        ("byte", "aGk="),
        ("uuid", "00000000-0000-4000-8000-000000000000"),
        ("cidr", "192.0.2.0/24"),
        ("hostname", "a.example.test"),
        ("mac", "02:00:00:00:00:01"),
    ];
    let item = json!({"type": "object", "required": ["k"], "properties": {
        "k": {"type": "string", "enum": ["a", "b"]}, "n": {"type": "integer", "default": 1},
    }});
    let rule = json!({
        "rule": "self.all(k, self[k] >= 0) && size(self) >= size(oldSelf)",
        "messageExpression": "'of ' + string(size(self))", "reason": "FieldValueInvalid",
    });
    let others = [
        json!([{"type": "string", "pattern": "^a+(b|c)?$", "minLength": 1, "maxLength": 9}, "ab"]),
        json!([{"type": "number", "minimum": 0, "maximum": 9, "exclusiveMaximum": true, "multipleOf": 0.5}, 2]),
        json!([{"type": "integer", "format": "int32", "multipleOf": 2, "nullable": true,
            "oneOf": [{"minimum": 1}, {"maximum": -1}], "allOf": [{"not": {"enum": [6]}}]}, 4]),
        json!([{"type": "array", "items": item, "maxItems": 4, "x-kubernetes-list-type": "map",
            "x-kubernetes-list-map-keys": ["k"]}, [{"k": "a"}, {"k": "b", "n": 2}]]),
        json!([{"type": "object", "additionalProperties": {"type": "integer"}, "maxProperties": 4,
            "x-kubernetes-map-type": "atomic", "x-kubernetes-validations": [rule]}, {"a": 1}]),
        json!([{"x-kubernetes-int-or-string": true,
            "anyOf": [{"type": "integer"}, {"type": "string"}]}, "50%"]),
        json!([{"type": "object", "x-kubernetes-embedded-resource": true,
            "x-kubernetes-preserve-unknown-fields": true},
            {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a", "labels": {"b": "c"}}}]),
    ];
    let formats = formats.map(|(format, text)| json!([{"type": "string", "format": format}, text]));
    texts(formats.into_iter().chain(others))
}
