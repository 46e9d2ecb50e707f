//! A cluster of hollow nodes with agents.

use super::objects;
use crate::members::Members;
use crate::server::{self, Server};
use anyhow::{Context as _, Result};
use futures::{StreamExt as _, TryStreamExt as _};
use k8s_openapi::api::core::v1::Node;
use pontoon_client::messages::{CreateTokenRequest, Role, Target};
use pontoon_client::{Selection, target};
use serde_json::Value;
use std::collections::HashSet;
use std::process::Stdio;
use std::time::{Duration, Instant};

/// Long enough that a slow machine gives a worse figure, and no failed run.
pub const PATIENCE: Duration = Duration::from_secs(1800);

/// Servers, and one process with all nodes.
pub struct Hollow {
    pub agents: tokio::process::Child,
    pub members: Members,
    /// The server that is asked.
    pub asked: usize,
    _directory: tempfile::TempDir,
}

impl Hollow {
    pub async fn start(nodes: usize) -> Result<Self> {
        Self::start_with(1, nodes).await
    }

    pub fn server(&self) -> &Server {
        self.members.server(self.asked)
    }

    pub async fn start_with(servers: usize, nodes: usize) -> Result<Self> {
        let directory = server::directory()?;
        let members = Members::start_with(servers, &["--pod-cidr", "10.128.0.0/11"]).await?;
        let server = members.server(0);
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
            agents,
            members,
            asked: 0,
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
        let mut rest = hollow.server().rest().await?;
        objects::namespace(&mut rest).await?;
        objects::quiet(&mut rest).await?;
        Ok(hollow)
    }

    /// Makes the objects, and waits until as many of `target` have this count in their status.
    pub async fn run(
        &self,
        all: Vec<Value>,
        target: &Target,
        field: &str,
        count: usize,
    ) -> Result<Duration> {
        let start = Instant::now();
        let waiting = self.wait(target, all.len(), |object| object["status"][field] == count);
        tokio::try_join!(objects::apply(self.server(), all), waiting)?;
        Ok(start.elapsed())
    }

    pub async fn wait(
        &self,
        target: &Target,
        count: usize,
        is_done: impl Fn(&Value) -> bool,
    ) -> Result<()> {
        let (client, mut done) = (self.server().grpc()?, HashSet::new());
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
