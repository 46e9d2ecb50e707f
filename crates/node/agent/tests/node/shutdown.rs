//! A machine that shuts down while no server says that its pods can run elsewhere.

use crate::stage::{Stage, is_ready, ledger_of, pod, restarts};
use pontoon_runtime::Runtime as _;
use pontoon_runtime::fake::FakeCall;
use pontoon_wire::node::v1::{Servers, down};
use serde_json::json;
use std::time::Duration;

#[tokio::test(start_paused = true)]
async fn a_pod_that_always_restarts_comes_back_in_place_and_a_job_fails() {
    let (mut stage, agent, mut session) = Stage::start().await;
    session.synced().await;
    for (name, policy) in [("job", "OnFailure"), ("web", "Always")] {
        session
            .run(&pod(name, json!({"restartPolicy": policy})))
            .await;
    }
    agent.end_pods(Duration::from_secs(30)).await;
    agent.leave().await;
    let pods = ledger_of(stage.directory.path());
    assert_eq!(pods.len(), 2);
    for pod in pods {
        let (is_job, status) = (pod.metadata.name.unwrap() == "job", pod.status.unwrap());
        assert!(!is_ready(&status));
        assert_eq!(
            status.phase.unwrap(),
            if is_job { "Failed" } else { "Running" }
        );
    }

    let _agent = stage.reboot().await;
    let mut session = stage.session().await;
    // It may have been replaced while the machine was off.
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert!(stage.runtime.list().await.unwrap().sandboxes.is_empty());
    let web = pod("web", json!({"restartPolicy": "Always"}));
    session.assign(&web, &[]).await;
    session.synced().await;
    assert_eq!(restarts(&session.until("web", is_ready).await), 1);
}

#[tokio::test(start_paused = true)]
async fn only_a_machine_that_is_the_whole_cluster_starts_its_pods_unconfirmed() {
    for (server, starts) in [
        ("https://127.0.0.1:6443", true),
        ("https://203.0.113.9:6443", false),
    ] {
        let (mut stage, agent, mut session) = Stage::start().await;
        let urls = vec![server.to_owned()];
        session.send(down::Message::Servers(Servers { urls })).await;
        session.synced().await;
        let web = pod("web", json!({"restartPolicy": "Always"}));
        session.run(&web).await;
        agent.end_pods(Duration::from_secs(30)).await;
        agent.leave().await;

        let _agent = stage.reboot().await;
        // The clock is paused, and advances only when the agent has nothing left to do.
        tokio::time::sleep(Duration::from_secs(60)).await;
        let started = stage.runtime.count(FakeCall::StartContainer) > 0;
        assert_eq!(started, starts, "{server}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_agent_that_ends_with_its_pods_leaves_their_kept_layers() {
    let (stage, agent, _session) = Stage::running(&pod("web", json!({}))).await;
    let home = stage.pod_directory("web");
    for part in ["layers/web", "other"] {
        std::fs::create_dir_all(home.join(part)).unwrap();
    }
    agent.clear(crate::GRACE, &crate::patient()).await;
    assert!(home.join("layers/web").exists());
    assert!(!home.join("other").exists());
}

#[tokio::test(start_paused = true)]
async fn a_service_that_loses_its_sandbox_gets_its_stop_signal_and_runs_again() {
    let (stage, _agent, mut session) = Stage::start().await;
    let mut web = pod("web", json!({"restartPolicy": "Always"}));
    web["metadata"]["annotations"] = json!({"pontoon/restart": "no"});
    session.run(&web).await;
    let found = stage.runtime.list().await.unwrap();
    stage.runtime.break_sandbox(&found.sandboxes[0].id);
    session.until_ready_after("web", 1).await;
    assert_eq!(stage.runtime.count(FakeCall::StopContainer), 1);
}
