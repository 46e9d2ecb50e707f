//! A cluster of hollow nodes with agents.

use super::objects;
use crate::members::{Members, token};
use crate::server::{self, Server};
use anyhow::{Context as _, Result};
use futures::{StreamExt as _, TryStreamExt as _};
use k8s_openapi::api::core::v1::Node;
use pontoon_client::messages::{Role, Target};
use pontoon_client::{Selection, target};
use pontoon_launcher::{Daemon, arguments};
use serde_json::Value;
use std::collections::HashSet;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

/// Long enough that a slow machine gives a worse figure, and no failed run.
pub const PATIENCE: Duration = Duration::from_secs(1800);

/// Servers, and one process with all nodes.
pub struct Hollow {
    pub agents: Daemon,
    pub members: Members,
    /// The server that is asked.
    pub asked: usize,
    _directory: std::sync::Arc<tempfile::TempDir>,
}

impl Hollow {
    pub async fn start(nodes: usize) -> Result<Self> {
        Self::start_with(1, nodes).await
    }

    pub fn server(&self) -> &Server {
        &self.members.servers[self.asked]
    }

    pub async fn start_with(servers: usize, nodes: usize) -> Result<Self> {
        let directory = server::directory()?;
        let members = Members::start_with(servers, &["--pod-cidr", "10.128.0.0/11"]).await?;
        let server = &members.servers[0];
        let client = server.grpc()?;
        let made = futures::stream::iter(0..nodes).map(|_| token(&client, Role::Agent));
        let tokens: Vec<String> = made.buffered(16).try_collect().await?;
        std::fs::write(directory.path().join("tokens"), tokens.join("\n"))?;
        let words = arguments::hollow_nodes(Path::new(""), nodes, &server.kubeconfig.server);
        let mut command = Command::new(server::binary()?);
        command.args(words).current_dir(directory.path());
        let agents = Daemon::spawn(&mut command, directory.path().join("nodes.log"))?;
        let hollow = Self {
            agents,
            members,
            asked: 0,
            _directory: directory,
        };
        let all = target::collection::<Node>("");
        hollow.wait(&all, nodes, objects::is_ready).await?;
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
