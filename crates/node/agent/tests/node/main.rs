//! The agent as a server and a runtime see it, under paused time.
#![allow(clippy::unwrap_used, missing_docs)]

mod attempts;
mod clock;
mod enrol;
mod forced_deletion;
mod host_image;
mod older_server;
mod pulls;
mod runtime_aliases;
mod shutdown;
mod stage;
mod tokens;
mod upkeep;

use k8s_openapi::api::core::v1::PodStatus;
use pontoon_network::dataplane::Dataplane;
use pontoon_runtime::conformance::program::Program;
use pontoon_runtime::fake::FakeCall;
use pontoon_runtime::{Runtime, RuntimeError};
use pontoon_wire::node::v1::{
    ExecTunnel, LogsTunnel, Servers, ServiceUpdate, down, open_tunnel, tunnel_frame::Frame,
};
use serde_json::json;
use stage::{Session, Stage, deleted, is_ready, ledger_of, pod, restarts, send, uid, waiting};
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

const GRACE: Duration = Duration::from_secs(1);

/// Nobody is in a hurry.
fn patient() -> watch::Receiver<bool> {
    watch::channel(false).1
}

/// Runs a program once in the pod `job`, until that has succeeded.
async fn run_job(session: &mut Session, program: &Program) -> PodStatus {
    let spec = json!({"restartPolicy": "Never",
        "containers": [{"name": "web", "image": "host", "command": program.scripted()}]});
    session.assign(&pod("job", spec), &[]).await;
    session.until_phase("job", "Succeeded").await
}

fn printing(stdout: String) -> Program {
    Program::Print {
        stdout,
        stderr: String::new(),
        code: 0,
    }
}

/// Asks for a command in the pod `web` that writes what it reads.
fn echo() -> open_tunnel::Request {
    open_tunnel::Request::Exec(ExecTunnel {
        pod_uid: uid("web"),
        container: "web".to_owned(),
        command: Program::Echo.scripted(),
        stdin: true,
        ..ExecTunnel::default()
    })
}

#[tokio::test(start_paused = true)]
async fn an_assigned_pod_runs_and_is_reported_ready() {
    let (stage, agent, mut session) = Stage::start().await;
    assert_eq!(session.hello.node_name, "n1");
    assert_eq!(session.hello.handlers, ["fake"]);
    let node = session.node();
    assert_eq!(node["metadata"]["labels"]["disk"], "ssd");
    assert_eq!(node["metadata"]["labels"]["kubernetes.io/hostname"], "n1");
    let conditions = node["status"]["conditions"].as_array().unwrap();
    assert_eq!(conditions.last().unwrap()["type"], "Ready");
    session.synced().await;
    let status = session.run(&pod("web", json!({}))).await;
    assert_eq!(status.phase.as_deref(), Some("Running"));
    assert_eq!(
        status.pod_ip,
        Some(stage.dataplane.attached()[0].ip.to_string())
    );
    let id = status.container_statuses.unwrap()[0]
        .container_id
        .clone()
        .unwrap();
    assert!(id.starts_with("fake://"), "{id}");
    let sandbox = stage.runtime.sandbox_spec(&uid("web")).unwrap();
    assert!(
        sandbox
            .resolv_conf
            .unwrap()
            .contains("default.svc.cluster.test")
    );
    assert!(sandbox.hosts.unwrap().contains("\tweb\n"));
    agent.leave().await;
    assert_eq!(ledger_of(stage.directory.path()).len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_crashed_container_is_restarted_with_back_off() {
    let (stage, _agent, mut session) = Stage::running(&pod("web", json!({}))).await;
    assert!(stage.runtime.exit(&uid("web"), "web", 1));
    session.until_ready_after("web", 1).await;
    let before = stage.world.now();
    assert!(stage.runtime.exit(&uid("web"), "web", 1));
    session.until_waiting("web", "CrashLoopBackOff").await;
    session.until_ready_after("web", 2).await;
    let waited = stage.world.now().duration_since(before);
    assert!((10..12).contains(&waited.as_secs()), "{waited:?}");
    let backed_off = session
        .events
        .iter()
        .any(|e| e.reason.as_deref() == Some("BackOff"));
    assert!(backed_off, "{:?}", session.events);
}

#[tokio::test(start_paused = true)]
async fn a_program_that_ends_before_its_start_is_answered_is_not_lost() {
    let (_stage, _agent, mut session) = Stage::start().await;
    let status = run_job(&mut session, &Program::Exit { code: 0 }).await;
    assert_eq!(restarts(&status), 0);
}

#[tokio::test(start_paused = true)]
async fn a_deleted_pod_is_stopped_removed_and_reported_so() {
    let (stage, agent, mut session) = Stage::start().await;
    let web = pod("web", json!({"volumes": [{"name": "v", "emptyDir": {}}]}));
    session.run(&web).await;
    session.assign(&deleted(web.clone()), &[]).await;
    let last = session.until_removed("web").await;
    assert_eq!(last.phase.as_deref(), Some("Failed"));
    assert!(stage.runtime.list().await.unwrap().sandboxes.is_empty());
    assert!(stage.dataplane.attached().is_empty());
    // What the server still sends of it is an echo: the removal is reported again, and nothing
    // starts.
    session.assign(&deleted(web), &[]).await;
    session.until_removed("web").await;
    assert_eq!(stage.runtime.count(FakeCall::StartContainer), 1);
    session.unassign("web").await;
    agent.leave().await;
    assert!(ledger_of(stage.directory.path()).is_empty());
    assert!(!stage.pod_directory("web").exists());
}

#[tokio::test(start_paused = true)]
async fn a_restarted_agent_adopts_what_runs_and_restarts_nothing() {
    let (mut stage, agent, mut session) = Stage::start().await;
    let before = session.run(&pod("web", json!({}))).await;
    agent.leave().await;
    drop(session);
    let _agent = stage.agent().await;
    let mut session = stage.session().await;
    session.assign(&pod("web", json!({})), &[]).await;
    session.synced().await;
    let after = session.until("web", is_ready).await;
    assert_eq!(after.container_statuses, before.container_statuses);
    assert_eq!(after.start_time, before.start_time);
    assert_eq!(stage.runtime.count(FakeCall::StartContainer), 1);
    assert!(stage.runtime.exit(&uid("web"), "web", 1));
    session.until_ready_after("web", 1).await;
}

#[tokio::test(start_paused = true)]
async fn pods_go_on_with_every_server_down_and_after_a_restart_of_the_agent() {
    let (mut stage, agent, session) = Stage::running(&pod("web", json!({}))).await;
    stage.server_away.store(true, Ordering::SeqCst);
    drop(session);
    agent.leave().await;
    stage.runtime.exit(&uid("web"), "web", 1);
    let _agent = stage.agent().await;
    stage.until_started(2).await;
    stage.server_away.store(false, Ordering::SeqCst);
    let mut session = stage.session().await;
    session.until_ready_after("web", 1).await;
}

#[tokio::test(start_paused = true)]
async fn a_lost_session_is_dialled_again_and_what_was_not_acknowledged_is_sent_again() {
    let (mut stage, _agent, session) = Stage::start().await;
    session.assign(&pod("web", json!({})), &[]).await;
    stage.until_started(1).await;
    drop(session);
    let mut session = stage.session().await;
    session.until("web", is_ready).await;
    assert_eq!(stage.runtime.count(FakeCall::StartContainer), 1);
}

#[tokio::test(start_paused = true)]
async fn what_the_synced_session_does_not_name_is_removed() {
    let (mut stage, agent, mut session) = Stage::start().await;
    session.assign(&pod("web", json!({})), &[]).await;
    session.assign(&pod("stray", json!({})), &[]).await;
    session.until("web", is_ready).await;
    agent.leave().await;
    drop(session);
    // The ledger forgets one of them: only the runtime has it still.
    let file = format!("ledger/pods/{}.json", uid("stray"));
    std::fs::remove_file(stage.directory.path().join(file)).unwrap();
    let agent = stage.agent().await;
    let session = stage.session().await;
    let mut synced = agent.synced();
    session.synced().await;
    synced.wait_for(|synced| *synced).await.unwrap();
    while !stage.dataplane.attached().is_empty() {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    let left = stage.runtime.list().await.unwrap();
    assert!(left.sandboxes.is_empty(), "{left:?}");
}

#[tokio::test(start_paused = true)]
async fn a_cluster_restored_from_before_a_report_is_told_again_and_the_pod_is_not_touched() {
    let (mut stage, _agent, mut session) = Stage::start().await;
    let before = session.run(&pod("web", json!({}))).await;
    session.send_away().await;
    let mut session = stage.session().await;
    session.assign(&pod("web", json!({})), &[]).await;
    session.synced().await;
    let after = session.until("web", is_ready).await;
    assert_eq!(after.container_statuses, before.container_statuses);
    assert_eq!(stage.runtime.count(FakeCall::StartContainer), 1);
}

#[tokio::test(start_paused = true)]
async fn a_cluster_restored_from_before_a_deletion_has_the_pod_again() {
    let (mut stage, _agent, mut session) = Stage::start().await;
    let web = pod("web", json!({}));
    session.run(&web).await;
    session.assign(&deleted(web.clone()), &[]).await;
    session.until_removed("web").await;
    session.send_away().await;
    let mut session = stage.session().await;
    session.assign(&web, &[]).await;
    session.synced().await;
    session.until("web", is_ready).await;
    assert_eq!(stage.runtime.count(FakeCall::StartContainer), 2);
}

#[tokio::test(start_paused = true)]
async fn a_missing_secret_holds_the_container_until_it_arrives() {
    let (stage, _agent, mut session) = Stage::start().await;
    let env = json!([{"name": "KEY", "valueFrom": {"secretKeyRef": {"name": "keys", "key": "k"}}}]);
    let web = pod(
        "web",
        json!({"containers": [{"name": "web", "image": "host", "env": env}]}),
    );
    session.assign(&web, &[]).await;
    let status = session
        .until_waiting("web", "CreateContainerConfigError")
        .await;
    assert_eq!(
        waiting(&status).unwrap().message.unwrap(),
        "secret \"keys\" not found"
    );
    let keys = json!({"kind": "Secret", "metadata": {"name": "keys"}, "data": {"k": "djE="}});
    let before = stage.world.now();
    session.assign(&web, &[keys]).await;
    session.until("web", is_ready).await;
    assert!(stage.world.now().duration_since(before).as_secs() < 1);
    let spec = stage.runtime.container_spec(&uid("web"), "web", 0).unwrap();
    assert!(spec.env.contains(&("KEY".to_owned(), "v1".to_owned())));
}

#[tokio::test(start_paused = true)]
async fn a_runtime_class_without_a_handler_here_is_said_and_nothing_runs() {
    let (stage, _agent, mut session) = Stage::start().await;
    let class = json!({"kind": "RuntimeClass", "metadata": {"name": "gpu"}, "handler": "gpu"});
    session
        .assign(&pod("web", json!({"runtimeClassName": "gpu"})), &[class])
        .await;
    session.until("web", |_| true).await;
    while session.events.is_empty() {
        let _ = tokio::time::timeout(Duration::from_secs(60), session.until("web", |_| true)).await;
    }
    session.assert_event("no runtime for \"gpu\" is configured");
    assert_eq!(stage.runtime.count(FakeCall::CreateSandbox), 0);
}

#[tokio::test(start_paused = true)]
async fn a_runtime_that_fails_once_is_asked_again() {
    let mut stage = Stage::new();
    let away = RuntimeError::Unavailable {
        message: "daemon is away".to_owned(),
    };
    for call in [
        FakeCall::List,
        FakeCall::CreateSandbox,
        FakeCall::StartContainer,
    ] {
        stage.runtime.fail_next(call, away.clone());
    }
    let _agent = stage.agent().await;
    let mut session = stage.session().await;
    session.assign(&pod("web", json!({})), &[]).await;
    session.until_ready_after("web", 0).await;
}

fn service() -> down::Message {
    let service = json!({"metadata": {"name": "web", "namespace": "default"},
        "spec": {"clusterIP": "10.96.0.9", "ports": [{"port": 80}]}});
    let slice = json!({"metadata": {"name": "web-1"}, "addressType": "IPv4", "ports": [{"port": 8080}],
        "endpoints": [{"addresses": ["10.1.0.5"], "nodeName": "n1", "conditions": {"ready": true},
            "targetRef": {"kind": "Pod", "uid": uid("web")}},
            {"addresses": ["10.1.1.5"], "nodeName": "n2", "conditions": {"ready": true}}]});
    down::Message::Service(ServiceUpdate {
        namespace: "default".to_owned(),
        name: "web".to_owned(),
        deleted: false,
        service: service.to_string().into(),
        slices: vec![slice.to_string().into()],
        revision: 1,
    })
}

async fn endpoints(stage: &Stage, wanted: usize) {
    let count = || {
        let rules = stage.dataplane.services();
        rules.first().map(|rule| rule.ports[0].endpoints.len())
    };
    while count() != Some(wanted) {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_pod_that_turns_unready_leaves_its_services_within_100_ms() {
    let (stage, _agent, mut session) = Stage::start().await;
    let probe = json!({"exec": {"command": ["check"]}, "periodSeconds": 1, "failureThreshold": 1});
    let spec = json!({"containers": [{"name": "web", "image": "host", "readinessProbe": probe,
        "lifecycle": {"preStop": {"sleep": {"seconds": 20}}}}]});
    let web = pod("web", spec);
    session.assign(&web, &[]).await;
    session.send(service()).await;
    session.synced().await;
    session.until("web", is_ready).await;
    endpoints(&stage, 2).await;
    stage.runtime.set_exec_result("web", 1, "not well");
    session.until("web", |s| !is_ready(s)).await;
    let told = stage.world.now();
    endpoints(&stage, 1).await;
    assert!(stage.world.now().duration_since(told).as_millis() < 100);
    stage.runtime.set_exec_result("web", 0, "");
    session.until("web", is_ready).await;
    endpoints(&stage, 2).await;
    // A pod that begins to end leaves at once, though it runs through its grace.
    let told = stage.world.now();
    session.assign(&deleted(web), &[]).await;
    endpoints(&stage, 1).await;
    assert!(stage.world.now().duration_since(told).as_millis() < 100);
}

#[tokio::test(start_paused = true)]
async fn the_name_server_knows_a_pod_for_as_long_as_it_has_its_address() {
    let (mut stage, agent, session) = Stage::running(&pod("web", json!({}))).await;
    let known = [(
        stage.dataplane.attached()[0].ip,
        "default.svc.cluster.test".to_owned(),
    )];
    assert!(stage.askers.0.lock().clone().into_iter().eq(known.clone()));
    // A new agent has a new name server.
    agent.leave().await;
    drop(session);
    stage.askers.0.lock().clear();
    let agent = stage.agent().await;
    let mut session = stage.session().await;
    session.run(&pod("web", json!({}))).await;
    assert!(stage.askers.0.lock().clone().into_iter().eq(known));
    agent.clear(GRACE, &patient()).await;
    assert!(stage.askers.0.lock().is_empty());
}

#[tokio::test(start_paused = true)]
async fn logs_are_carried_through_a_tunnel() {
    let (mut stage, _agent, mut session) = Stage::start().await;
    run_job(&mut session, &printing("one\ntwo\nthree\n".to_owned())).await;
    let logs = |follow| {
        open_tunnel::Request::Logs(LogsTunnel {
            pod_uid: uid("job"),
            container: "web".to_owned(),
            follow,
            tail_lines: Some(2),
            ..LogsTunnel::default()
        })
    };
    for follow in [false, true] {
        let mut tunnel = stage.tunnel(&session, logs(follow)).await;
        let whole = Some(Frame::ExitCode(0));
        assert_eq!(tunnel.text().await, ("two\nthree\n".to_owned(), whole));
    }
    // A load balancer may lead to another server: the session's own connection is right.
    stage.lines.strays.store(true, Ordering::SeqCst);
    session.send_away().await;
    stage.lines.strays.store(false, Ordering::SeqCst);
    let session = stage.session().await;
    stage.lines.strays.store(true, Ordering::SeqCst);
    let mut tunnel = stage.tunnel(&session, logs(false)).await;
    assert_eq!(tunnel.text().await.0, "two\nthree\n");
    let mut unknown = logs(false);
    if let open_tunnel::Request::Logs(logs) = &mut unknown {
        logs.pod_uid = "none".to_owned();
    }
    let mut tunnel = stage.tunnel(&session, unknown).await;
    let (_, last) = tunnel.text().await;
    assert!(matches!(last, Some(Frame::Error(_))), "{last:?}");
}

#[tokio::test(start_paused = true)]
async fn tunnels_that_nobody_reads_leave_the_session_alone() {
    let (mut stage, _agent, mut session) = Stage::start().await;
    run_job(
        &mut session,
        &printing(format!("{}\n", "many words ".repeat(50)).repeat(400)),
    )
    .await;
    let logs = open_tunnel::Request::Logs(LogsTunnel {
        pod_uid: uid("job"),
        container: "web".to_owned(),
        ..LogsTunnel::default()
    });
    // Together they have more to say than this server takes unread on one connection, which is 1
    // MiB.
    let mut unread = Vec::new();
    for _ in 0..5 {
        let tunnel = stage.tunnel(&session, logs.clone());
        let tunnel = tokio::time::timeout(Duration::from_secs(60), tunnel).await;
        unread.push(tunnel.expect("the tunnel is opened"));
    }
    for _ in 0..10 {
        let beat = tokio::time::timeout(Duration::from_secs(6), session.beat()).await;
        beat.expect("the heart beats on");
    }
}

#[tokio::test(start_paused = true)]
async fn a_command_may_write_before_it_has_read_everything() {
    let (mut stage, _agent, session) = Stage::running(&pod("web", json!({}))).await;
    let mut tunnel = stage.tunnel(&session, echo()).await;
    let down = tunnel.down.clone();
    let sending = async move {
        let chunk = bytes::Bytes::from("x".repeat(32 << 10));
        for _ in 0..256 {
            send(&down, Frame::Stdin(chunk.clone())).await;
        }
        send(&down, Frame::StdinClosed(true)).await;
    };
    let echoed = async { tokio::join!(sending, tunnel.text()).1 };
    let (text, last) = tokio::time::timeout(Duration::from_secs(60), echoed)
        .await
        .expect("neither waits for the other");
    assert_eq!(text.len(), 256 * (32 << 10));
    assert_eq!(last, Some(Frame::ExitCode(0)));
}

#[tokio::test(start_paused = true)]
async fn exec_carries_input_output_and_the_exit_code() {
    let (mut stage, _agent, session) = Stage::running(&pod("web", json!({}))).await;
    let mut tunnel = stage.tunnel(&session, echo()).await;
    send(&tunnel.down, Frame::Stdin("hello".into())).await;
    send(&tunnel.down, Frame::StdinClosed(true)).await;
    let (text, last) = tunnel.text().await;
    assert_eq!(text, "hello");
    assert_eq!(last, Some(Frame::ExitCode(0)));
}

#[tokio::test(start_paused = true)]
async fn an_agent_that_ends_with_its_pods_leaves_nothing() {
    let (stage, agent, mut session) = Stage::start().await;
    session.assign(&pod("web", json!({})), &[]).await;
    session.assign(&pod("db", json!({})), &[]).await;
    session.until("web", is_ready).await;
    agent.clear(GRACE, &patient()).await;
    let left = stage.runtime.list().await.unwrap();
    assert!(
        left.sandboxes.is_empty() && left.containers.is_empty(),
        "{left:?}"
    );
    assert!(stage.dataplane.attached().is_empty());
    assert!(ledger_of(stage.directory.path()).is_empty());
}

#[tokio::test(start_paused = true)]
async fn pods_that_do_not_end_are_killed_at_once_when_somebody_is_in_a_hurry() {
    let (stage, agent, mut session) = Stage::start().await;
    let ready = stage.directory.path().join("ready");
    let deaf = Program::DeafToTerm { ready }.scripted();
    let spec = json!({"containers": [{"name": "web", "image": "host", "command": deaf}]});
    session.run(&pod("deaf", spec)).await;
    let (hurry, hurried) = watch::channel(false);
    let (began, long, asked) = (
        Instant::now(),
        Duration::from_hours(1),
        Duration::from_secs(5),
    );
    let ask = async {
        tokio::time::sleep(asked).await;
        hurry.send_replace(true);
    };
    tokio::join!(agent.clear(long, &hurried), ask);
    let took = began.elapsed();
    assert!(took >= asked && took < asked * 2, "{took:?}");
    assert!(stage.runtime.list().await.unwrap().containers.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_server_that_goes_is_left_at_once_and_no_status_is_lost() {
    let (mut stage, _agent, mut session) = Stage::start().await;
    let urls = vec!["https://a:6443".to_owned(), "https://b:6443".to_owned()];
    session
        .send(down::Message::Servers(Servers { urls: urls.clone() }))
        .await;
    session.synced().await;
    let web = pod("web", json!({}));
    session.assign(&web, &[]).await;
    // The server takes the report and goes before it has said so.
    session.unheard().await;
    let left = Instant::now();
    session.send_away().await;
    let mut other = stage.session().await;
    assert!(
        left.elapsed() < Duration::from_secs(1),
        "{:?}",
        left.elapsed()
    );
    assert_eq!(stage.lines.turned_away.load(Ordering::SeqCst), 1);
    assert_eq!(*stage.lines.learned.lock(), urls);
    other.assign(&web, &[]).await;
    other.synced().await;
    let status = other.until("web", is_ready).await;
    assert_eq!(restarts(&status), 0);
    assert_eq!(stage.runtime.count(FakeCall::StartContainer), 1);
}

#[tokio::test(start_paused = true)]
async fn servers_that_refuse_are_asked_ever_less_often() {
    let mut stage = Stage::new();
    let _agent = stage.agent().await;
    let began = Instant::now();
    for _ in 0..8 {
        stage.session().await.send_away().await;
    }
    let all = began.elapsed();
    assert!(all > Duration::from_secs(5), "{all:?}");
    assert_eq!(stage.lines.turned_away.load(Ordering::SeqCst), 7);
}

#[tokio::test(start_paused = true)]
async fn a_pod_whose_volume_holds_more_than_it_may_is_evicted() {
    let (stage, _agent, mut session) = Stage::start().await;
    let volumes = json!([{"name": "cache", "emptyDir": {"sizeLimit": "1Mi"}}]);
    session.run(&pod("web", json!({"volumes": volumes}))).await;
    let volume = stage.pod_directory("web").join("volumes/cache/large");
    std::fs::write(volume, vec![1; 2 << 20]).unwrap();
    let status = session.until_phase("web", "Failed").await;
    assert_eq!(status.reason.as_deref(), Some("Evicted"));
    let message = status.message.unwrap();
    assert!(
        message.contains("\"cache\" exceeds the limit \"1Mi\""),
        "{message}"
    );
}
