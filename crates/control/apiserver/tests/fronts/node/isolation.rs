//! A node speaks only for itself and its own pods.

use super::{Agent, hello_of, node, pod};
use crate::suite::admin;
use crate::suite::grpc::channel;
use crate::suite::stage::Stage;
use pontoon_apiserver::authenticate::agent;
use pontoon_wire::node::v1::nodes_client::NodesClient;
use pontoon_wire::node::v1::up::Message as Up;
use serde_json::json;
use tonic::Code;

#[tokio::test]
async fn a_node_reports_only_on_its_own_pods_and_speaks_only_for_itself() {
    let stage = Stage::new().await;
    let created = stage.pods().made(pod("p", "n2")).await;
    let mut intruder = Agent::ready(&stage.server, "n1").await;
    intruder
        .report(&created, json!({"phase": "Failed"}), true)
        .await;
    assert_eq!(stage.pods().stored("p").await["status"]["phase"], "Pending");
    for (who, name) in [(agent("n1"), "n2"), (admin(), "n1")] {
        let mut nodes = NodesClient::new(channel(stage.server.clone(), Some(who)));
        let hello = tokio_stream::once(hello_of(name, &node(name)));
        let refused = nodes.session(hello).await.unwrap_err();
        assert_eq!(refused.code(), Code::PermissionDenied, "{name}");
    }
}

#[tokio::test]
async fn a_node_that_lies_touches_no_pod_of_another() {
    let stage = Stage::new().await;
    let own = stage.pods().made(pod("own", "n1")).await;
    let other = stage.pods().made(pod("other", "n2")).await;
    let mut liar = Agent::start(&stage.server, "n1").await;
    let _honest = Agent::start(&stage.server, "n2").await;
    let events = [
        ("Pod", "own"),
        ("Pod", "other"),
        ("Node", "n2"),
        ("Service", "kubernetes"),
    ]
    .map(|(kind, name)| {
        let about = json!({"kind": kind, "namespace": "default", "name": name});
        json!({"reason": "Failed", "involvedObject": about, "source": {"host": "n2"}})
    });
    liar.send_events(&events).await;
    let mut usage = pontoon_api::usage::Report::default();
    for pod in [&own, &other] {
        let uid = pod["metadata"]["uid"].as_str().unwrap();
        usage
            .pods
            .insert(uid.into(), [("c".into(), usage.node)].into());
    }
    liar.send(Up::Usage(json!(usage).to_string().into())).await;
    for address in ["10.244.1.2", "10.244.0.2"] {
        let status = json!({"podIP": address, "podIPs": [{"ip": address}]});
        liar.report(&own, status, false).await;
        let stored = stage.pods().stored("own").await["status"].to_string();
        assert_eq!(stored.contains(address), address == "10.244.0.2");
    }
    let events = stage.rest.get("/api/v1/events").await.json();
    assert_eq!(events["items"].as_array().unwrap().len(), 1, "{events}");
    assert_eq!(events["items"][0]["source"]["host"], "n1");
    for (name, code) in [("own", 200), ("other", 404)] {
        let path = format!("/apis/metrics.k8s.io/v1beta1/namespaces/default/pods/{name}");
        assert_eq!(stage.rest.get(&path).await.code, code);
    }
    let thief = json!({"metadata": {"name": "n3"}, "spec": {"podCIDR": "10.244.1.0/24"}});
    let rest = stage.rest_as(agent("n3"));
    assert_eq!(rest.post("/api/v1/nodes", &thief).await.code, 403);
    assert_eq!(rest.post("/api/v1/nodes", &node("n3")).await.code, 201);
    let untainted = json!({"spec": {"taints": null}});
    let patched = rest.merge("/api/v1/nodes/n3", &untainted);
    assert_eq!(patched.await.code, 403);
}
