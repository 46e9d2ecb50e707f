//! The way to each machine's updater: through its server on the peer port, or its agent in a tunnel.

use crate::limits::{
    CALL_TIMEOUT, DELIVERY_TIMEOUT, FRAME_BYTES, IDLE_PERIOD, PIECE_BYTES, PIECE_TIMEOUT,
    READ_TIMEOUT, STATUS_BYTES,
};
use crate::releases::Releases;
use crate::run::{Goal, Machine, Run, UPGRADE};
use futures::future::join_all;
use pontoon_node_service::{NodeService, Others};
use pontoon_objects::VerbError;
use pontoon_release::internal::{Mailbox, Order, Status};
use pontoon_state::Replica;
use pontoon_state::records::Record as _;
use pontoon_wire::internal::node::v1::tunnel_frame::Frame;
use pontoon_wire::internal::node::v1::updaters_client::UpdatersClient;
use pontoon_wire::internal::node::v1::updaters_server::{self, UpdatersServer};
use pontoon_wire::internal::node::v1::{TunnelFrame, UpdaterAnswer, UpdaterRequest, UpdaterTunnel};
use pontoon_wire::internal::pontoon::v1::{ReleasePiece, ReleasePieceStored};
use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncReadExt as _;
use tokio::sync::Notify;
use tokio::time::timeout;
use tonic::service::Routes;
use tonic::{Code, Request, Response};

/// What one server needs to reach all updaters.
#[derive(Clone)]
pub struct Updaters {
    /// This server's store.
    pub replica: Arc<dyn Replica>,
    /// The other servers.
    pub others: Arc<dyn Others>,
    /// The nodes' sessions.
    pub nodes: NodeService,
    /// This server's copies.
    pub releases: Releases,
    /// That of this machine's updater. `pontoon dev` has none.
    pub directory: Option<PathBuf>,
}

/// A process that passes orders to its machine's updater.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Endpoint {
    Server(u64),
    Node(String),
}

#[derive(Debug, Clone)]
pub(crate) struct Reply {
    /// `None` while no updater runs.
    pub(crate) status: Option<Status>,
    /// A server is current, or a node is ready.
    pub(crate) is_healthy: bool,
}

/// Of the endpoints that have answered.
pub(crate) type Replies = BTreeMap<Endpoint, Reply>;

#[derive(Debug, thiserror::Error)]
pub(crate) enum CallError {
    #[error("it does not answer: {0}")]
    Unreachable(String),
    #[error("it refuses the request ({0}); version 0.2.0 must be upgraded by hand")]
    Refused(String),
    #[error("its updater cannot be used: {0}")]
    Mailbox(String),
    #[error(transparent)]
    Tunnel(#[from] VerbError),
    #[error(transparent)]
    File(#[from] io::Error),
    #[error("its updater's status cannot be read: {0}")]
    Json(#[from] serde_json::Error),
}

impl Updaters {
    /// Adds the service for other servers.
    #[must_use]
    pub fn add_peer_services(&self, routes: Routes) -> Routes {
        routes.add_service(UpdatersServer::new(self.clone()))
    }

    /// Removes the releases that no run needs, until it is dropped.
    pub async fn expire_releases(self) {
        loop {
            tokio::time::sleep(IDLE_PERIOD).await;
            if let Err(error) = self.prune().await {
                tracing::warn!(%error, "uploaded releases cannot be removed");
            }
        }
    }

    /// Delivers the release `file`, gives the order, and reads the status.
    pub(crate) async fn call(
        &self,
        endpoint: &Endpoint,
        order: Option<&Order>,
        file: Option<u64>,
    ) -> Result<Reply, CallError> {
        let order = order
            .map(serde_json::to_vec)
            .transpose()?
            .unwrap_or_default()
            .into();
        let request = UpdaterRequest { order, file };
        let patience = if file.is_some() {
            DELIVERY_TIMEOUT
        } else {
            CALL_TIMEOUT
        };
        let sent = Notify::new();
        let call = async {
            match endpoint {
                Endpoint::Server(id) => Box::pin(self.call_server(*id, request)).await,
                Endpoint::Node(name) => Box::pin(self.call_node(name, request, &sent)).await,
            }
        };
        let answer = tokio::select! {
            biased;
            answer = call => answer,
            () = stall(&sent, patience) => Err(CallError::Unreachable("timed out".to_owned())),
        };
        if let (Endpoint::Server(id), Err(CallError::Unreachable(_))) = (endpoint, &answer) {
            self.others.forget(*id);
        }
        let answer = answer?;
        if answer.status.len() + answer.error.len() > STATUS_BYTES {
            return Err(CallError::Mailbox("its answer is too large".to_owned()));
        }
        if !answer.error.is_empty() {
            return Err(CallError::Mailbox(answer.error));
        }
        let is_healthy = match endpoint {
            Endpoint::Server(_) => answer.is_current,
            Endpoint::Node(name) => crate::store::is_ready(&self.replica.view(), name),
        };
        Ok(Reply {
            status: serde_json::from_slice(&answer.status)?,
            is_healthy,
        })
    }

    /// Every server keeps a release, because any may have to lead the run.
    pub(crate) async fn store_everywhere(&self, piece: ReleasePiece) -> Result<(), tonic::Status> {
        let mut ids = self.others.ids();
        ids.push(self.others.me());
        let mut calls = Vec::new();
        for id in &ids {
            calls.push(timeout(
                PIECE_TIMEOUT,
                Box::pin(self.store_at(*id, piece.clone())),
            ));
        }
        let results = join_all(calls).await;
        for (id, result) in ids.iter().zip(results) {
            let why = match &result {
                Ok(Ok(())) => continue,
                Ok(Err(status)) => status.message(),
                Err(_) => "timed out",
            };
            let message = format!("server {id} cannot store the release: {why}");
            return Err(tonic::Status::failed_precondition(message));
        }
        Ok(())
    }

    /// Gives another server this one's copy of a release, if there is one.
    pub(crate) async fn copy_to(&self, id: u64, file: u64) -> Result<(), CallError> {
        let own = self.releases.open(file).ok();
        let Some(own) = own.filter(|_| id != self.others.me()) else {
            return Ok(());
        };
        let (mut source, mut offset) = (tokio::fs::File::from_std(own), 0);
        loop {
            let mut data = Vec::<u8>::with_capacity(PIECE_BYTES);
            let length = source.read_buf(&mut data).await?;
            if length == 0 {
                return Ok(());
            }
            let piece = ReleasePiece {
                file,
                offset,
                data: data.into(),
            };
            let stored = timeout(PIECE_TIMEOUT, Box::pin(self.store_at(id, piece))).await;
            stored.map_err(|_| CallError::Unreachable("timed out".to_owned()))??;
            offset += length as u64;
        }
    }

    async fn store_at(&self, id: u64, piece: ReleasePiece) -> Result<(), tonic::Status> {
        if id != self.others.me() {
            let mut client = UpdatersClient::new(self.others.channel(id).await?);
            return client.store(piece).await.map(drop);
        }
        if piece.offset == 0 {
            self.prune().await?;
        }
        let releases = self.releases.clone();
        Ok(blocking(move || releases.write(piece.file, piece.offset, &piece.data)).await?)
    }

    async fn prune(&self) -> io::Result<()> {
        let used: Vec<u64> = match Run::find(&self.replica.view(), UPGRADE) {
            Some((run, _)) if run.goal == Goal::Upgrade => {
                run.releases.iter().map(|it| it.file).collect()
            }
            _ => Vec::new(),
        };
        let releases = self.releases.clone();
        blocking(move || releases.prune(&used)).await
    }

    async fn call_server(
        &self,
        id: u64,
        request: UpdaterRequest,
    ) -> Result<UpdaterAnswer, CallError> {
        if id == self.others.me() {
            return Ok(self.answer(request).await);
        }
        let mut client = UpdatersClient::new(self.others.channel(id).await?);
        Ok(client.ask(request).await?.into_inner())
    }

    async fn answer(&self, request: UpdaterRequest) -> UpdaterAnswer {
        let (directory, releases) = (self.directory.clone(), self.releases.clone());
        let status = blocking(move || {
            let Some(mailbox) = directory.map(Mailbox::new) else {
                return Ok(b"null".to_vec());
            };
            if let Some(file) = request.file {
                let mut upload = mailbox.upload()?;
                io::copy(&mut releases.open(file)?, &mut upload)?;
                upload.commit()?;
            }
            if !request.order.is_empty() {
                mailbox.order(&serde_json::from_slice::<Order>(&request.order)?)?;
            }
            Ok(serde_json::to_vec(&mailbox.status()?)?)
        });
        let (status, error) = match status.await {
            Ok(status) => (status, String::new()),
            Err(error) => (Vec::new(), error.to_string()),
        };
        let reads = matches!(timeout(READ_TIMEOUT, self.replica.read()).await, Ok(Ok(_)));
        UpdaterAnswer {
            status: status.into(),
            error,
            is_current: reads && self.replica.trouble().is_none(),
        }
    }

    async fn call_node(
        &self,
        node: &str,
        request: UpdaterRequest,
        sent: &Notify,
    ) -> Result<UpdaterAnswer, CallError> {
        let release = request.file.map(|it| self.releases.open(it)).transpose()?;
        let open = UpdaterTunnel {
            order: request.order,
            has_release: release.is_some(),
        };
        let (send, mut receive, _permit) = Box::pin(self.nodes.updater(node, open)).await?.split();
        let feed = async {
            let mut release = release.map(tokio::fs::File::from_std);
            while let Some(file) = &mut release {
                let mut piece = Vec::with_capacity(FRAME_BYTES);
                let is_last = file.read_buf(&mut piece).await? == 0;
                let frame = if is_last {
                    Frame::StdinClosed(true)
                } else {
                    Frame::Stdin(piece.into())
                };
                if send.send(TunnelFrame { frame: Some(frame) }).await.is_err() || is_last {
                    break;
                }
                sent.notify_one();
            }
            io::Result::Ok(())
        };
        let frame = tokio::select! {
            Err(error) = feed => return Err(error.into()),
            frame = receive.recv() => frame.and_then(|it| it.frame),
        };
        let mut answer = UpdaterAnswer::default();
        match frame {
            Some(Frame::Stdout(status)) => answer.status = status,
            Some(Frame::Stderr(error)) => {
                answer.error = String::from_utf8_lossy(&error).into_owned()
            }
            Some(Frame::Error(why)) if why.len() < STATUS_BYTES => {
                return Err(CallError::Refused(why));
            }
            _ => return Err(CallError::Unreachable("the connection broke".to_owned())),
        }
        Ok(answer)
    }
}

#[tonic::async_trait]
impl updaters_server::Updaters for Updaters {
    async fn store(
        &self,
        request: Request<ReleasePiece>,
    ) -> Result<Response<ReleasePieceStored>, tonic::Status> {
        self.store_at(self.others.me(), request.into_inner())
            .await?;
        Ok(Response::new(ReleasePieceStored {}))
    }

    async fn ask(
        &self,
        request: Request<UpdaterRequest>,
    ) -> Result<Response<UpdaterAnswer>, tonic::Status> {
        Ok(Response::new(self.answer(request.into_inner()).await))
    }
}

impl From<tonic::Status> for CallError {
    fn from(status: tonic::Status) -> Self {
        match status.code() {
            Code::Unimplemented => Self::Refused("unknown to this server".to_owned()),
            _ => Self::Unreachable(status.message().to_owned()),
        }
    }
}

/// Ends when nothing has been sent for `patience`.
async fn stall(sent: &Notify, patience: Duration) {
    while timeout(patience, sent.notified()).await.is_ok() {}
}

pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    tokio::task::spawn_blocking(work).await?
}

/// The server comes first, because it has its own copy of the release.
pub(crate) fn endpoints(machine: &Machine) -> Vec<Endpoint> {
    let node = machine
        .is_node
        .then(|| Endpoint::Node(machine.name.clone()));
    machine
        .member
        .map(Endpoint::Server)
        .into_iter()
        .chain(node)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_delivery_ends_only_when_it_stands_still() {
        let (sent, begun) = (Notify::new(), tokio::time::Instant::now());
        let frames = async {
            for _ in 0..6 {
                tokio::time::sleep(DELIVERY_TIMEOUT / 2).await;
                sent.notify_one();
            }
        };
        let stalled = async {
            stall(&sent, DELIVERY_TIMEOUT).await;
            begun.elapsed()
        };
        assert_eq!(tokio::join!(frames, stalled).1, DELIVERY_TIMEOUT * 4);
    }
}
