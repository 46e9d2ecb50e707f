//! Services and the nodes of their volumes.

use super::*;
use crate::stored::ANCHOR;

const VOLUMES: &str = "volumes: {v: {}, w: {}}";

fn anchor(made: &Manifests, name: &str) -> Option<String> {
    let pod = template(made, name);
    let volumes = pod["spec"]["volumes"].as_array()?;
    let volume = volumes.iter().find(|it| it["name"] == ANCHOR)?;
    volume["persistentVolumeClaim"]["claimName"]
        .as_str()
        .map(str::to_owned)
}

#[test]
fn the_owner_of_a_network_follows_a_volume_that_it_does_not_mount() {
    let more = format!("  vpn: {{image: i}}\n{VOLUMES}");
    let made = convert("network_mode: 'service:vpn', volumes: ['v:/d']", &more);
    assert_eq!(anchor(&made, "vpn").as_deref(), Some("v"));
    assert_eq!(anchor(&made, "a"), None);
    let vpn = template(&made, "vpn");
    assert!(vpn["spec"]["nodeSelector"].is_null());
    assert!(!vpn["spec"]["containers"].to_string().contains(ANCHOR));
}

#[test]
fn a_new_shared_volume_follows_an_old_one_and_restarts_nothing_later() {
    let services =
        "services: {a: {image: i, volumes: ['v:/v', 'w:/w']}, b: {image: i, volumes: ['v:/v']}}";
    let text = format!("{services}\n{VOLUMES}");
    let (mut running, mut claims) = (Vec::new(), Vec::new());
    for name in ["w", "v"] {
        claims.push(json!({"metadata": {"name": name}, "status": {"phase": "Bound"}}));
        let made = objects_of(&text, &with_stored(&running, &claims));
        assert_eq!(anchor(&made, "b").as_deref(), Some("w"));
        running = all(&made, "Deployment");
    }
}

#[test]
fn a_service_that_cannot_reach_its_volume_is_refused() {
    let nodes = ["n1", "n2"]
        .map(|it| json!({"metadata": {"name": it, "labels": {"kubernetes.io/hostname": it}}}));
    let volumes = [("v", "n1"), ("w", "n2")].map(|(claim, node)| {
        json!({
            "metadata": {"labels": {"pontoon/node": node}}, "status": {"phase": "Bound"},
            "spec": {"claimRef": {"namespace": "shop", "name": claim}},
        })
    });
    let more = format!("  b: {{image: i, volumes: ['v:/v']}}\n{VOLUMES}");
    for (keys, fits) in [
        ("volumes: ['w:/w']", true),
        ("volumes: ['v:/v', '/srv/u:/u']", true),
        ("volumes: ['w:/w', '/srv/u:/u']", false),
        ("volumes: ['w:/w', 'v:/v']", false),
        ("volumes: ['w:/w'], network_mode: 'service:b'", false),
        (
            "volumes: ['w:/w'], deploy: {placement: {constraints: ['node.hostname != n2']}}",
            false,
        ),
    ] {
        let made = Files(&[]).convert(keys, &more, Some("n1")).unwrap();
        assert_eq!(made.fit_volumes(&nodes, &volumes).is_ok(), fits, "{keys}");
    }
}

#[test]
fn local_volumes_are_one_group_that_begins_where_a_task_needs_them() {
    let more = "  b: {image: i, scale: 2, volumes: [/own]}\n  c: {image: i, profiles: [p], volumes: ['./out:/out']}
volumes: {v: {}, w: {x-pontoon: {class: pontoon-replicated}}}";
    let made = Files(&[])
        .convert("volumes: ['v:/v', 'w:/w']", more, Some("n1"))
        .unwrap();
    let mut claims = all(&made, "PersistentVolumeClaim");
    claims.retain(|it| it["metadata"]["labels"]["pontoon/volume-group"] == "shop");
    assert_eq!(
        Vec::from_iter(claims.iter().map(|it| text(it, "/metadata/name"))),
        ["v"]
    );
    assert_eq!(
        claims[0]["metadata"]["annotations"]["pontoon/first-node"],
        "n1"
    );
}
