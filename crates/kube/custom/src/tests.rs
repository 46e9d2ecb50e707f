//! What recorded scenes cannot show: limits, reserved names, and answers of webhooks.
#![allow(clippy::unwrap_used)]

use crate::{Definition, definitions::KIND};
use pontoon_api::{Admitted, KindRef, Part, Revision, kind::Refusal};
use serde_json::{Value, json};
use std::sync::Arc;

fn manifest(spec: &Value) -> Value {
    let status = json!({"type": "string", "default": "Pending"});
    let schema = json!({"openAPIV3Schema": {"type": "object", "properties": {"spec": spec, "status": status}}});
    json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": "widgets.example.com"},
        "spec": {
            "group": "example.com", "scope": "Cluster",
            "names": {"kind": "Widget", "plural": "widgets"},
            "versions": [
                {"name": "v1", "served": true, "storage": true, "schema": schema, "subresources": {"status": {}}},
                {"name": "v2", "served": true, "storage": false, "schema": schema},
            ],
        },
    })
}

fn definition(spec: &Value) -> Arc<Definition> {
    let mut object = KIND.create(manifest(spec)).unwrap().object;
    object["status"]["conditions"] = json!([{"type": "Established", "status": "True"}]);
    Arc::new(Definition::read(&object.to_string().into(), Revision(1)).unwrap())
}

fn kind(spec: &Value) -> KindRef {
    definition(spec).storage().unwrap()
}

fn widget(spec: impl Into<Value>) -> Value {
    let metadata = json!({"name": "w", "finalizers": ["widgets.example.com"]});
    json!({"apiVersion": "example.com/v1", "kind": "Widget", "metadata": metadata, "spec": spec.into()})
}

#[track_caller]
fn refused(result: Result<Admitted, Refusal>, words: &str) {
    let told = format!("{:?}", result.map(drop).unwrap_err());
    assert!(told.contains(words), "{told}");
}

#[test]
fn no_definition_takes_the_name_of_a_built_in_kind_or_a_record() {
    for name in [
        "leases.coordination.k8s.io",
        "deployments.apps",
        "members.pontoon",
        "a.b.pontoon",
    ] {
        let (plural, group) = name.split_once('.').unwrap();
        let mut body = manifest(&json!({"type": "string"}));
        body["metadata"]["name"] = name.into();
        body["spec"]["group"] = group.into();
        body["spec"]["names"]["plural"] = plural.into();
        refused(KIND.create(body), "the cluster itself uses this name");
    }
}

#[test]
fn the_members_of_a_version_must_fit_each_other() {
    let with = |changes: Value| {
        let mut body = manifest(&json!({"type": "string"}));
        for (name, value) in changes.as_object().unwrap() {
            body["spec"]["versions"][1][name] = value.clone();
        }
        KIND.create(body)
    };
    refused(with(json!({"storage": true})), "the storage version v2");
    let selectable = json!({"schema": null, "selectableFields": [{"jsonPath": ".spec"}]});
    refused(with(selectable), "needs a schema");
    let schema = json!({"openAPIV3Schema": {"type": "object", "default": {}}});
    refused(with(json!({"schema": schema})), "default.kind");
}

#[test]
fn defaults_that_multiply_are_refused() {
    let mut node = json!({"type": "string"});
    for _ in 0..10 {
        let items = json!({"type": "object", "properties": {"a": node}});
        node = json!({"type": "array", "default": vec![json!({}); 100], "items": items});
    }
    refused(
        kind(&node).create(widget(Value::Null)),
        "its defaults take more than",
    );
}

#[test]
fn branches_that_multiply_the_work_end_in_a_refusal() {
    let kind = kind(&json!({"type": "string", "anyOf": vec![json!({"minLength": 1}); 10_000]}));
    kind.create(widget("short")).unwrap();
    refused(
        kind.create(widget("a".repeat(1 << 20))),
        "validation takes more than",
    );
}

#[test]
fn patterns_neither_backtrack_nor_explode() {
    let pattern = |pattern: &str| json!({"type": "string", "pattern": pattern});
    refused(
        kind(&pattern("^(a+)+$")).create(widget("a".repeat(200) + "b")),
        "should match",
    );
    refused(
        KIND.create(manifest(&pattern("((a{1000}){1000}){1000}"))),
        "invalid regular expression",
    );
}

#[test]
fn items_of_a_keyed_list_are_compared_with_their_earlier_selves() {
    let size = json!({"type": "integer", "maximum": 5, "x-kubernetes-validations": [{"rule": "self >= oldSelf"}]});
    let kind = kind(&json!({
        "type": "array", "x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["id"],
        "items": {"type": "object", "required": ["id"], "properties": {"id": {"type": "integer"}, "size": size}},
    }));
    let of = |items: [(u8, u8); 2]| widget(items.map(|(id, size)| json!({"id": id, "size": size})));
    let update = |items| kind.update(of(items), &of([(1, 9), (2, 2)]), Part::Main);
    update([(2, 3), (1, 9)]).unwrap();
    refused(update([(2, 1), (1, 9)]), "failed rule");
    refused(update([(2, 2), (1, 10)]), "less than or equal to 5");
}

#[test]
fn a_new_object_has_the_default_status_and_not_the_one_that_was_sent() {
    let mut body = widget("a");
    body["status"] = "Ready".into();
    let created = kind(&json!({"type": "string"})).create(body).unwrap();
    assert_eq!(created.object["status"], "Pending");
}

#[test]
fn a_new_schema_interns_nothing() {
    let [one, other] = ["string", "integer"].map(|name| kind(&json!({"type": name})).descriptor());
    assert!(std::ptr::eq(one, other));
}

#[test]
fn a_conversion_webhook_cannot_change_which_object_it_is() {
    let definition = definition(&json!({"type": "string"}));
    let review = definition.review(vec![widget("a")], "example.com/v2");
    let mut object = widget("b");
    object["apiVersion"] = "example.com/v2".into();
    let answered = |pointer: &str, value: Value| {
        let mut response = json!({"uid": review["request"]["uid"], "result": {"status": "Success"}, "convertedObjects": [object]});
        *response.pointer_mut(pointer).unwrap() = value;
        definition.converted(&review, &json!({"response": response}))
    };
    assert_eq!(
        answered("/convertedObjects/0/metadata/finalizers", json!([])),
        Ok(vec![object.clone()])
    );
    for pointer in [
        "",
        "/uid",
        "/result",
        "/convertedObjects",
        "/convertedObjects/0",
        "/convertedObjects/0/kind",
        "/convertedObjects/0/metadata/name",
    ] {
        assert!(answered(pointer, json!("other")).is_err(), "{pointer}");
    }
}

#[test]
fn a_stored_definition_keeps_its_mistake_and_gets_no_other() {
    const FIELDS: &str = "/spec/versions/0/schema/openAPIV3Schema/properties";
    let faulty =
        json!({"x-kubernetes-int-or-string": true, "x-kubernetes-preserve-unknown-fields": true});
    refused(KIND.create(manifest(&faulty)), "must be false");
    let mut stored = KIND
        .create(manifest(&json!({"type": "string"})))
        .unwrap()
        .object;
    stored["spec"]["versions"] = manifest(&faulty)["spec"]["versions"].take();
    let with = |field: Value| {
        let mut body = stored.clone();
        body.pointer_mut(FIELDS).unwrap()["more"] = field;
        KIND.update(body, &stored, Part::Main)
    };
    with(json!({"type": "string"})).unwrap();
    refused(with(faulty), "properties[more]");
}
