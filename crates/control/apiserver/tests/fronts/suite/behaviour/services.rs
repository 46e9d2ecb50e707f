//! Addresses and ports of services.

use crate::suite::front::{Change, code};
use crate::suite::stage::{Stage, service};
use serde_json::json;

pub async fn services_get_addresses_and_ports_that_nobody_has(stage: Stage) {
    let services = stage.objects("services", "default");
    let kubernetes = services.stored("kubernetes").await;
    assert_eq!(kubernetes["spec"]["clusterIP"], "10.96.0.1");
    let one = services.made(service("one", json!({}))).await;
    let other = services.made(service("other", json!({}))).await;
    let address = one["spec"]["clusterIP"].as_str().unwrap().to_owned();
    assert!(address.starts_with("10.96."), "{address}");
    assert_ne!(one["spec"]["clusterIP"], other["spec"]["clusterIP"]);
    assert_eq!(one["spec"]["clusterIPs"], json!([address]));
    let same_address = service("clash", json!({"clusterIP": address}));
    let clash = services.create(&same_address).await.unwrap_err();
    assert_eq!(clash.code(), 422);
    let words = "provided IP is already allocated";
    assert!(clash.message().contains(words), "{clash:?}");
    let ports = json!([{"port": 80, "nodePort": -1}]);
    let negative = service("negative", json!({"type": "NodePort", "ports": ports}));
    let refused = services.create(&negative).await;
    assert!(refused.unwrap_err().message().contains("valid ports"));
    let outside = service("outside", json!({"clusterIP": "192.0.2.7"}));
    assert_eq!(code(services.create(&outside).await), 422);
    services.delete("one").await.unwrap();
    services.made(same_address).await;
    let headless = services
        .made(service("headless", json!({"clusterIP": "None"})))
        .await;
    assert_eq!(headless["spec"]["clusterIP"], "None");

    let ports = json!({"type": "NodePort", "ports": [{"port": 80, "nodePort": 30080}]});
    let taken = services.made(service("ported", ports.clone())).await;
    assert_eq!(taken["spec"]["ports"][0]["nodePort"], 30080);
    let clash = services
        .create(&service("ported2", ports))
        .await
        .unwrap_err();
    assert_eq!(clash.code(), 422);
    assert_eq!(
        clash.status["details"]["causes"][0]["field"],
        "spec.ports[0].nodePort"
    );
    let back = Change::Merge(json!({"spec": {"type": "ClusterIP"}}));
    let back = services.patch("ported", &back).await.unwrap();
    assert_eq!(back["spec"]["ports"][0].get("nodePort"), None, "{back}");
    assert_eq!(back["spec"]["clusterIP"], taken["spec"]["clusterIP"]);
    let again = json!({"type": "NodePort", "ports": [{"port": 80, "nodePort": 30080}]});
    services.made(service("ported3", again)).await;
    let mut blind = service("ported", json!({}));
    blind["spec"]["ports"] = json!([{"port": 81}]);
    let kept = services.update("ported", &blind).await.unwrap();
    assert_eq!(
        kept["spec"]["clusterIP"], taken["spec"]["clusterIP"],
        "what was allocated is kept"
    );
}

pub async fn a_port_has_one_node_port_for_all_its_protocols(stage: Stage) {
    let services = stage.objects("services", "default");
    let port = |name: &str, port: u16, protocol: &str| json!({"name": name, "port": port, "protocol": protocol});
    let mut dns = service(
        "dns",
        json!({"type": "LoadBalancer", "externalTrafficPolicy": "Local"}),
    );
    dns["spec"]["ports"] = json!([
        port("udp", 53, "UDP"),
        port("tcp", 53, "TCP"),
        port("web", 80, "TCP")
    ]);
    let made = services.made(dns).await;
    let given = |index: usize| made["spec"]["ports"][index]["nodePort"].as_u64().unwrap();
    assert_eq!(given(0), given(1));
    let health = made["spec"]["healthCheckNodePort"].as_u64().unwrap();
    let all = [given(0), given(2), health];
    assert!(
        all[0] != all[1] && all[1] != all[2] && all[2] != all[0],
        "{all:?}"
    );
    for taken in all {
        let mut other = service("other", json!({"type": "NodePort"}));
        other["spec"]["ports"] = json!([{"port": 80, "nodePort": taken}]);
        let refused = services.create(&other).await;
        assert_eq!(refused.unwrap_err().code(), 422, "{taken}");
    }
}

pub async fn racing_services_never_share_a_port(stage: Stage) {
    let services = stage.objects("services", "default");
    let racing = (0..8).map(async |index| {
        let spec = json!({"type": "NodePort", "ports": [{"port": 80, "nodePort": 30500}]});
        services.create(&service(&format!("s{index}"), spec)).await
    });
    let replies = futures::future::join_all(racing).await;
    let won = replies.iter().filter(|reply| reply.is_ok()).count();
    assert_eq!(won, 1);
}
