//! Only one attempt of a container runs. After a start was interrupted, as by a power cut, the next
//! sandbox uses the attempt's number again.

use crate::stage::{Stage, is_ready, pod, uid};
use pontoon_runtime::fake::FakeCall;
use pontoon_runtime::{ContainerState, Runtime as _, RuntimeError, SandboxId};
use serde_json::json;
use std::time::Duration;

/// Starts an attempt in a sandbox of the pod `db` without the agent, like that of the pod `model`.
async fn start_unseen(stage: &Stage, model: &str, sandbox: u32, attempt: u32) -> SandboxId {
    let runtime = &stage.runtime;
    let mut spec = runtime.sandbox_spec(&uid("db")).unwrap();
    spec.attempt = sandbox;
    let sandbox = runtime.create_sandbox(&spec).await.unwrap();
    let mut spec = runtime.container_spec(&uid(model), "web", 0).unwrap();
    spec.attempt = attempt;
    runtime.start_container(&sandbox, &spec).await.unwrap();
    sandbox
}

/// The attempts of `db` that run when the agent has nothing left to do. The clock is paused.
async fn running(stage: &Stage) -> Vec<u32> {
    tokio::time::sleep(Duration::from_secs(60)).await;
    let containers = stage.runtime.list().await.unwrap().containers.into_iter();
    containers
        .filter(|it| it.pod_uid == uid("db") && matches!(it.state, ContainerState::Running { .. }))
        .map(|it| it.attempt)
        .collect()
}

#[tokio::test(start_paused = true)]
async fn an_early_exit_in_an_old_sandbox_does_not_end_the_new_attempt() {
    let (stage, _agent, mut session) = Stage::running(&pod("model", json!({}))).await;
    stage.runtime.lose_image("host");
    session.assign(&pod("db", json!({})), &[]).await;
    session.until_waiting("db", "ImagePullBackOff").await;
    let old = start_unseen(&stage, "model", 0, 0).await;
    stage.runtime.break_sandbox(&old);
    stage.runtime.restore_image("host");
    session.until("db", is_ready).await;
    assert_eq!(running(&stage).await, [0]);
}

#[tokio::test(start_paused = true)]
async fn a_late_exit_in_another_sandbox_does_not_end_the_attempt() {
    let (stage, _agent, _session) = Stage::running(&pod("db", json!({}))).await;
    let other = start_unseen(&stage, "db", 7, 0).await;
    stage.runtime.remove_sandbox(&other).await.unwrap();
    assert_eq!(running(&stage).await, [0]);
}

#[tokio::test(start_paused = true)]
async fn a_restart_waits_until_no_other_attempt_runs() {
    let (stage, _agent, mut session) = Stage::running(&pod("db", json!({}))).await;
    start_unseen(&stage, "db", 0, 5).await;
    let busy = RuntimeError::Busy { what: "it".into() };
    stage.runtime.fail_next(FakeCall::StopContainer, busy);
    assert!(stage.runtime.exit(&uid("db"), "web", 1));
    session.until_ready_after("db", 1).await;
    assert_eq!(stage.runtime.count(FakeCall::StopContainer), 2);
    assert!(!running(&stage).await.contains(&5));
}

#[tokio::test(start_paused = true)]
async fn a_new_agent_stops_the_older_of_two_running_attempts() {
    let (stage, agent, mut session) = Stage::start().await;
    let db = pod("db", json!({"hostNetwork": true}));
    session.run(&db).await;
    agent.leave().await;
    start_unseen(&stage, "db", 0, 1).await;
    let _agent = stage.agent().await;
    assert_eq!(running(&stage).await, [1]);
}
