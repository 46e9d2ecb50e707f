//! Forms that released programs call.

use crate::{Error, NewSnapshot, Progress, Repository, Snapshot};
use jiff::Timestamp;
use std::path::Path;

impl Error {
    /// Whether a text is, or contains, that of an [`Error::Damaged`]. Agents up to 0.2.0 report
    /// only the text.
    #[must_use]
    pub fn tells_of_damage(text: &str) -> bool {
        text.contains(" is damaged: ")
    }
}

impl Repository {
    /// Backs a directory up as `/data`, while it may change. It reads only the files that differ
    /// from the newest snapshot.
    ///
    /// # Errors
    /// Any file that cannot be read is an error, and there is no snapshot then.
    #[deprecated(note = "nodes take backups in stages; ask the cluster for one")]
    #[allow(deprecated)]
    pub fn back_up_directory(
        &self,
        directory: &Path,
        new: &NewSnapshot,
        progress: &Progress,
    ) -> Result<Snapshot, Error> {
        let backup = self.begin_backup(directory, progress)?;
        backup.changes()?;
        backup.finish_live(Timestamp::now(), new)
    }
}
