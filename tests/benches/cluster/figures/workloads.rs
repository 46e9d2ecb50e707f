//! Jobs, StatefulSets and a DaemonSet beside Deployments of as many pods, on hollow nodes with agents.
//!
//! Time runs from sending the objects until a watcher has seen each of them complete or ready.

use super::objects;
use crate::figures::Effort;
use crate::report::{Figure, Report, Unit};
use crate::samples::Samples;
use crate::server::{self, Mode, Server};
use anyhow::{Context as _, Result};
use futures::{StreamExt as _, TryStreamExt as _};
use k8s_openapi::api::{apps::v1 as apps, batch::v1::Job, core::v1::Node};
use pontoon_client::messages::{CreateTokenRequest, Role, Target};
use pontoon_client::{Selection, target};
use serde_json::{Value, json};
use std::collections::HashSet;
use std::process::Stdio;
use std::time::{Duration, Instant};

const PATIENCE: Duration = Duration::from_secs(300);

/// Pods of one StatefulSet, which start one after the other, and of the Deployment beside it.
const REPLICAS: usize = 10;

pub async fn measure(effort: Effort, report: &mut Report) -> Result<()> {
    let (sets, jobs, nodes) = (effort.of(100), effort.of(10_000), effort.of(120));
    let hollow = Hollow::start(nodes).await?;
    for (kind, target) in [
        (
            "StatefulSet",
            target::collection::<apps::StatefulSet>(objects::NAMESPACE),
        ),
        (
            "Deployment",
            target::collection::<apps::Deployment>(objects::NAMESPACE),
        ),
    ] {
        let all = (0..sets).map(|at| set(kind, at, Some(REPLICAS))).collect();
        let took = hollow.run(all, &target, "readyReplicas", REPLICAS).await?;
        add(
            report,
            format!("{sets} {kind}s of {REPLICAS} pods, until ready"),
            took,
        );
    }
    let target = target::collection::<Job>(objects::NAMESPACE);
    let all = (0..jobs).map(|at| batch("Job", at, &job_spec())).collect();
    let took = hollow.run(all, &target, "succeeded", 1).await?;
    add(report, format!("{jobs} Jobs, until complete"), took);
    drop(hollow);

    let hollow = Hollow::start(nodes).await?;
    let all = (0..jobs).map(|at| set("Deployment", at, Some(1))).collect();
    let deployments = target::collection::<apps::Deployment>(objects::NAMESPACE);
    let took = hollow.run(all, &deployments, "readyReplicas", 1).await?;
    add(
        report,
        format!("{jobs} Deployments of one pod, until ready"),
        took,
    );
    drop(hollow);

    let (hollow, crons) = (Hollow::start(nodes).await?, effort.of(1_000));
    let minute = (jiff::Timestamp::now().as_second() + 65) / 60;
    let spec = json!({"schedule": format!("{} * * * *", minute % 60), "jobTemplate": {"spec": job_spec()}});
    let all = (0..crons).map(|at| batch("CronJob", at, &spec)).collect();
    hollow.run(all, &target, "succeeded", 1).await?;
    let took = jiff::Timestamp::now().duration_since(jiff::Timestamp::from_second(minute * 60)?);
    add(
        report,
        format!("{crons} CronJobs, from their minute until complete"),
        took.try_into()?,
    );
    Ok(())
}

pub async fn daemons(effort: Effort, report: &mut Report) -> Result<()> {
    let nodes = effort.of(5_000);
    let hollow = Hollow::start(nodes).await?;
    let target = target::collection::<apps::DaemonSet>(objects::NAMESPACE);
    let took = hollow
        .run(
            vec![set("DaemonSet", 0, None)],
            &target,
            "numberReady",
            nodes,
        )
        .await?;
    add(
        report,
        format!("a DaemonSet on {nodes} nodes, until ready"),
        took,
    );
    let target = target::collection::<apps::Deployment>(objects::NAMESPACE);
    let took = hollow
        .run(
            vec![set("Deployment", 0, Some(nodes))],
            &target,
            "readyReplicas",
            nodes,
        )
        .await?;
    add(
        report,
        format!("a Deployment of {nodes} pods on them, until ready"),
        took,
    );
    Ok(())
}

fn add(report: &mut Report, name: String, took: Duration) {
    let mut samples = Samples::default();
    samples.add_duration(took);
    report.add(&Figure::new(name, Unit::Milliseconds, samples));
}

fn set(kind: &str, number: usize, replicas: Option<usize>) -> Value {
    let name = format!("{}-{number}", kind.to_lowercase());
    let mut spec = json!({
        "selector": {"matchLabels": {"app": name}},
        "template": {"metadata": {"labels": {"app": name}}, "spec": {"containers": [{"name": "main", "image": "played"}]}}
    });
    if let Some(replicas) = replicas {
        spec["replicas"] = replicas.into();
    }
    json!({"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name}, "spec": spec})
}

fn job_spec() -> Value {
    let containers = json!([{"name": "main", "image": "played", "command": ["exit", "0"]}]);
    json!({"template": {"spec": {"restartPolicy": "Never", "containers": containers}}})
}

fn batch(kind: &str, number: usize, spec: &Value) -> Value {
    json!({"apiVersion": "batch/v1", "kind": kind, "metadata": {"name": format!("work-{number}")}, "spec": spec})
}

/// A server, and one process with all nodes.
struct Hollow {
    _agents: tokio::process::Child,
    server: Server,
    _directory: tempfile::TempDir,
}

impl Hollow {
    async fn start(nodes: usize) -> Result<Self> {
        let directory = server::directory()?;
        let server =
            Server::start_with(Mode::Server, &directory, &["--pod-cidr", "10.128.0.0/11"]).await?;
        let client = server.grpc()?;
        let wanted = CreateTokenRequest {
            role: Role::Agent.into(),
            ..CreateTokenRequest::default()
        };
        let made = futures::stream::iter(0..nodes).map(|_| client.create_token(wanted.clone()));
        let tokens: Vec<String> = made
            .buffered(16)
            .map_ok(|made| made.token)
            .try_collect()
            .await?;
        std::fs::write(directory.path().join("tokens"), tokens.join("\n"))?;
        let agents = tokio::process::Command::new(server::binary()?)
            .args(["agent", "--runtime", "hollow", "--node-name", "node"])
            .args([
                "--nodes",
                &nodes.to_string(),
                "--server",
                &server.kubeconfig.server,
            ])
            .args(["--token-file", "tokens", "--data-dir", "nodes"])
            .current_dir(&directory)
            .stdout(Stdio::null())
            .stderr(std::fs::File::create(directory.path().join("nodes.log"))?)
            .kill_on_drop(true)
            .spawn()?;
        let hollow = Self {
            _agents: agents,
            server,
            _directory: directory,
        };
        let is_ready = |node: &Value| {
            let mut conditions = node["status"]["conditions"]
                .as_array()
                .into_iter()
                .flatten();
            conditions.any(|one| one["type"] == "Ready" && one["status"] == "True")
        };
        hollow
            .wait(&target::collection::<Node>(""), nodes, is_ready)
            .await?;
        let mut rest = hollow.server.rest().await?;
        objects::namespace(&mut rest).await?;
        objects::quiet(&mut rest).await?;
        Ok(hollow)
    }

    /// Makes the objects, and waits until as many of `target` have this count in their status.
    async fn run(
        &self,
        all: Vec<Value>,
        target: &Target,
        field: &str,
        count: usize,
    ) -> Result<Duration> {
        let start = Instant::now();
        let waiting = self.wait(target, all.len(), |object| object["status"][field] == count);
        tokio::try_join!(objects::apply(&self.server, all), waiting)?;
        Ok(start.elapsed())
    }

    async fn wait(
        &self,
        target: &Target,
        count: usize,
        is_done: impl Fn(&Value) -> bool,
    ) -> Result<()> {
        let (client, mut done) = (self.server.grpc()?, HashSet::new());
        let watching = async {
            while done.len() < count {
                // A watch that fell behind ends. The next one begins with what exists.
                let mut events = client.watch(target, &Selection::default(), 0).await?;
                while done.len() < count
                    && let Some(Ok(event)) = events.next().await
                {
                    let object = event.object.filter(|object| {
                        serde_json::from_slice(&object.json).is_ok_and(|value| is_done(&value))
                    });
                    done.extend(object.map(|object| object.name));
                }
            }
            Ok(())
        };
        let ended = tokio::time::timeout(PATIENCE, watching).await;
        ended.with_context(|| {
            format!(
                "only {} of {count} {} are done",
                done.len(),
                target.resource
            )
        })?
    }
}
