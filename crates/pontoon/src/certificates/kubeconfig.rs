//! The administrator's kubeconfig in the data directory: it names this server first, and the others
//! for clients that can try several. It is written again when servers come and go, and with another
//! certificate when its own is due or revoked: whoever has this machine's disk has the authority's
//! key, so that nothing is given away.

use super::observe;
use crate::limits::REMEMBER_PERIOD;
use pontoon_apiserver::ApiServer;
use pontoon_identity::authority::IssueError;
use pontoon_identity::kubeconfig::Kubeconfig;
use pontoon_identity::{Authorities, CertificateSummary, Credentials, FileError};
use pontoon_world::World;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// The user that it names.
const ADMINISTRATOR: &str = "pontoon-admin";

/// The administrator's kubeconfig.
pub(crate) struct AdministratorsFile {
    path: PathBuf,
    server: String,
    authorities: Arc<Authorities>,
    world: World,
    credentials: Credentials,
}

impl AdministratorsFile {
    /// With a fresh certificate. Nothing is written yet.
    pub(crate) fn new(
        path: PathBuf,
        server: String,
        authorities: Arc<Authorities>,
        world: World,
    ) -> Result<Self, IssueError> {
        let credentials = authorities.cluster.administrator(world.now())?;
        Ok(Self {
            path,
            server,
            authorities,
            world,
            credentials,
        })
    }

    /// The cluster's other servers.
    pub(crate) fn others(&self, api: &ApiServer) -> Vec<String> {
        let mut servers = api.registrar().servers();
        servers.retain(|server| *server != self.server);
        servers
    }

    /// Writes the file.
    pub(crate) fn write(&self, others: &[String]) -> Result<(), FileError> {
        observe("administrator", self.credentials.validity());
        Kubeconfig::write(
            &self.path,
            &self.server,
            others,
            self.authorities.cluster.certificate_pem(),
            ADMINISTRATOR,
            &self.credentials,
        )
    }

    /// Takes another certificate if this one is due or revoked; says whether it did.
    fn renew(&mut self, api: &ApiServer) -> Result<bool, IssueError> {
        let revoked = CertificateSummary::of(&self.credentials.chain()[0])
            .is_ok_and(|summary| api.revocations().has(&summary));
        let now = self.world.now();
        if !revoked && !self.credentials.validity().needs_rotation(now) {
            return Ok(false);
        }
        // A user is revoked up to a moment, which another server's clock may have put a little
        // ahead of ours.
        let mut issued = now;
        loop {
            let renewed = self.authorities.cluster.administrator(issued)?;
            let refused = CertificateSummary::of(&renewed.chain()[0])
                .is_ok_and(|summary| api.revocations().has(&summary));
            if !refused || issued > now + Duration::from_secs(300) {
                self.credentials = renewed;
                return Ok(true);
            }
            issued += Duration::from_secs(1);
        }
    }

    /// Keeps it true, until `stop`.
    pub(crate) async fn keep(
        mut self,
        api: Arc<ApiServer>,
        mut written: Vec<String>,
        stop: CancellationToken,
    ) {
        loop {
            tokio::select! {
                () = stop.cancelled() => return,
                () = tokio::time::sleep(REMEMBER_PERIOD) => {}
            }
            let renewed = self.renew(&api).unwrap_or_else(|error| {
                tracing::error!(%error, "the administrator's certificate cannot be renewed");
                false
            });
            let others = self.others(&api);
            if others == written && !renewed {
                continue;
            }
            match self.write(&others) {
                Ok(()) => {
                    written = others;
                    if renewed {
                        tracing::info!(path = %self.path.display(), "the administrator's kubeconfig has another certificate");
                    }
                }
                Err(error) => {
                    // Other than it can be, so that it is written at the next turn.
                    written = vec![String::new()];
                    tracing::warn!(%error, "the kubeconfig cannot be written again");
                }
            }
        }
    }
}
