#![allow(clippy::unwrap_used)]

use super::*;
use pontoon_fixtures::Store as _;
use pontoon_state::{Key, Replica as _, Solo};
use serde_json::Value;
use std::sync::Arc;

fn store(objects: impl IntoIterator<Item = (Key, Value)>) -> Arc<Solo> {
    let store = Solo::new();
    for (key, object) in objects {
        store.put_at(key, object);
    }
    store
}

fn scene() -> Value {
    let device = |name: &str, admin: bool| json!({"driver": "d", "pool": "p", "device": name, "request": "r", "adminAccess": admin});
    json!({
        "pod": {"kind": "Pod", "metadata": {"uid": "u"},
            "spec": {"nodeName": "n", "resourceClaims": [{"name": "gpu", "resourceClaimTemplateName": "t"}],
                "initContainers": [{"name": "i", "resources": {"claims": [{"name": "gpu"}]}}],
                "containers": [{"name": "a", "resources": {"claims": [{"name": "gpu", "request": "r"}]}}, {"name": "b"}]},
            "status": {"resourceClaimStatuses": [{"name": "gpu", "resourceClaimName": "c"}]}},
        "claim": {"metadata": {"uid": "v", "ownerReferences": [{"apiVersion": "v1", "kind": "Pod", "name": "web", "uid": "u", "controller": true}]},
            "spec": {}, "status": {"reservedFor": [{"resource": "pods", "name": "web", "uid": "u"}],
                "allocation": {"devices": {"results": [device("0", false), device("1", true)]}}}},
    })
}

fn answer(scene: &Value) -> Result<Value, VerbError> {
    let store = store([
        (Key::of::<Pod>("shop", "web"), scene["pod"].clone()),
        (
            Key::of::<ResourceClaim>("shop", "c"),
            scene["claim"].clone(),
        ),
    ]);
    Ok(json!(of_pod(&store.view(), "n", ["shop", "web", "u"])?))
}

#[test]
fn a_node_learns_only_of_claims_that_are_reserved_for_its_own_pod() {
    let expected = json!([{"name": "c", "uid": "v", "devices": {"d": ["p/0", "p/1/v"]}, "uses": [["i", ""], ["a", "r"]]}]);
    assert_eq!(answer(&scene()).unwrap(), expected);
    for (field, value, words) in [
        ("/pod/spec/nodeName", Some("x"), "no such pod"),
        ("/pod/metadata/uid", Some("x"), "no such pod"),
        ("/pod/status/resourceClaimStatuses", None, "template yet"),
        (
            "/pod/status/resourceClaimStatuses/0/resourceClaimName",
            Some("x"),
            "does not exist",
        ),
        (
            "/claim/metadata/ownerReferences/0/uid",
            Some("x"),
            "not made for",
        ),
        ("/claim/status/allocation", None, "not allocated"),
        ("/claim/status/reservedFor/0/uid", Some("x"), "not reserved"),
    ] {
        let mut scene = scene();
        *scene.pointer_mut(field).unwrap() = json!(value);
        let refusal = answer(&scene).unwrap_err().to_string();
        assert!(refusal.contains(words), "{field}: {refusal}");
    }
}

#[test]
fn the_claim_for_extended_resources_goes_to_the_containers_that_the_status_names() {
    let mut scene = scene();
    scene["pod"]["spec"]["resourceClaims"] = json!([]);
    scene["pod"]["status"] = json!({"extendedResourceClaimStatus": {"resourceClaimName": "c",
        "requestMappings": [{"containerName": "b", "requestName": "r", "resourceName": "a/b"}]}});
    assert_eq!(answer(&scene).unwrap()[0]["uses"], json!([["b", "r"]]));
}

#[test]
fn only_the_slices_of_that_driver_on_that_node_go() {
    let all = [
        ("own", Some("n"), "d"),
        ("far", Some("m"), "d"),
        ("shared", None, "d"),
        ("other", Some("n"), "e"),
    ];
    let store = store(all.map(|(name, node, driver)| {
        (
            Key::of::<ResourceSlice>("", name),
            json!({"spec": {"nodeName": node, "driver": driver}}),
        )
    }));
    assert_eq!(slices(&store.view(), "n", "d").unwrap(), ["own"]);
}

#[test]
fn an_old_agent_can_start_no_container_of_a_pod_with_claims() {
    let sent = |pod: &Value| {
        String::from_utf8(for_old_agent(pod.to_string().into()).unwrap().into()).unwrap()
    };
    assert_eq!(
        sent(&scene()["pod"]).matches("upgrade the agent").count(),
        3
    );
    let plain = json!({"spec": {"containers": [{"name": "a"}]}}).to_string();
    assert_eq!(for_old_agent(plain.clone().into()).unwrap(), plain);
}
