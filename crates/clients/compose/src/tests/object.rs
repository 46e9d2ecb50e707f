//! Objects that are partial or odd.

use super::*;

#[test]
fn an_odd_field_spoils_no_other() {
    let json = json!({
        "kind": "Deployment",
        "metadata": {"name": "a", "namespace": null, "labels": {"odd": 1, "plain": "x"}},
        "spec": {"replicas": "two", "ports": [null, {"port": 80}], "template": 7},
    });
    let Object { metadata, spec, .. } = Object::of(&json);
    assert_eq!((metadata.name, metadata.namespace), ("a", ""));
    assert_eq!(metadata.labels.get("odd"), None);
    assert_eq!(metadata.labels.get("plain"), Some("x"));
    assert_eq!(spec.replicas, None);
    let ports = Vec::from_iter(spec.ports.iter().map(|it| it.port));
    assert_eq!(ports, [None, Some(80)]);
}
