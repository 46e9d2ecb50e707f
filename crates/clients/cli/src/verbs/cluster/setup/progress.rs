//! Tells a server that copies the store slowly from one that cannot join.

use crate::limits::{SETUP_PROGRESS_BYTES, SETUP_TIMEOUT};
use std::path::{Path, PathBuf};
use std::time::Instant;

/// The growth of a unit's data directory.
pub(super) struct Growth {
    directory: PathBuf,
    /// It never sinks, so a copy that begins again and again is no progress.
    bytes: u64,
    grown: Instant,
}

impl Growth {
    pub(super) fn new(directory: PathBuf, now: Instant) -> Self {
        Self {
            directory,
            bytes: 0,
            grown: now,
        }
    }

    pub(super) fn has_stalled(&mut self, now: Instant) -> bool {
        let bytes = bytes_below(&self.directory);
        if bytes >= self.bytes + SETUP_PROGRESS_BYTES {
            (self.bytes, self.grown) = (bytes, now);
        }
        now - self.grown > SETUP_TIMEOUT
    }
}

/// What cannot be read counts as empty: the unit makes and removes files meanwhile.
fn bytes_below(directory: &Path) -> u64 {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let sizes = entries.map(|entry| match entry.metadata() {
        Ok(found) if found.is_dir() => bytes_below(&entry.path()),
        Ok(found) => found.len(),
        Err(_) => 0,
    });
    sizes.sum()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_join_lasts_while_the_copy_of_the_store_grows() {
        let (root, start) = (tempfile::tempdir().unwrap(), Instant::now());
        std::fs::create_dir(root.path().join("server")).unwrap();
        let copy = std::fs::File::create(root.path().join("server/snapshot")).unwrap();
        let mut progress = Growth::new(root.path().to_owned(), start);
        let step = SETUP_PROGRESS_BYTES;
        let looks = [
            ("it begins", step, false),
            ("it grows", 2 * step, false),
            ("it grows on", 3 * step, false),
            ("it begins again", step, false),
            ("it is hardly further than before", 3 * step + 1, true),
        ];
        for (period, (what, bytes, has_stalled)) in (1_u32..).zip(looks) {
            copy.set_len(bytes).unwrap();
            let now = start + SETUP_TIMEOUT * period;
            assert_eq!(progress.has_stalled(now), has_stalled, "{what}");
        }
    }
}
