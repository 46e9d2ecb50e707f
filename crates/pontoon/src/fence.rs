//! A server whose cluster was superseded by a restore or a recovery stops for good (ADR 28).

pub(crate) mod clones;
pub(crate) mod strays;

use crate::server_record::{self, ServerRecord};
use anyhow::bail;
use pontoon_identity::{Epoch, Roots};
use std::path::Path;
use tokio::sync::watch;

/// The file that keeps a superseded server from starting. It has the newer cluster's id.
const SUPERSEDED: &str = "superseded";

/// Knows whether this server's cluster is superseded.
pub(crate) struct Fence {
    place: ServerRecord,
    authorities: Roots,
    newer: watch::Sender<Option<Epoch>>,
}

impl Fence {
    pub(crate) fn new(place: ServerRecord, authorities: Roots) -> Self {
        Self {
            place,
            authorities,
            newer: watch::Sender::new(None),
        }
    }

    /// Reads an epoch. Only a newer one that the authority signed counts.
    pub(crate) fn verify(&self, text: &str) -> Option<Epoch> {
        let epoch = Epoch::verified(text, &self.authorities.certificates());
        epoch.filter(|epoch| epoch.supersedes(&self.place.cluster))
    }

    /// Stops this server if the epoch counts. The word of a node must pass [`strays`] first.
    pub(crate) fn hear(&self, text: &str, from: &str) {
        let Some(epoch) = self.verify(text) else {
            return;
        };
        self.newer.send_if_modified(|newer| {
            if newer.is_some() {
                return false;
            }
            tracing::error!(from, newer = epoch.cluster(), "this server's cluster is superseded, so it stops");
            if let Err(error) = server_record::write(self.place.directory(), SUPERSEDED, epoch.cluster()) {
                tracing::error!(%error, "after a restart this server must learn again that it is superseded");
            }
            *newer = Some(epoch);
            true
        });
    }

    /// The newer epoch, if one was shown.
    pub(crate) fn newer(&self) -> Option<Epoch> {
        self.newer.borrow().clone()
    }

    /// Waits until a newer epoch is shown.
    pub(crate) async fn superseded(&self) {
        // The sender lives as long as `self`.
        let _ = self.newer.subscribe().wait_for(Option::is_some).await;
    }
}

/// Refuses the directory of a superseded server.
pub(crate) fn check(directory: &Path) -> anyhow::Result<()> {
    match server_record::read(directory, SUPERSEDED)? {
        Some(newer) => bail!(refusal(directory, &newer)),
        None => Ok(()),
    }
}

/// Why a superseded server does not run, and what to do.
pub(crate) fn refusal(directory: &Path, newer: &str) -> String {
    format!(
        "this server's cluster was replaced: a restore or a recovery made cluster {newer} of it, so this server serves no \
         more. To join the new cluster, move {} away and start with --join and a new token. It may hold writes that the new \
         cluster lacks: docs/guides/recovery.md says how to read them",
        directory.display()
    )
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use pontoon_identity::Authorities;
    use pontoon_identity::epoch::cluster_id;
    use pontoon_world::World;

    #[test]
    fn only_a_newer_epoch_of_the_same_authority_stops_a_server_and_for_good() {
        let (root, world) = (tempfile::tempdir().unwrap(), World::real());
        let open = |name| Authorities::open(&root.path().join(name), &world).unwrap();
        let (ours, theirs) = (open("ours"), open("theirs"));
        let directory = root.path().join("server");
        let mut place = server_record::found(&directory, &world).unwrap();
        place.cluster = cluster_id(5, &world);
        let fence = Fence::new(
            place.clone(),
            Roots::new([ours.cluster.certificate()]).unwrap(),
        );
        let signed =
            |by: &Authorities, id: &str| by.cluster.epoch(id).unwrap().unwrap().to_string();
        let newer = cluster_id(6, &world);
        for harmless in [
            signed(&ours, &place.cluster),
            signed(&ours, &cluster_id(4, &world)),
            signed(&theirs, &newer),
            newer.clone(),
        ] {
            fence.hear(&harmless, "a test");
            assert_eq!(fence.newer(), None, "{harmless}");
        }
        check(&directory).unwrap();
        fence.hear(&signed(&ours, &newer), "a test");
        assert!(fence.newer().is_some());
        let refusal = check(&directory).unwrap_err().to_string();
        assert!(refusal.contains(&newer), "{refusal}");
    }
}
