//! The administrator's kubeconfig in the data directory: it names this server first, and the others
//! for clients that can try several. It is written again when servers come and go, and with another
//! certificate when its own is due, revoked or of an old authority: whoever has this machine's disk
//! has the authority's key, so that nothing is given away.

use super::observe;
use crate::limits::REMEMBER_PERIOD;
use pontoon_apiserver::ApiServer;
use pontoon_identity::authority::generations::{Generations, is_issued_by};
use pontoon_identity::authority::{ADMINISTRATOR, IssueError};
use pontoon_identity::kubeconfig::Kubeconfig;
use pontoon_identity::{CertificateSummary, Credentials, FileError};
use pontoon_world::World;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// The administrator's kubeconfig.
pub(crate) struct AdministratorsFile {
    path: PathBuf,
    server: String,
    generations: Arc<Generations>,
    world: World,
    credentials: Credentials,
}

impl AdministratorsFile {
    /// With a fresh certificate. Nothing is written yet.
    pub(crate) fn new(
        path: PathBuf,
        server: String,
        generations: Arc<Generations>,
        world: World,
    ) -> Result<Self, IssueError> {
        let credentials = generations
            .held()
            .for_clients()
            .cluster
            .administrator(world.now())?;
        Ok(Self {
            path,
            server,
            generations,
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
            &self.generations.held().bundle(),
            ADMINISTRATOR,
            &self.credentials,
        )
    }

    /// Takes another certificate if this one is due or revoked; says whether it did.
    fn renew(&mut self, api: &ApiServer) -> Result<bool, IssueError> {
        let held = self.generations.held();
        let authority = &held.for_clients().cluster;
        let revoked = CertificateSummary::of(&self.credentials.chain()[0]).is_ok_and(|summary| {
            api.revocations().has(&summary) || !is_issued_by(&summary, authority.certificate())
        });
        let now = self.world.now();
        if !revoked && !self.credentials.validity().needs_rotation(now) {
            return Ok(false);
        }
        // A user is revoked up to a moment, which another server's clock may have put a little
        // ahead of ours.
        let mut issued = now;
        loop {
            let renewed = authority.administrator(issued)?;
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
        let mut changes = self.generations.changes();
        let mut trusted = self.generations.held().bundle();
        loop {
            tokio::select! {
                () = stop.cancelled() => return,
                Ok(()) = changes.changed() => {}
                () = tokio::time::sleep(REMEMBER_PERIOD) => {}
            }
            let renewed = self.renew(&api).unwrap_or_else(|error| {
                tracing::error!(%error, "the administrator's certificate cannot be renewed");
                false
            });
            let others = self.others(&api);
            let is_trusted =
                std::mem::replace(&mut trusted, self.generations.held().bundle()) == trusted;
            if others == written && is_trusted && !renewed {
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
