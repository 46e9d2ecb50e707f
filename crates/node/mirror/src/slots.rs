//! A file with two slots that are overwritten in turn, so a change needs no free disk space, and a
//! torn one leaves the last. A slot is one line: a CRC-32C in hexadecimal, and JSON that is padded
//! with spaces.

use pontoon_files::{Durability, PRIVATE};
use rustix::fs::{Advice, fadvise};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt as _;
use std::path::Path;

const CHECKSUM_DIGITS: usize = 8;

/// What such a file holds.
pub(crate) trait Slotted: Clone + Serialize + DeserializeOwned {
    const NAME: &str;
    const SLOT_BYTES: usize;
}

#[derive(Clone, Serialize, Deserialize)]
struct Slot<T> {
    generation: u64,
    #[serde(flatten)]
    contents: T,
}

/// It is locked, so a replica has one process.
pub(crate) struct SlotFile<T> {
    file: File,
    newest: Slot<T>,
}

impl<T: Slotted> SlotFile<T> {
    /// Replaces any file of that name.
    pub(crate) fn create(directory: &Path, contents: T) -> io::Result<()> {
        let slot = encode(&Slot {
            generation: 0,
            contents,
        })?;
        let path = directory.join(T::NAME);
        pontoon_files::replace(&path, &slot.repeat(2), PRIVATE, Durability::Synced)
    }

    pub(crate) fn open(directory: &Path) -> io::Result<Self> {
        let file = File::options().write(true).open(directory.join(T::NAME))?;
        file.try_lock().map_err(|error| {
            io::Error::other(format!("another process has the replica: {error}"))
        })?;
        // The cache may have a slot that the last process did not sync, or failed to.
        file.sync_data()?;
        fadvise(&file, 0, None, Advice::DontNeed)?;
        let newest = newest(directory)?;
        Ok(Self { file, newest })
    }

    /// It needs no lock.
    pub(crate) fn read(directory: &Path) -> io::Result<T> {
        Ok(newest(directory)?.contents)
    }

    pub(crate) const fn contents(&self) -> &T {
        &self.newest.contents
    }

    /// After an error, the disk has the old or the new contents.
    pub(crate) fn update(&mut self, change: impl FnOnce(&mut T)) -> io::Result<()> {
        let mut next = self.newest.clone();
        change(&mut next.contents);
        next.generation += 1;
        let offset = next.generation % 2 * T::SLOT_BYTES as u64;
        self.file.write_all_at(&encode(&next)?, offset)?;
        self.file.sync_data()?;
        self.newest = next;
        Ok(())
    }
}

fn newest<T: Slotted>(directory: &Path) -> io::Result<Slot<T>> {
    let path = directory.join(T::NAME);
    let bytes = fs::read(&path)?;
    // An intact slot that cannot be parsed is from a later version, and must not be skipped.
    let slots = bytes.chunks_exact(T::SLOT_BYTES).filter_map(intact);
    let slots: Vec<Slot<T>> = slots
        .map(serde_json::from_slice)
        .collect::<Result<_, _>>()?;
    let newest = slots.into_iter().max_by_key(|it| it.generation);
    newest.ok_or_else(|| {
        io::Error::new(
            ErrorKind::InvalidData,
            format!("{} is damaged", path.display()),
        )
    })
}

fn checksum(json: &[u8]) -> String {
    format!("{:08x}", crc32c::crc32c(json))
}

fn encode<T: Slotted>(slot: &Slot<T>) -> io::Result<Vec<u8>> {
    let mut json = vec![b' '; T::SLOT_BYTES - CHECKSUM_DIGITS - 1];
    serde_json::to_writer(&mut json[1..], slot)?;
    json.push(b'\n');
    Ok([checksum(&json).into_bytes(), json].concat())
}

fn intact(slot: &[u8]) -> Option<&[u8]> {
    let (stored, json) = slot.split_at(CHECKSUM_DIGITS);
    (stored == checksum(json).as_bytes()).then_some(json)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::state_file::{Contents, StateFile, create};
    use pontoon_replication::internal::ReplicaState;

    #[test]
    fn a_torn_change_leaves_the_last_state_and_two_damaged_slots_leave_none() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path();
        create(path, &ReplicaState::SOURCE).unwrap();
        let mut state = StateFile::open(path).unwrap();
        for sequence in 1..=3 {
            state
                .update(|it| it.state.position.sequence = sequence)
                .unwrap();
        }
        let read = || StateFile::read(path).map(|it| it.state.position.sequence);
        assert_eq!(read().unwrap(), 3);
        let second = Contents::SLOT_BYTES as u64;
        state.file.write_all_at(b"x", second + 512).unwrap();
        assert_eq!(read().unwrap(), 2);
        state.file.write_all_at(b"x", 512).unwrap();
        assert_eq!(read().unwrap_err().kind(), ErrorKind::InvalidData);
    }
}
