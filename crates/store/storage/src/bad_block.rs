//! Reads that the system refuses with EIO.
//!
//! A disk says so when it has lost a block, and also when its cable, controller or network path
//! failed for a moment. Only the first is damage. So what cannot be read is read again, and the
//! last answer counts. Writes and syncs are never repeated ([`crate::error`]).

use crate::error::StorageError;
use crate::limits::REREAD_PAUSES;
use std::fmt::Display;
use std::io;

/// Whether a read failed with EIO.
pub(crate) fn is_bad_block(error: &io::Error) -> bool {
    error.raw_os_error() == Some(rustix::io::Errno::IO.raw_os_error())
}

/// Reads, and reads again while the system answers EIO.
pub(crate) fn read_again<T>(read: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    repeat(is_bad_block, read)
}

/// As [`read_again`], for reads of RocksDB, which says only that reading failed.
pub(crate) fn query_again<T>(
    query: impl FnMut() -> Result<T, StorageError>,
) -> Result<T, StorageError> {
    repeat(|error| matches!(error, StorageError::Io(_)), query)
}

fn repeat<T, E: Display>(
    may_pass: impl Fn(&E) -> bool,
    mut read: impl FnMut() -> Result<T, E>,
) -> Result<T, E> {
    for pause in REREAD_PAUSES {
        match read() {
            Err(error) if may_pass(&error) => {
                tracing::warn!(%error, ?pause, "the disk could not be read, and is asked again");
                std::thread::sleep(pause);
            }
            answered => return answered,
        }
    }
    read()
}
