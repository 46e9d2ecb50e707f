//! What a move leaves on a node: the seal of a volume that is handed over, and copies that broke off.
//!
//! A node starts pods from its ledger while no server answers. Such a pod must not write to a volume
//! whose copy may be in use elsewhere. So the source is sealed on the disk before its last pass.

use super::{Home, LocalVolumes};
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use pontoon_types::volume::{self, local::USE_OLDER_DATA};
use std::fs;
use std::io;
use std::os::unix::fs::symlink;
use std::path::PathBuf;

/// A symbolic link whose target is a revision. It needs no block of a full disk.
const SEAL: &str = "seal";

impl LocalVolumes {
    /// Keeps all pods out whose claim is of this revision or older. Gives false, and does nothing,
    /// while a pod has the volume.
    pub(crate) fn seal(&self, name: &str, revision: u64) -> io::Result<bool> {
        let home = self.open(name)?;
        self.check_movable(name)?;
        if self.is_used(&home.path)? {
            return Ok(false);
        }
        // The order of a former leader may come late.
        if home.sealed_at()? < Some(revision) {
            let next = home.path.join("next-seal");
            if next.is_symlink() {
                fs::remove_file(&next)?;
            }
            symlink(revision.to_string(), &next)?;
            fs::rename(next, home.path.join(SEAL))?;
        }
        home.lock.sync_all()?;
        Ok(true)
    }

    /// Lists the copies that the agent before this one did not finish, and gives what removes them.
    /// No order names them again.
    pub(crate) fn unfinished_copies(&self) -> impl FnOnce() + Send + use<> {
        let begins = self.draft(pontoon_wire::MOVED_VOLUME_PREFIX);
        let begins = begins.to_string_lossy();
        let all = fs::read_dir(&self.volumes).into_iter().flatten().flatten();
        let drafts: Vec<PathBuf> = all
            .map(|entry| entry.path())
            .filter(|path| path.to_string_lossy().starts_with(&*begins))
            .collect();
        move || {
            for draft in drafts {
                if let Err(error) = super::remove(&draft) {
                    tracing::warn!(path = %draft.display(), %error, "an unfinished copy stays");
                }
            }
        }
    }
}

impl Home {
    pub(super) fn sealed_at(&self) -> io::Result<Option<u64>> {
        match fs::read_link(self.path.join(SEAL)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            target => {
                let revision = target?.to_string_lossy().parse();
                revision.map(Some).map_err(io::Error::other)
            }
        }
    }
}

impl LocalVolumes {
    /// Whether the cluster was restored or recovered after this revision.
    fn is_of_an_earlier_cluster(&self, revision: u64) -> io::Result<bool> {
        Ok(self.first_revision()? > Some(revision))
    }

    /// The revision at which the cluster was last restored or recovered.
    pub(super) fn first_revision(&self) -> io::Result<Option<u64>> {
        let Some(file) = &self.epoch_file else {
            return Ok(None);
        };
        match fs::read_to_string(file) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            epoch => Ok(pontoon_identity::epoch::first_revision(&epoch?)),
        }
    }

    /// Lets the pod of a claim in. A claim that is newer than the seal, names this volume and does
    /// not stop its pods proves that the move was abandoned. That of a restored cluster proves
    /// nothing: its backup may be older than the move.
    pub(crate) fn admit(&self, home: &Home, claim: &PersistentVolumeClaim) -> io::Result<()> {
        let Some(sealed) = home.sealed_at()? else {
            return Ok(());
        };
        let revision = claim.metadata.resource_version.as_deref();
        let conditions = claim.status.iter().flat_map(|it| it.conditions.iter());
        let is_stopped = conditions
            .flatten()
            .any(|it| it.type_ == "Moving" && it.reason.as_deref() == Some("Stopped"));
        if is_stopped || revision.and_then(|it| it.parse().ok()) <= Some(sealed) {
            return Err(io::Error::other(
                "the volume is handed over to another node",
            ));
        }
        let is_wanted = volume::annotation(&claim.metadata, USE_OLDER_DATA) == Some("true");
        if !is_wanted && self.is_of_an_earlier_cluster(sealed)? {
            return Err(io::Error::other(format!(
                "the volume was handed over to another node before the cluster was restored, so newer \
                 data may be there: see `pontoon why` of the PVC. To use this volume anyway, give \
                 the PVC the annotation {USE_OLDER_DATA}=true"
            )));
        }
        fs::remove_file(home.path.join(SEAL))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::local::tests::with_volume;
    use serde_json::json;

    fn admits(volumes: &LocalVolumes, revision: u64, reason: &str) -> bool {
        let claim = json!({
            "metadata": {"resourceVersion": revision.to_string()},
            "status": {"conditions": [{"type": "Moving", "status": "True", "reason": reason}]},
        });
        let claim = serde_json::from_value(claim).unwrap();
        volumes.admit(&volumes.open("a").unwrap(), &claim).is_ok()
    }

    #[test]
    fn a_sealed_volume_opens_only_for_a_claim_from_after_the_abandoned_move() {
        let (directory, volumes) = with_volume("a");
        let pod = directory.path().join("pods/uid/volumes");
        fs::create_dir_all(&pod).unwrap();
        symlink(volumes.directory("a").unwrap(), pod.join("data")).unwrap();
        assert!(!volumes.seal("a", 20).unwrap(), "a pod has it");
        assert!(admits(&volumes, 20, "Stopped"));
        fs::remove_file(pod.join("data")).unwrap();
        assert!(volumes.seal("a", 20).unwrap());
        assert!(volumes.seal("a", 5).unwrap(), "a late order");

        let restarted = LocalVolumes::new(directory.path());
        assert!(!admits(&restarted, 19, "Copying"), "from the ledger");
        assert!(!admits(&restarted, 21, "Stopped"));
        assert!(admits(&restarted, 22, "Copying"));
        assert!(admits(&restarted, 23, "Stopped"), "its pod has it again");
    }

    #[test]
    fn a_restored_cluster_opens_a_volume_that_was_moved_away_only_when_it_is_told_to() {
        let (directory, mut volumes) = with_volume("a");
        volumes.epoch_file = Some(directory.path().join("epoch"));
        assert!(volumes.seal("a", 20).unwrap());
        let (world, _) = pontoon_world::manual::world(jiff::Timestamp::UNIX_EPOCH, 1);
        let begin = 0x0123_4567_89ab;
        let cluster = pontoon_identity::epoch::cluster_id(begin, &world);
        fs::write(directory.path().join("epoch"), cluster + ".signature").unwrap();
        assert!(!admits(&volumes, begin + 1, "Copying"));
        let claim = json!({"metadata": {
            "resourceVersion": (begin + 2).to_string(), "annotations": {USE_OLDER_DATA: "true"},
        }});
        let claim = serde_json::from_value(claim).unwrap();
        volumes.admit(&volumes.open("a").unwrap(), &claim).unwrap();

        assert!(volumes.seal("a", begin).unwrap());
        assert!(admits(&volumes, begin + 1, "Copying"), "its own move");
    }

    #[test]
    fn only_the_unfinished_copies_of_moves_are_removed() {
        let (_directory, volumes) = with_volume("pvc-moved-whole");
        let drafts = ["pvc-moved-cut", "pvc-other", "pvc-moved-new"].map(|it| volumes.draft(it));
        drafts[..2]
            .iter()
            .for_each(|it| fs::create_dir(it).unwrap());
        let remove = volumes.unfinished_copies();
        fs::create_dir(&drafts[2]).unwrap();
        remove();
        assert_eq!(drafts.map(|it| it.exists()), [false, true, true]);
        assert!(volumes.directory("pvc-moved-whole").unwrap().exists());
    }
}
