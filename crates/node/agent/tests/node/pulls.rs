//! What a node tells of a slow pull.

use crate::stage::{Session, Stage, is_ready, pod, waiting};
use futures::stream::BoxStream;
use k8s_openapi::api::core::v1::PodStatus;
use pontoon_agent::{Agent, Config};
use pontoon_runtime::fake::FakeRuntime;
use pontoon_runtime::progress::{Progress, report};
use pontoon_runtime::{
    Capabilities, ContainerId, ContainerSpec, ContainerStats, ContainerStatus, ExecSession,
    ExecSpec, Inventory, PullPolicy, Runtime, RuntimeError, RuntimeEvent, RuntimeVersion,
    SandboxId, SandboxSpec,
};
use pontoon_wire::node::v1::{ImagesTunnel, images_tunnel, open_tunnel, tunnel_frame::Frame};
use pontoon_wire::pontoon::v1::PullProgress;
use prost::Message as _;
use serde_json::{Value, json};
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// Pulls `app:SECONDS` with one megabyte in a second. No other image can be reached.
struct Slow(FakeRuntime);

#[tonic::async_trait]
impl Runtime for Slow {
    async fn ensure_image(&self, image: &str, _: PullPolicy) -> Result<String, RuntimeError> {
        report(Progress::Resolving);
        let Some(Ok(seconds)) = image.strip_prefix("app:").map(str::parse::<u64>) else {
            let message = "connection refused".to_owned();
            return Err(RuntimeError::Unavailable { message });
        };
        let size_bytes = seconds * 1_000_000;
        for done_bytes in (0..size_bytes).step_by(500_000) {
            report(Progress::Downloading {
                done_bytes,
                total_bytes: Some(size_bytes),
            });
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
        report(Progress::Pulled { size_bytes });
        Ok(image.to_owned())
    }

    fn handler(&self) -> &str {
        self.0.handler()
    }

    async fn version(&self) -> Result<RuntimeVersion, RuntimeError> {
        self.0.version().await
    }

    fn capabilities(&self) -> &Capabilities {
        self.0.capabilities()
    }

    async fn create_sandbox(&self, spec: &SandboxSpec) -> Result<SandboxId, RuntimeError> {
        self.0.create_sandbox(spec).await
    }

    async fn start_container(
        &self,
        sandbox: &SandboxId,
        spec: &ContainerSpec,
    ) -> Result<ContainerStatus, RuntimeError> {
        self.0.start_container(sandbox, spec).await
    }

    async fn stop_container(
        &self,
        id: &ContainerId,
        grace: Duration,
    ) -> Result<ContainerStatus, RuntimeError> {
        self.0.stop_container(id, grace).await
    }

    async fn remove_container(&self, id: &ContainerId) -> Result<(), RuntimeError> {
        self.0.remove_container(id).await
    }

    async fn stop_sandbox(&self, id: &SandboxId) -> Result<(), RuntimeError> {
        self.0.stop_sandbox(id).await
    }

    async fn remove_sandbox(&self, id: &SandboxId) -> Result<(), RuntimeError> {
        self.0.remove_sandbox(id).await
    }

    async fn list(&self) -> Result<Inventory, RuntimeError> {
        self.0.list().await
    }

    fn events(&self) -> BoxStream<'static, RuntimeEvent> {
        self.0.events()
    }

    async fn exec(&self, id: &ContainerId, spec: &ExecSpec) -> Result<ExecSession, RuntimeError> {
        self.0.exec(id, spec).await
    }

    async fn stats(&self, id: &ContainerId) -> Result<ContainerStats, RuntimeError> {
        self.0.stats(id).await
    }
}

fn with_image(image: &str) -> Value {
    let container = json!({"name": "web", "image": image, "imagePullPolicy": "IfNotPresent"});
    pod("web", json!({"containers": [container]}))
}

fn message(status: &PodStatus) -> Option<String> {
    waiting(status)?.message
}

async fn start_slow() -> (Stage, Agent, Session) {
    let mut stage = Stage::new();
    let config = Config {
        runtimes: vec![Arc::new(Slow(stage.runtime.clone()))],
        ..stage.config()
    };
    let agent = Agent::start(config).await.unwrap();
    let session = stage.session().await;
    (stage, agent, session)
}

#[tokio::test(start_paused = true)]
async fn a_pull_has_two_events_and_few_reports_of_progress() {
    for (seconds, took, reports) in [(1, "1s", 0..1), (600, "10m0s", 20..30)] {
        let (_stage, _agent, mut session) = start_slow().await;
        let image = format!("app:{seconds}");
        session.assign(&with_image(&image), &[]).await;
        let seen = RefCell::new(BTreeSet::new());
        let is_over = |status: &PodStatus| {
            seen.borrow_mut().extend(message(status));
            is_ready(status)
        };
        session.until("web", is_over).await;
        let seen = seen.into_inner();
        assert!(reports.contains(&seen.len()), "{seen:?}");
        let is_progress = |text: &String| {
            text.starts_with("Pulling image \"app:600\": ") && text.contains(" of 600.0 MB (")
        };
        assert!(seen.iter().all(is_progress), "{seen:?}");
        // Events may follow the status, so wait for one more.
        session.unassign("web").await;
        session.until_removed("web").await;
        let events = session.events.iter().filter_map(|e| e.message.as_deref());
        let pulled = format!(
            "Successfully pulled image {image:?} in {took} ({took} including waiting). \
             Image size: {seconds}000000 bytes."
        );
        assert_eq!(
            Vec::from_iter(events.filter(|text| text.contains("image"))),
            [format!("Pulling image {image:?}"), pulled]
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_failed_pull_names_the_image_once_and_does_not_blame_the_runtime() {
    let (_stage, _agent, mut session) = start_slow().await;
    session.assign(&with_image("far:1"), &[]).await;
    assert_eq!(
        message(&session.until_waiting("web", "ImagePullBackOff").await).unwrap(),
        "Back-off pulling image \"far:1\": ErrImagePull: connection refused"
    );
}

#[tokio::test(start_paused = true)]
async fn an_order_to_pull_is_answered_with_its_progress() {
    let (mut stage, _agent, session) = start_slow().await;
    let order = open_tunnel::Request::Images(ImagesTunnel {
        runtime: String::new(),
        order: Some(images_tunnel::Order::Pull("app:2".to_owned())),
    });
    let mut tunnel = stage.tunnel(&session, order).await;
    let mut told = Vec::new();
    while let Some(Frame::Stderr(bytes)) = tunnel.up.message().await.unwrap().unwrap().frame {
        told.push(PullProgress::decode(bytes).unwrap().text);
    }
    assert!(told.contains(&"1.0 of 2.0 MB (50%)".to_owned()), "{told:?}");
}
