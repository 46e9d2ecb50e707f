//! Several servers that hold one cluster.

use crate::server::{self, Mode, PEERS, Server};
use anyhow::{Context as _, Result, bail};
use pontoon_client::Client;
use pontoon_wire::pontoon::v1::{CreateTokenRequest, Role};
use std::time::{Duration, Instant};

/// For joining and catching up, on a busy machine.
const VOTING_TIMEOUT: Duration = Duration::from_secs(60);

/// The servers of a cluster. Killed when dropped.
#[derive(Debug)]
pub struct Members {
    pub servers: Vec<Server>,
}

impl Members {
    /// Founds a cluster, has the others join it, and waits until all of them vote.
    pub async fn start(count: usize) -> Result<Self> {
        Self::start_with(count, &[]).await
    }

    /// The same with more arguments for the founder.
    pub async fn start_with(count: usize, settings: &[&str]) -> Result<Self> {
        let settings = [&PEERS, settings].concat();
        let founder = Server::start_in(&server::directory()?, Mode::Server, &settings).await?;
        let url = founder.kubeconfig.server.clone();
        let client = founder.grpc()?;
        let mut servers = vec![founder];
        while servers.len() < count {
            let token = token(&client, Role::Server).await?;
            let more = [PEERS[0], PEERS[1], "--join", &url, "--token", &token];
            servers.push(Server::start_in(&server::directory()?, Mode::Server, &more).await?);
        }
        all_vote(&client, count).await?;
        Ok(Self { servers })
    }

    pub fn pids(&self) -> Vec<u32> {
        self.servers.iter().map(Server::pid).collect()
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

    /// Ends all of them as Ctrl-C does.
    pub fn stop(self) -> Result<()> {
        self.servers.into_iter().try_for_each(Server::stop)
    }
}

/// A fresh token to join with.
pub async fn token(client: &Client, role: Role) -> Result<String> {
    let wanted = CreateTokenRequest {
        role: role.into(),
        ..CreateTokenRequest::default()
    };
    Ok(client.create_token(wanted).await?.token)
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
