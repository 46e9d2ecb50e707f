use super::{Files, all, convert, decoded, file_with, objects_of, template};
use crate::Target;
use crate::image::ImageConfig;
use serde_json::json;

#[test]
fn every_service_has_a_cluster_ip_and_serves_while_unhealthy() {
    let manifests = convert("ports: ['81:80', '82'], x-pontoon: {host: a.test}", "");
    for service in all(&manifests, "Service") {
        assert!(service["spec"]["clusterIP"].is_null());
        assert_ne!(service["spec"]["externalTrafficPolicy"], "Local");
        assert_eq!(service["spec"]["publishNotReadyAddresses"], true);
    }
}

#[test]
fn a_port_on_loopback_stays_on_its_node_when_another_applies_the_file() {
    let mut target = Target::default();
    for node in ["n1", "n2"] {
        target.local_node = Some(node.to_owned());
        let manifests = objects_of(&file_with("ports: ['127.0.0.1:81:80']", ""), &target);
        assert_eq!(
            template(&manifests, "a")["spec"]["nodeSelector"],
            json!({"kubernetes.io/hostname": "n1"})
        );
        target
            .port_nodes
            .note_workloads(&all(&manifests, "Deployment"));
    }
}

#[test]
fn a_host_leads_to_the_images_port_unless_the_file_names_one() {
    let image = ImageConfig {
        exposed_ports: [(3000, "TCP".to_owned()), (53, "UDP".to_owned())].into(),
        ..ImageConfig::default()
    };
    let mut target = Target::default();
    target.image_configs.insert("a".to_owned(), image);
    for (keys, port) in [("", 3000), ("expose: [90]", 90)] {
        let keys = format!("x-pontoon: {{host: a.test}}, {keys}");
        let manifests = objects_of(&file_with(&keys, ""), &target);
        let service = &manifests.find("Service", "a-http").unwrap().0;
        assert_eq!(service["spec"]["ports"][0]["port"], port);
    }
}

#[test]
fn a_service_joins_the_end_of_a_chain_of_networks_and_has_no_way_around_it() {
    let others = "  b: {image: i, network_mode: 'service:vpn'}\n  vpn: {image: i}";
    let manifests = convert("network_mode: 'service:b'", others);
    let [a, vpn] = ["a", "vpn"].map(|it| template(&manifests, it));
    assert_eq!(a["metadata"]["annotations"]["pontoon/network-of"], "vpn");
    assert_eq!(
        vpn["metadata"]["annotations"]["pontoon/share-network"],
        "vpn"
    );
    assert!(a["spec"]["affinity"]["podAffinity"].is_object());
    let policy = &manifests.find("NetworkPolicy", "a").unwrap().0["spec"];
    assert_eq!(policy["policyTypes"], json!(["Ingress", "Egress"]));
    assert!(policy["egress"].is_null());
    let keys = "network_mode: 'service:b', ports: ['81:80']";
    assert!(Files(&[]).convert(keys, others, None).is_err());
}

#[test]
fn a_mail_server_always_sees_its_clients_addresses() {
    let manifests = convert("ports: ['2525:25']", "");
    let service = &manifests.find("Service", "a-ports").unwrap().0;
    assert_eq!(service["spec"]["externalTrafficPolicy"], "Local");
}

#[test]
fn ports_that_open_on_more_nodes_or_not_on_all_are_named() {
    let manifests = convert("ports: ['81:80']", "");
    for (policy, nodes, expected) in [
        ("Local", 1, 0),
        ("Local", 2, 1),
        ("Cluster", 28, 0),
        ("Cluster", 29, 1),
    ] {
        let mut old = manifests.find("Service", "a-ports").unwrap().0.clone();
        old["spec"]["externalTrafficPolicy"] = json!(policy);
        let mut cluster = vec![json!({"status": {"addresses": [{}]}}); nodes];
        cluster.push(old);
        assert_eq!(
            manifests.port_warnings(&decoded(&cluster)).len(),
            expected,
            "{policy} {nodes}"
        );
    }
}
