//! Finds out whether one snapshot can be restored. Damage that it does not need is no error.

use crate::check::verify_each;
use crate::node::holes::WRITTEN_ZEROS;
use crate::{Error, Progress, Repository};
use rustic_core::repofile::BlobType;
use std::collections::BTreeSet;

/// The least that a blob counts. Each is a request to the store, however small it is.
const BLOB_CHARGE_BYTES: u64 = 256 << 10;

/// Checks that the store has each blob of a snapshot, and reads blobs until `read_bytes` are used.
/// Gives the least disk space that its files take.
///
/// # Errors
/// [`Error::NoSnapshot`], and [`Error::Damaged`] for the first damage.
pub fn verify_snapshot(
    repository: &Repository,
    snapshot: &str,
    mut read_bytes: u64,
    progress: &Progress,
) -> Result<u64, Error> {
    let session = repository.session(progress);
    let (snapshot, indexed) = (session.named_snapshot(snapshot)?, session.indexed()?);
    let (mut read, mut disk_bytes) = (BTreeSet::new(), 0_u64);
    let mut linked = BTreeSet::new();
    verify_each(&session, &indexed, &[snapshot], |node, size| {
        let (blobs, mut zeros) = (node.content.as_deref().unwrap_or_default(), 0_u64);
        for run in blobs.chunk_by(|one, next| one == next) {
            let id = &run[0];
            if read_bytes > 0 && read.insert(*id) {
                let length = session.blob(&indexed, BlobType::Data, id)?.len() as u64;
                read_bytes = read_bytes.saturating_sub(length.max(BLOB_CHARGE_BYTES));
            }
            // 0.2.0 stored holes as such runs.
            if run.len() > 1
                && indexed
                    .get_index_entry(id)
                    .is_ok_and(|it| it.data_length() as usize == WRITTEN_ZEROS)
            {
                zeros += run.len() as u64 * WRITTEN_ZEROS as u64;
            }
        }
        if node.meta.links < 2 || linked.insert((node.meta.device_id, node.meta.inode)) {
            disk_bytes = disk_bytes.saturating_add(size.data_bytes.saturating_sub(zeros));
        }
        Ok(())
    })?;
    Ok(disk_bytes)
}
