//! What a node reports: the statuses of pods, its conditions, and events.

use super::{Agent, pod, with_pod};
use crate::suite::front::{Query, code};
use crate::suite::stage::Stage;
use futures::StreamExt as _;
use serde_json::json;

#[tokio::test]
async fn statuses_are_written_and_a_removed_pod_goes() {
    let (stage, created, mut agent) = with_pod().await;
    let pods = stage.pods();
    let status = json!({"phase": "Running", "podIP": "10.244.0.2"});
    agent.report(&created, status, false).await;
    let running = pods.stored("p").await;
    assert_eq!(
        (&running["status"]["phase"], &running["status"]["podIP"]),
        (&json!("Running"), &json!("10.244.0.2"))
    );
    assert_eq!(
        running["status"]["qosClass"], created["status"]["qosClass"],
        "what the server set stays"
    );
    let mut impostor = created.clone();
    impostor["metadata"]["uid"] = json!("another");
    agent
        .report(&impostor, json!({"phase": "Failed"}), false)
        .await;
    assert_eq!(pods.stored("p").await["status"]["phase"], "Running");
    pods.delete("p").await.unwrap();
    let mut watching = pods.watch(&Query::default(), 0).await;
    agent
        .report(&created, json!({"phase": "Succeeded"}), true)
        .await;
    assert_eq!(code(pods.get("p").await), 404);
    let deleted = loop {
        let event = watching.next().await.unwrap().unwrap();
        if event.kind == "DELETED" {
            break event.object;
        }
    };
    assert_eq!(deleted["status"]["phase"], "Succeeded");
}

#[tokio::test]
async fn conditions_change_by_heartbeat_and_events_count_up() {
    let (stage, created, mut agent) = with_pod().await;
    let pressure = json!([{"type": "DiskPressure", "status": "True", "reason": "Full", "message": "", "lastHeartbeatTime": null, "lastTransitionTime": null}]);
    agent.send_conditions(pressure).await;
    let event = json!({
        "apiVersion": "v1", "kind": "Event", "type": "Normal", "reason": "Started", "message": "Started container c",
        "involvedObject": {"kind": "Pod", "namespace": "default", "name": "p", "uid": created["metadata"]["uid"]},
        "source": {"component": "agent"},
    });
    agent.send_events(&vec![event; 3]).await;
    agent.report_running(&created).await;
    let stored = stage.nodes().stored("n1").await;
    let kinds: Vec<&str> = stored["status"]["conditions"]
        .as_array()
        .unwrap()
        .iter()
        .map(|found| found["type"].as_str().unwrap())
        .collect();
    assert_eq!(kinds, ["Ready", "DiskPressure"]);
    let all = stage.objects("events", "default");
    let events = all.listed(&Default::default()).await.items;
    assert_eq!(events.len(), 1, "{events:?}");
    assert_eq!(events[0]["count"], 3);
}

#[tokio::test]
async fn a_fresh_report_replaces_an_event_that_a_client_changed() {
    let (stage, created, mut agent) = with_pod().await;
    let all = stage.objects("events", "default");
    let event = json!({
        "apiVersion": "v1", "kind": "Event", "type": "Warning", "reason": "Failed", "message": "no",
        "involvedObject": {"kind": "Pod", "namespace": "default", "name": "p", "uid": created["metadata"]["uid"]},
    });
    let mut report = async || {
        agent.send_events(std::slice::from_ref(&event)).await;
        agent.report_running(&created).await;
        all.listed(&Default::default()).await.items.remove(0)
    };
    let mut stored = report().await;
    // A client's Normal event gets no mark.
    for forged_type in ["Warning", "Normal"] {
        stored["type"] = json!(forged_type);
        stored["reason"] = json!("Forged");
        stored["count"] = json!(99);
        let name = stored["metadata"]["name"].as_str().unwrap();
        all.update(name, &stored).await.unwrap();
        stored = report().await;
        assert_eq!([&stored["type"], &stored["reason"]], ["Warning", "Failed"]);
        assert_eq!(stored["count"], 1);
        assert!(stored["metadata"]["annotations"].is_null(), "{stored}");
    }
    assert_eq!(report().await["count"], 2);
}

#[tokio::test]
async fn the_time_of_a_transition_changes_only_with_the_status() {
    let stage = Stage::new().await;
    let created = stage.pods().made(pod("p", "n1")).await;
    for (status, sent, kept) in [("False", 1, 1), ("False", 2, 1), ("True", 3, 3)] {
        let time = |day| format!("2026-01-0{day}T00:00:00Z");
        let mut agent = Agent::ready(&stage.server, "n1").await;
        let conditions =
            json!([{"type": "DiskPressure", "status": status, "lastTransitionTime": time(sent)}]);
        agent.send_conditions(conditions).await;
        agent.report_running(&created).await;
        let stored = stage.nodes().stored("n1").await;
        let mut conditions = stored["status"]["conditions"].as_array().unwrap().iter();
        let pressure = conditions.find(|it| it["type"] == "DiskPressure").unwrap();
        assert_eq!(pressure["lastTransitionTime"], time(kept));
    }
}
