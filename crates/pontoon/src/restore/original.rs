//! A plain restore becomes a trial if the cluster that was backed up still runs (ADR 28).
//!
//! The server's first start decides, so an operator can restore first and stop the original
//! afterwards. No later start does: old servers that come back must not stop a recovered cluster.

use super::{open_store, trial};
use crate::certificates::dial_as_administrator;
use crate::limits::{ORIGINAL_DIALS_COUNT, ORIGINAL_PATIENCE, WAIT_PAUSE};
use crate::server_record::{self, ServerRecord};
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use pontoon_client::Transport;
use pontoon_consensus::limits::LEADERLESS;
use pontoon_diagnosis::internal::Check;
use pontoon_identity::Wrapping;
use pontoon_identity::authority::generations::Generations;
use pontoon_objects::internal::trial::Trial;
use pontoon_state::View;
use pontoon_state::records::members;
use pontoon_wire::internal::pontoon::v1::cluster_client::ClusterClient;
use pontoon_wire::internal::pontoon::v1::{StatusRequest, StatusResponse};
use pontoon_world::World;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

/// In a restored server's directory, until its first start has decided.
const FILE: &str = "original.json";

/// The cluster that was backed up.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Original {
    cluster: String,
    /// Where the backup says that it has or had servers, as `HOST:PORT`.
    servers: BTreeSet<String>,
    /// Where it has answered. From then on the restore becomes a trial, also after a crash.
    pub(super) found_at: Option<String>,
}

impl Original {
    /// `view` is that of the restored store.
    pub(super) fn of(cluster: &str, view: &View) -> Self {
        let servers = members(view).into_iter().map(|(_, it)| it.api_address);
        Self {
            cluster: cluster.to_owned(),
            servers: servers.filter(|it| !it.is_empty()).collect(),
            found_at: None,
        }
    }

    pub(super) fn read(directory: &Path) -> anyhow::Result<Option<Self>> {
        server_record::read_json(directory, FILE)
    }

    pub(super) fn write(&self, directory: &Path) -> anyhow::Result<()> {
        server_record::write_json(directory, FILE, self)
    }

    /// An address at which a server answers that has a quorum and the cluster CA in `directory`.
    pub(super) async fn find(
        &self,
        directory: &Path,
        world: &World,
    ) -> anyhow::Result<Option<String>> {
        let authorities = Generations::open(&directory.join("pki"), world)?;
        let mut asked = FuturesUnordered::new();
        for address in self.servers.clone() {
            // An address that cannot be dialled must not prevent a recovery.
            if let Ok(transport) =
                dial_as_administrator(&format!("https://{address}"), &authorities, world)
            {
                asked.push(async move {
                    let runs = tokio::time::timeout(ORIGINAL_PATIENCE, runs(transport)).await;
                    runs.unwrap_or(false).then_some(address)
                });
            }
        }
        while let Some(found) = asked.next().await {
            if found.is_some() {
                return Ok(found);
            }
        }
        Ok(None)
    }
}

/// Decides at the first start of a restored server, whose API is at `own`. The store must be closed.
pub(crate) async fn settle(
    place: &ServerRecord,
    own: &str,
    wrapping: &Wrapping,
    world: &World,
) -> anyhow::Result<()> {
    let directory = place.directory();
    let Some(mut original) = Original::read(directory)? else {
        return Ok(());
    };
    if original.found_at.is_none() {
        original.servers.remove(own);
        original.found_at = original.find(directory, world).await?;
    }
    if let Some(address) = &original.found_at {
        original.write(directory)?;
        let record = Trial {
            original: original.cluster.clone(),
            ..Trial::default()
        };
        let consensus = Box::pin(open_store(place, wrapping, world)).await?;
        let made = Box::pin(trial::make(directory, &consensus, &record, world)).await;
        consensus.shutdown().await;
        made?;
        let notice = Check::trial_restore(record.original);
        eprintln!("The cluster that was backed up still runs at https://{address}. {notice}");
    }
    server_record::remove(directory, FILE)
}

/// Asks for as long as the server answers without a quorum, because an election may be under way.
async fn runs(transport: Transport) -> bool {
    let mut failures = 0;
    while failures < ORIGINAL_DIALS_COUNT {
        let mut client = ClusterClient::new(transport.separate());
        let answer = client.status(StatusRequest {}).await;
        match answer.map(|it| has_quorum(it.get_ref())) {
            Ok(true) => return true,
            Ok(false) => tokio::time::sleep(WAIT_PAUSE).await,
            Err(_) => failures += 1,
        }
    }
    false
}

/// A server that has just lost the others still names a leader, so this counts whom that hears.
fn has_quorum(status: &StatusResponse) -> bool {
    let is_recent = |millis| Duration::from_millis(millis) < LEADERLESS;
    let voters = || status.members.iter().filter(|it| it.voter);
    let heard = voters().filter(|it| it.heard_ms.is_some_and(is_recent));
    status.leader_id != 0 && 2 * heard.count() > voters().count()
}

#[cfg(test)]
mod tests {
    use super::*;
    use pontoon_wire::internal::pontoon::v1::Member;

    #[test]
    fn a_surviving_minority_does_not_make_a_recovery_a_trial() {
        let runs = |heard: [Option<u64>; 3]| {
            let member = |heard_ms| Member {
                voter: true,
                heard_ms,
                ..Member::default()
            };
            has_quorum(&StatusResponse {
                leader_id: 1,
                members: heard.map(member).into(),
                ..StatusResponse::default()
            })
        };
        assert!(runs([Some(0), Some(50), None]));
        assert!(!runs([Some(0), Some(60_000), None]));
    }
}
