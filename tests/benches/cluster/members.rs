//! Several servers that hold one cluster.

use crate::server::{self, Mode, PEERS, Server};
use anyhow::{Context as _, Result, bail};
use pontoon_client::Client;
use pontoon_wire::pontoon::v1::{CreateTokenRequest, Role};
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// For joining and catching up, on a busy machine.
const VOTING_TIMEOUT: Duration = Duration::from_secs(60);

/// The servers of a cluster. Killed when dropped.
#[derive(Debug)]
pub struct Members {
    servers: Vec<Server>,
    directories: Vec<TempDir>,
}

impl Members {
    /// Founds a cluster, has the others join it, and waits until all of them vote.
    pub async fn start(count: usize) -> Result<Self> {
        Self::start_with(count, &[]).await
    }

    /// The same with more arguments for the founder.
    pub async fn start_with(count: usize, settings: &[&str]) -> Result<Self> {
        let directory = server::directory()?;
        let founder =
            Server::start_with(Mode::Server, &directory, &[&PEERS, settings].concat()).await?;
        let url = founder.kubeconfig.server.clone();
        let client = founder.grpc()?;
        let (mut servers, mut directories) = (vec![founder], vec![directory]);
        while servers.len() < count {
            let token = client
                .create_token(CreateTokenRequest {
                    role: Role::Server.into(),
                    ..CreateTokenRequest::default()
                })
                .await?
                .token;
            let directory = server::directory()?;
            let more = [PEERS[0], PEERS[1], "--join", &url, "--token", &token];
            servers.push(Server::start_with(Mode::Server, &directory, &more).await?);
            directories.push(directory);
        }
        all_vote(&client, count).await?;
        Ok(Self {
            servers,
            directories,
        })
    }

    pub fn pids(&self) -> Vec<u32> {
        self.servers.iter().map(Server::pid).collect()
    }

    pub fn server(&self, nth: usize) -> &Server {
        &self.servers[nth]
    }

    /// See [`server::wait_for_backup`].
    pub async fn wait_for_backups(&self) -> Result<()> {
        for directory in &self.directories {
            server::wait_for_backup(directory).await?;
        }
        Ok(())
    }

    /// Which server leads.
    pub async fn leader(&self) -> Result<usize> {
        for (nth, server) in self.servers.iter().enumerate() {
            let status = server.grpc()?.status().await?;
            if status.leader_id == status.answered_by {
                return Ok(nth);
            }
        }
        bail!("no server leads")
    }

    /// Ends a server without a word, as a crash does.
    pub fn kill(&mut self, nth: usize) -> Result<()> {
        self.servers[nth].kill()
    }

    /// Starts a killed server again.
    pub async fn restart(&mut self, nth: usize) -> Result<()> {
        self.servers[nth].restart(&self.directories[nth]).await
    }

    /// Ends all of them as Ctrl-C does.
    pub async fn stop(self) -> Result<()> {
        for server in self.servers {
            server.stop().await?;
        }
        Ok(())
    }
}

async fn all_vote(client: &Client, count: usize) -> Result<()> {
    let started = Instant::now();
    while started.elapsed() < VOTING_TIMEOUT {
        let status = client.status().await.context("no status")?;
        if status.members.iter().filter(|member| member.voter).count() == count {
            return Ok(());
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    bail!("not all of {count} servers voted within {VOTING_TIMEOUT:?}")
}
