//! A pod whose object is gone while it still writes, and the pod that replaces it.

use crate::stage::{Session, Stage, is_ready, pod, uid};
use pontoon_runtime::fake::FakeCall;
use pontoon_runtime::{ContainerState, Runtime as _};
use serde_json::{Value, json};
use std::time::Duration;

/// It takes 20 s to stop.
fn writer(name: &str, path: &str) -> Value {
    let container = json!({
        "name": "web", "image": "host", "volumeMounts": [{"name": "data", "mountPath": "/data"}],
        "lifecycle": {"preStop": {"sleep": {"seconds": 20}}},
    });
    let volume = json!({"name": "data", "hostPath": {"path": path}});
    pod(
        name,
        json!({"containers": [container], "volumes": [volume]}),
    )
}

async fn starts_beside_old(stage: &Stage, session: &mut Session, name: &str) -> bool {
    session.until(name, is_ready).await;
    let mut containers = stage.runtime.list().await.unwrap().containers.into_iter();
    containers
        .any(|it| it.pod_uid == uid("old") && matches!(it.state, ContainerState::Running { .. }))
}

#[tokio::test(start_paused = true)]
async fn only_a_pod_with_the_same_data_waits() {
    let (stage, _agent, mut session) = Stage::start().await;
    session.synced().await;
    session.run(&writer("old", "/tmp")).await;
    session.unassign("old").await;
    session.assign(&writer("other", "/var"), &[]).await;
    assert!(starts_beside_old(&stage, &mut session, "other").await);
    session.assign(&writer("new", "/tmp"), &[]).await;
    assert!(!starts_beside_old(&stage, &mut session, "new").await);
    session.assert_event("pod default/old");
}

#[tokio::test(start_paused = true)]
async fn after_an_outage_it_waits_only_if_the_other_was_deleted() {
    for old_stays in [false, true] {
        let (mut stage, _agent, session) = Stage::running(&writer("old", "/tmp")).await;
        session.send_away().await;
        let mut session = stage.session().await;
        session.assign(&writer("new", "/tmp"), &[]).await;
        if old_stays {
            session.assign(&writer("old", "/tmp"), &[]).await;
        }
        session.synced().await;
        assert_eq!(
            starts_beside_old(&stage, &mut session, "new").await,
            old_stays
        );
    }
}

#[tokio::test(start_paused = true)]
async fn after_a_reboot_a_pod_with_a_pvc_does_not_start_if_it_was_deleted() {
    let references = [
        json!({
            "apiVersion": "v1", "kind": "PersistentVolumeClaim", "status": {"phase": "Bound"},
            "metadata": {"namespace": "default", "name": "data", "uid": "c"}, "spec": {"volumeName": "v"},
        }),
        json!({
            "apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "v"},
            "spec": {"hostPath": {"path": "/tmp"}, "claimRef": {"uid": "c"}},
        }),
    ];
    let volume = json!({"name": "data", "persistentVolumeClaim": {"claimName": "data"}});
    assert_stays_down(&pod("db", json!({"volumes": [volume]})), &references).await;
}

#[tokio::test(start_paused = true)]
async fn after_a_reboot_a_pod_does_not_start_if_its_owner_has_replaced_it() {
    let mut owned = pod("db", json!({}));
    owned["metadata"]["ownerReferences"] =
        json!([{"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "db", "uid": "s"}]);
    assert_stays_down(&owned, &[]).await;
}

/// The pod `db` is deleted while its machine is off.
async fn assert_stays_down(pod: &Value, references: &[Value]) {
    let (mut stage, agent, mut session) = Stage::start().await;
    session.assign(pod, references).await;
    session.until("db", is_ready).await;
    agent.leave().await;

    let agent = stage.reboot().await;
    let session = stage.session().await;
    // The clock is paused, and advances only when the agent has nothing left to do.
    tokio::time::sleep(Duration::from_secs(1)).await;
    session.synced().await;
    tokio::time::sleep(Duration::from_secs(120)).await;
    assert_eq!(stage.runtime.count(FakeCall::StartContainer), 0);
    assert!(!agent.has_pods());
}
