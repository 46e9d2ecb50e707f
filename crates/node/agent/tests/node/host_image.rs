//! A node on which `image: host` is switched off.

use crate::stage::{Stage, is_ready, pod};
use k8s_openapi::api::core::v1::PodStatus;
use pontoon_agent::{Agent, Options};
use pontoon_runtime::fake::FakeCall;
use serde_json::{Value, json};

const REASON: &str = "HostImageForbidden";

async fn refusing(stage: &Stage) -> Agent {
    let mut options = Options::default();
    options.refuses_host_image = true;
    Agent::start_with(stage.config(), options).await.unwrap()
}

fn of_image() -> Value {
    json!({"containers": [{"name": "web", "image": "app"}]})
}

#[tokio::test(start_paused = true)]
async fn the_node_says_so_and_fails_pods_that_name_it_themselves() {
    let mut stage = Stage::new();
    let _agent = refusing(&stage).await;
    let mut session = stage.session().await;
    let node = session.node();
    assert_eq!(
        node["metadata"]["labels"]["pontoon/runs-host-image"],
        "false"
    );
    session.synced().await;
    let mut as_init = of_image();
    as_init["initContainers"] = json!([{"name": "first", "image": "host"}]);
    for (name, spec) in [("plain", json!({})), ("init", as_init)] {
        session.assign(&pod(name, spec), &[]).await;
        let status = session.until_phase(name, "Failed").await;
        assert_eq!(status.reason.as_deref(), Some(REASON));
        assert!(status.message.unwrap().contains("--host-image off"));
    }
    assert_eq!(stage.runtime.count(FakeCall::StartContainer), 0);
}

#[tokio::test(start_paused = true)]
async fn a_pod_that_runs_does_not_get_the_image_later() {
    let mut stage = Stage::new();
    let _agent = refusing(&stage).await;
    let mut session = stage.session().await;
    let mut web = pod("web", of_image());
    session.synced().await;
    session.run(&web).await;
    web["spec"]["ephemeralContainers"] = json!([{"name": "debug", "image": "host"}]);
    session.assign(&web, &[]).await;
    let debug_waits = |status: &PodStatus| {
        json!(status)["ephemeralContainerStatuses"][0]["state"]["waiting"]["reason"] == REASON
    };
    assert!(is_ready(&session.until("web", debug_waits).await));
    web["spec"]["containers"][0]["image"] = "host".into();
    session.assign(&web, &[]).await;
    session.until_waiting("web", REASON).await;
    assert_eq!(stage.runtime.count(FakeCall::StartContainer), 1);
}

#[tokio::test(start_paused = true)]
async fn what_ran_before_the_switch_is_ended() {
    let (mut stage, agent, _session) = Stage::running(&pod("web", json!({}))).await;
    agent.leave().await;
    let _agent = refusing(&stage).await;
    let status = stage.session().await.until_phase("web", "Failed").await;
    assert_eq!(status.reason.as_deref(), Some(REASON));
    assert_eq!(stage.runtime.count(FakeCall::StopContainer), 1);
}
