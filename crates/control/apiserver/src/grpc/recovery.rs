//! `pontoon.v1.Recovery` and `pontoon.v1.PeerRecovery`.

use super::backup;
use super::{Answer, Front};
use crate::local_server::LocalServer;
use pontoon_wire::internal::CLOCK_METADATA;
use pontoon_wire::internal::pontoon::v1 as wire;
use pontoon_wire::internal::pontoon::v1::peer_recovery_server::PeerRecovery;
use pontoon_wire::internal::pontoon::v1::recovery_server::Recovery;
use tonic::{Request, Response, Status};

impl Front {
    fn local(&self) -> Result<&dyn LocalServer, Status> {
        let local = self.server.local.get().map(|local| &**local);
        local.ok_or_else(|| Status::unimplemented("this server has no disk of its own"))
    }
}

#[tonic::async_trait]
impl Recovery for Front {
    type BackupStream = backup::Chunks;

    async fn conditions(
        &self,
        request: Request<wire::ServerConditionsRequest>,
    ) -> Answer<wire::ServerConditions> {
        self.permitted(request, "members").await?;
        let local = self.local()?;
        let mut servers = vec![local.condition()];
        servers.extend(local.conditions_of_others().await);
        Ok(Response::new(wire::ServerConditions { servers }))
    }

    async fn backup(
        &self,
        request: Request<wire::HeldBackupRequest>,
    ) -> Answer<Self::BackupStream> {
        self.permitted(request, "backups").await?;
        let (server, local) = (&self.server, self.local()?);
        let held = async {
            Ok(server
                .registrar
                .backup_of(local.held().await?, &server.version)?)
        };
        Ok(Response::new(backup::send(server, held).await?))
    }

    async fn recover(&self, request: Request<wire::RecoverRequest>) -> Answer<wire::RecoveryPlan> {
        let sent = self.permitted(request, "members").await?;
        Ok(Response::new(self.local()?.recover(sent).await?))
    }

    async fn meet(&self, request: Request<wire::MeetRequest>) -> Answer<wire::MeetResponse> {
        let sent = self.permitted(request, "members").await?;
        Ok(Response::new(self.local()?.meet(sent)))
    }
}

#[tonic::async_trait]
impl PeerRecovery for Front {
    async fn condition(
        &self,
        _: Request<wire::ServerConditionsRequest>,
    ) -> Answer<wire::ServerCondition> {
        let mut response = Response::new(self.local()?.condition());
        let now = self.server.verbs.world.now().as_second();
        response.metadata_mut().insert(CLOCK_METADATA, now.into());
        Ok(response)
    }
}
