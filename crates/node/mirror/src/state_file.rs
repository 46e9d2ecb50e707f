//! The file with a replica's state.

use crate::image::Padding;
use crate::limits::STATE_SLOT_BYTES;
use crate::slots::{SlotFile, Slotted};
use pontoon_replication::internal::{ReplicaState, Scrub};
use serde::{Deserialize, Serialize};
use std::io::{self, ErrorKind};
use std::path::Path;

pub(crate) const NAME: &str = "replica";

pub(crate) type StateFile = SlotFile<Contents>;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Contents {
    pub(crate) state: ReplicaState,
    pub(crate) scrub: Option<Scrub>,
    /// Whether the file of the write-intent bitmap counts. A version without one drops this field.
    #[serde(default)]
    pub(crate) has_bitmap: bool,
    pub(crate) padding: Option<Padding>,
}

impl Slotted for Contents {
    const NAME: &str = NAME;
    const SLOT_BYTES: usize = STATE_SLOT_BYTES;
}

pub(crate) fn create(directory: &Path, state: &ReplicaState) -> io::Result<()> {
    if directory.join(NAME).try_exists()? {
        return Err(ErrorKind::AlreadyExists.into());
    }
    let contents = Contents {
        state: state.clone(),
        scrub: None,
        has_bitmap: false,
        padding: None,
    };
    StateFile::create(directory, contents)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use pontoon_replication::internal::{Config, Epoch};

    #[test]
    fn a_replica_is_created_once_and_opened_by_one() {
        let directory = tempfile::tempdir().unwrap();
        let mut config = Config::first(&"a".repeat(253), 3, Epoch(u64::MAX));
        config.replicas.extend(["b".repeat(253), "c".repeat(253)]);
        config.current = config.replicas.clone();
        let largest = ReplicaState::SOURCE.accept(&config).unwrap();
        create(directory.path(), &largest).unwrap();
        assert!(create(directory.path(), &ReplicaState::EMPTY).is_err());
        let first = StateFile::open(directory.path()).unwrap();
        assert_eq!(first.contents().state, largest);
        assert!(StateFile::open(directory.path()).is_err());
    }

    #[test]
    fn a_state_of_the_last_release_has_no_bitmap() {
        let directory = tempfile::tempdir().unwrap();
        let json = r#" {"generation":7,"state":{"config":null,"position":{"term":2,"sequence":9},"condition":"Open"},"scrub":null}"#;
        let line = format!("{json:4087}\n");
        let slot = format!("{:08x}{line}", crc32c::crc32c(line.as_bytes()));
        std::fs::write(directory.path().join(NAME), slot.repeat(2)).unwrap();
        let contents = StateFile::read(directory.path()).unwrap();
        assert_eq!(contents.state.position.sequence, 9);
        assert!(!contents.has_bitmap && contents.padding.is_none());
    }
}
