//! Joins backups in a target to the API server and the other servers.

use bytes::{Buf as _, Bytes};
use pontoon_apiserver::registrar::Backup;
use pontoon_apiserver::{ApiServer, NodeLiveness, Others, PeerPath, RegistrarError, VerbError};
use pontoon_backups::{Backups, Right, Server};
use pontoon_identity::Identity;
use pontoon_objects::{Request, Writer};
use pontoon_state::{Object, Replica};
use pontoon_world::World;
use std::collections::BTreeMap;
use std::io::{self, Read};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tonic::Status;
use tonic::service::Routes;
use tonic::transport::Channel;

struct Host {
    /// The API server holds the services of backups, and they hold this.
    api: Weak<ApiServer>,
    liveness: NodeLiveness,
    others: Box<dyn Others>,
    world: World,
}

/// A backup as a stream of bytes.
struct Archive {
    backup: Backup,
    piece: Bytes,
}

/// Makes the backups of a server, and has its API serve them with the services of `beside`.
pub(super) fn join(
    api: &Arc<ApiServer>,
    replica: Arc<dyn Replica>,
    others: impl Others,
    world: World,
    cluster: String,
    beside: Routes,
) -> Backups {
    let host = Host {
        api: Arc::downgrade(api),
        liveness: api.liveness(),
        others: Box::new(others),
        world: world.clone(),
    };
    let writer = Writer::new(replica.clone(), api.verbs().webhooks());
    let backups = Backups::new(replica, writer, world, cluster, Box::new(host));
    api.serve_beside(backups.add_api_services(beside));
    backups
}

impl Host {
    fn api(&self) -> Result<Arc<ApiServer>, VerbError> {
        let stops = || VerbError::Unavailable("the server is stopping".into());
        self.api.upgrade().ok_or_else(stops)
    }
}

#[tonic::async_trait]
impl Server for Host {
    async fn archive(&self) -> Result<Box<dyn Read + Send>, VerbError> {
        let backup = match self.api()?.registrar().backup(super::VERSION).await {
            Ok(backup) => backup,
            Err(RegistrarError::Store(error)) => return Err(error),
            Err(other) => return Err(VerbError::Internal(other.to_string())),
        };
        let piece = Bytes::new();
        Ok(Box::new(Archive { backup, piece }))
    }

    async fn permit(&self, identity: &Identity, right: Right<'_>) -> Result<(), VerbError> {
        let api = self.api()?;
        if let Right::ListClaims(namespace) = right {
            return api
                .permit_list(identity, pontoon_api::volume::CLAIMS, namespace)
                .await;
        }
        api.permit_administration(identity, "backups").await
    }

    fn request(&self, identity: &Identity) -> Result<Request, VerbError> {
        Ok(self.api()?.request_of(identity))
    }

    fn heard(&self, node: &str) -> Option<Duration> {
        self.liveness.last(node)
    }

    fn witness_of(&self, node: &str) -> Option<String> {
        let all = self
            .liveness
            .testimony(node, self.world.clock().monotonic());
        all.into_iter()
            .find(|(_, path)| !matches!(path, PeerPath::LostMillis(_)))
            .map(|(witness, _)| witness)
    }

    async fn volume_usage(&self, node: &str) -> BTreeMap<String, u64> {
        match self.api.upgrade() {
            Some(api) => api.volume_usage(node).await,
            None => BTreeMap::new(),
        }
    }

    async fn run_in(
        &self,
        pod: &Object,
        container: &str,
        command: &[String],
    ) -> Result<(i32, Vec<u8>), VerbError> {
        self.api()?.run_in(pod, container, command).await
    }

    async fn log_tail(
        &self,
        pod: &Object,
        container: &str,
        previous: bool,
    ) -> Result<Vec<u8>, VerbError> {
        self.api()?.log_tail(pod, container, previous).await
    }

    async fn peers(&self) -> Vec<(u64, Result<Channel, Status>)> {
        let ids = self.others.ids().into_iter();
        futures::future::join_all(ids.map(|id| async move { (id, self.others.channel(id).await) }))
            .await
    }
}

impl Read for Archive {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.piece.is_empty() && !self.backup.is_done() {
            self.piece = self
                .backup
                .advance()
                .map_err(io::Error::other)?
                .unwrap_or_default();
        }
        let count = self.piece.len().min(buffer.len());
        self.piece.copy_to_slice(&mut buffer[..count]);
        Ok(count)
    }
}
