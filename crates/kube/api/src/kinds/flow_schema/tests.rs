//! Both kinds of flow control.
#![allow(clippy::unwrap_used)]

use crate::flow_control;
use crate::kinds;
use crate::kinds::tests::refusals::{Written, wrong_fields};
use serde_json::{Value, json};

const LEVEL: &str = "PriorityLevelConfiguration";

fn create(kind: &str, name: &str, spec: &Value) -> Written {
    let version = "flowcontrol.apiserver.k8s.io/v1";
    let body =
        json!({"apiVersion": version, "kind": kind, "metadata": {"name": name}, "spec": spec});
    kinds::by_kind(version, kind).unwrap().create(body)
}

fn fields(kind: &str, name: &str, spec: &Value) -> Vec<String> {
    wrong_fields(create(kind, name, spec))
}

#[test]
fn the_built_in_objects_are_valid_and_have_their_defaults() {
    for (name, object) in flow_control::schemas().iter().chain(flow_control::levels()) {
        let made = create(object["kind"].as_str().unwrap(), name, &object["spec"]);
        assert_eq!(made.unwrap().object["spec"], object["spec"], "{name}");
    }
}

#[test]
fn defaults_are_those_of_kubernetes_and_what_has_no_effect_is_named() {
    let spec = json!({"priorityLevelConfiguration": {"name": "a"}});
    let schema = create("FlowSchema", "a", &spec).unwrap();
    assert_eq!(schema.object["spec"]["matchingPrecedence"], 1_000);
    let response = json!({"type": "Queue", "queuing": {}});
    let spec = json!({"type": "Limited", "limited": {"borrowingLimitPercent": 0, "limitResponse": response}});
    let level = create(LEVEL, "a", &spec).unwrap();
    let queuing = json!({"queues": 64, "handSize": 8, "queueLengthLimit": 50});
    assert_eq!(
        level.object["spec"]["limited"],
        json!({
            "nominalConcurrencyShares": 30, "lendablePercent": 0, "borrowingLimitPercent": 0,
            "limitResponse": {"type": "Queue", "queuing": queuing},
        })
    );
    assert_eq!(level.warnings.len(), 1);
    assert!(level.warnings[0].starts_with("spec.limited.borrowingLimitPercent: "));
}

#[test]
fn mistakes_are_named_by_their_field() {
    let rule = json!({
        "subjects": [{"kind": "User", "group": {"name": "g"}}],
        "resourceRules": [{"verbs": ["*", "get"], "apiGroups": [""], "resources": []}],
        "nonResourceRules": [{"verbs": ["post"], "nonResourceURLs": ["/a/*", "/a*"]}],
    });
    let spec = json!({"matchingPrecedence": 1, "rules": [rule]});
    let found = fields("FlowSchema", "a", &spec)
        .join(" ")
        .replace("spec.rules[0].", "");
    assert_eq!(
        found,
        "spec.matchingPrecedence spec.priorityLevelConfiguration.name subjects[0].user subjects[0].group \
         resourceRules[0].verbs resourceRules[0].resources resourceRules[0].namespaces \
         nonResourceRules[0].verbs nonResourceRules[0].nonResourceURLs[1]"
    );
    assert_eq!(
        fields(LEVEL, "a", &json!({"type": "Exempt"})),
        ["spec.type"]
    );
    let response = json!({"type": "Queue", "queuing": {"queues": 512, "handSize": 7}});
    let spec = json!({"type": "Limited", "limited": {"limitResponse": response}});
    assert_eq!(
        fields(LEVEL, "a", &spec),
        ["spec.limited.limitResponse.queuing.handSize"]
    );
}

#[test]
fn the_mandatory_objects_keep_their_spec() {
    let schema = &flow_control::schemas()["global-default"]["spec"];
    assert_eq!(fields("FlowSchema", "exempt", schema), ["spec"]);
    let level = &flow_control::levels()["system"]["spec"];
    assert_eq!(fields(LEVEL, "catch-all", level), ["spec"]);
}
