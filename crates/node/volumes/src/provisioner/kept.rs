//! Gives up the kept data of deleted claims as the last resort of a full disk.
//!
//! The node only asks. A server deletes the PersistentVolume if no claim has taken it back, and
//! the order for that deletes the data. No volume goes for space that a backup has staged in.

use super::Provisioner;
use super::keeper::listed;
use crate::limits::{VOLUME_GONE_POLL, VOLUME_NOTE_WAIT};
use pontoon_csi::local::{Entry, Note, TOPIC};

/// Whether an entry of a topic is the kept data of a deleted PVC. Only a server can give that up,
/// so a node has no use for the entry without a session.
#[must_use]
pub fn is_kept_volume(topic: &str, json: &str) -> bool {
    topic == TOPIC && serde_json::from_str(json).is_ok_and(|it: Entry| it.kept_since.is_some())
}

impl Provisioner {
    /// Frees what the disk lacks before pods are evicted. No reservation is a reason for it.
    pub(super) async fn give_up_kept(&self) {
        let volumes = &self.volumes;
        let lack = volumes.room.shortfall();
        if lack == 0 {
            return;
        }
        let listed = listed(&self.servers.follow(TOPIC).borrow());
        let kept = listed.into_iter();
        let kept: Vec<_> = kept
            .filter_map(|(name, entry)| Some((entry.kept_since?, name)))
            .collect();
        let chosen = volumes.run(move |it| Ok(choose(kept, lack, |name| it.taken_by(name))));
        let names = chosen.await.unwrap_or_default();
        let mut going = Vec::new();
        for name in names {
            let note = Note::GiveUp {
                name: name.clone(),
                why: "its disk is almost full".to_owned(),
            };
            match self.tell(&note).await {
                Ok(true) => going.push(name),
                Ok(false) => {}
                Err(error) => return tracing::debug!(%error, "kept volumes stay without a server"),
            }
        }
        let gone = async {
            while going.iter().any(|name| volumes.has(name)) {
                tokio::time::sleep(VOLUME_GONE_POLL).await;
            }
        };
        // The caller measures the disk again in either case.
        drop(tokio::time::timeout(VOLUME_NOTE_WAIT, gone).await);
    }
}

/// The oldest volumes that free `lack` bytes, or all.
fn choose(mut kept: Vec<(i64, String)>, mut lack: u64, size: impl Fn(&str) -> u64) -> Vec<String> {
    kept.sort();
    let mut names = Vec::new();
    for (_, name) in kept {
        if lack > 0 {
            lack = lack.saturating_sub(size(&name));
            names.push(name);
        }
    }
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_go_first_and_no_more_than_are_needed() {
        let kept = || vec![(3, "a".to_owned()), (1, "c".into()), (2, "b".into())];
        assert_eq!(choose(kept(), 11, |_| 10), ["c", "b"]);
        assert!(choose(kept(), 0, |_| 10).is_empty());
        assert_eq!(choose(kept(), 31, |_| 10), ["c", "b", "a"]);
    }
}
