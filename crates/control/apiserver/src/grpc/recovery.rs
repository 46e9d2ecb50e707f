//! `pontoon.v1.Recovery` and `pontoon.v1.PeerRecovery`.

use super::backup;
use super::convert::caller;
use crate::local_server::LocalServer;
use crate::server::ApiServer;
use pontoon_wire::pontoon::v1 as wire;
use pontoon_wire::pontoon::v1::peer_recovery_server::PeerRecovery;
use pontoon_wire::pontoon::v1::recovery_server::Recovery;
use std::sync::Arc;
use tonic::{Request, Response, Status};

pub(super) struct RecoveryFront(pub(super) Arc<ApiServer>);

impl RecoveryFront {
    fn local(&self) -> Result<&dyn LocalServer, Status> {
        let local = self.0.local.get().map(|local| &**local);
        local.ok_or_else(|| Status::unimplemented("this server has no disk of its own"))
    }

    /// The message of a caller who may administer this resource.
    async fn permitted<T: Send>(&self, request: Request<T>, resource: &str) -> Result<T, Status> {
        let identity = caller(&request)?.identity;
        self.0
            .verbs
            .permit_administration(&identity, resource)
            .await?;
        Ok(request.into_inner())
    }
}

#[tonic::async_trait]
impl Recovery for RecoveryFront {
    type BackupStream = backup::Chunks;

    async fn conditions(
        &self,
        request: Request<wire::ServerConditionsRequest>,
    ) -> Result<Response<wire::ServerConditions>, Status> {
        self.permitted(request, "members").await?;
        let local = self.local()?;
        let mut servers = vec![local.condition()];
        servers.extend(local.conditions_of_others().await);
        Ok(Response::new(wire::ServerConditions { servers }))
    }

    async fn backup(
        &self,
        request: Request<wire::HeldBackupRequest>,
    ) -> Result<Response<Self::BackupStream>, Status> {
        self.permitted(request, "backups").await?;
        let (server, local) = (&self.0, self.local()?);
        let held = async {
            Ok(server
                .registrar
                .backup_of(local.held().await?, &server.version)?)
        };
        Ok(Response::new(backup::send(server, held).await?))
    }

    async fn recover(
        &self,
        request: Request<wire::RecoverRequest>,
    ) -> Result<Response<wire::RecoveryPlan>, Status> {
        let sent = self.permitted(request, "members").await?;
        Ok(Response::new(self.local()?.recover(sent).await?))
    }

    async fn meet(
        &self,
        request: Request<wire::MeetRequest>,
    ) -> Result<Response<wire::MeetResponse>, Status> {
        let sent = self.permitted(request, "members").await?;
        Ok(Response::new(self.local()?.meet(sent)))
    }
}

#[tonic::async_trait]
impl PeerRecovery for RecoveryFront {
    async fn condition(
        &self,
        _: Request<wire::ServerConditionsRequest>,
    ) -> Result<Response<wire::ServerCondition>, Status> {
        Ok(Response::new(self.local()?.condition()))
    }
}
