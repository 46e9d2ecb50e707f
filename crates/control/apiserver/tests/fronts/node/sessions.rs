//! How a session begins and ends, and what it brings to the node.

use super::{Agent, node, pod};
use crate::suite::server;
use crate::suite::stage::{Stage, service};
use pontoon_wire::node::v1 as wire;
use serde_json::{Value, json};
use tonic::Code;
use wire::down::Message as Down;
use wire::tunnel_frame::Frame;
use wire::up::Message as Up;

#[tokio::test]
async fn a_session_brings_the_nodes_pods_and_every_service() {
    let stage = Stage::new().await;
    stage.pods().made(pod("mine", "n1")).await;
    stage.pods().made(pod("other", "n2")).await;
    let mut agent = Agent::start(&stage.server, "n1").await;
    assert_eq!(agent.welcome.dns_address, "10.96.0.10");
    assert_eq!(agent.welcome.pod_cidr, "10.244.0.0/24");
    let (assigned, services) = agent.synced().await;
    assert_eq!(assigned.len(), 1);
    assert_eq!(assigned[0]["metadata"]["name"], "mine");
    assert_eq!(services, ["default/kubernetes"]);
    let stored = stage.nodes().stored("n1").await;
    assert_eq!(stored["spec"]["podCIDR"], "10.244.0.0/24");
    assert_eq!(stored["spec"].get("taints"), None, "it is ready");
    assert_eq!(stored["status"]["capacity"]["cpu"], "2");
    assert_eq!(stored["status"]["conditions"][0]["type"], "Ready");
    assert!(stage.server.liveness().last("n1").is_some());
    let mut second = Agent::start(&stage.server, "n2").await;
    assert_eq!(second.welcome.pod_cidr, "10.244.1.0/24");
    assert_eq!(second.synced().await.0.len(), 1);

    let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "settings"}, "data": {"a": "b"}});
    stage.maps().made(map).await;
    let Down::Assign(again) = agent.next().await else {
        panic!("no Assign after a reference came")
    };
    let reference: Value = serde_json::from_slice(&again.references[0]).unwrap();
    assert_eq!(reference["data"]["a"], "b");
    let at_once = json!({"gracePeriodSeconds": 0});
    stage.pods().delete_with("mine", &at_once).await.unwrap();
    let Down::Unassign(gone) = agent.next().await else {
        panic!("no Unassign")
    };
    assert_eq!(gone.name, "mine");
    let slice = json!({
        "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4", "endpoints": [], "ports": [],
        "metadata": {"name": "web-1", "labels": {"kubernetes.io/service-name": "web"}},
    });
    let slices = stage.objects("endpointslices.discovery.k8s.io", "default");
    let services = stage.objects("services", "default");
    services.made(service("web", json!({}))).await;
    let mut update = async || match agent.next().await {
        Down::Service(update) => (update.deleted, update.slices.len()),
        other => panic!("{other:?}"),
    };
    assert_eq!(update().await, (false, 0));
    slices.made(slice).await;
    assert_eq!(update().await, (false, 1));
    services.delete("web").await.unwrap();
    assert_eq!(update().await, (true, 0));
}

#[tokio::test]
async fn a_newer_session_ends_the_older() {
    let stage = Stage::new().await;
    let mut older = Agent::ready(&stage.server, "n1").await;
    let _newer = Agent::ready(&stage.server, "n1").await;
    assert_eq!(older.ended().await.code(), Code::Aborted);
}

#[tokio::test]
async fn a_node_that_was_taken_for_silent_is_ready_again_with_its_next_heartbeat() {
    let stage = Stage::new().await;
    let mut agent = Agent::ready(&stage.server, "n1").await;
    let nodes = stage.nodes();
    let mut stored = nodes.stored("n1").await;
    stored["status"]["conditions"][0]["status"] = json!("Unknown");
    nodes.update("n1/status", &stored).await.unwrap();
    agent.send(Up::Heartbeat(wire::Heartbeat::default())).await;
    let created = stage.pods().made(pod("p", "n1")).await;
    agent.report_running(&created).await;
    let stored = nodes.stored("n1").await;
    assert_eq!(stored["status"]["conditions"][0]["status"], "True");
}

#[tokio::test]
async fn a_refused_renewal_shows_only_while_the_node_is_silent() {
    let stage = Stage::new().await;
    Agent::ready(&stage.server, "n1").await;
    let nodes = stage.nodes();
    let refuse = async || {
        let service = stage.server.nodes();
        service.report_refused_renewal("n1", "revoked").await;
        nodes.stored("n1").await
    };
    let mut stored = refuse().await;
    assert!(!stored.to_string().contains("RenewalRefused"));
    stored["status"]["conditions"][0]["status"] = json!("Unknown");
    nodes.update("n1/status", &stored).await.unwrap();
    let stored = refuse().await;
    assert_eq!(
        stored["status"]["conditions"][0]["reason"],
        "RenewalRefused"
    );
    Agent::ready(&stage.server, "n1").await;
    assert!(!refuse().await.to_string().contains("RenewalRefused"));
}

#[tokio::test]
async fn a_second_boot_is_refused_only_while_the_first_answers() {
    let server = server().await;
    let [first, second] = ["first", "second"].map(|boot_id| {
        let mut node = node("n1");
        node["status"]["nodeInfo"] = json!({"bootID": boot_id});
        node
    });
    let mut original = Agent::describing(&server, "n1", &first).await.unwrap();
    original.synced().await;
    // An agent that restarts has the same boot id.
    let mut restarted = Agent::describing(&server, "n1", &first).await.unwrap();
    restarted.synced().await;
    let answer = async {
        let open = loop {
            if let Down::OpenTunnel(open) = restarted.next().await {
                break open;
            }
        };
        let frame = Some(Frame::Open(open.tunnel_id));
        let frames = tokio_stream::iter([wire::TunnelFrame { frame }]);
        restarted.nodes.tunnel(frames).await.unwrap();
    };
    let (clone, ()) = tokio::join!(Agent::describing(&server, "n1", &second), answer);
    assert_eq!(clone.err().map(|it| it.code()), Some(Code::AlreadyExists));
    drop(restarted);
    Agent::describing(&server, "n1", &second).await.unwrap();
}
