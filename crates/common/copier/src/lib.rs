//! Copies a tree of files. An [`Index`] turns the source into changes, and a [`Receiver`] applies
//! them. A volume's move sends them to another node, and [`copy`] joins both on one machine.
//!
//! A copy keeps owners, modes, times, hard and symbolic links, holes, and extended attributes, which
//! include ACLs and capabilities. No symbolic link is followed. All functions block.
//!
//! This crate is internal to Pontoon, and promises no stable interface.

mod fingerprint;
mod handle;
mod limits;
mod receive;
mod scan;
#[cfg(test)]
mod tests;

#[doc(hidden)]
pub use limits::BLOCK_BYTES;
#[doc(hidden)]
pub use receive::{Paused, Receiver};
#[doc(hidden)]
pub use scan::{Index, settle};

use pontoon_wire::internal::node::v1::file_change::Change;
use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// What is copied. That decides about special files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[doc(hidden)]
pub enum Source {
    /// A pod's volume. A device fails the copy, because its number means nothing on another node.
    #[default]
    Volume,
    /// A directory that root names on this machine. Devices are kept.
    Host,
    /// A directory of an image. Devices, pipes and sockets are left out, and so are extended
    /// attributes that the target refuses.
    Image,
}

/// What the thread that handles the files shares with whoever waits for it.
#[derive(Debug, Default)]
#[doc(hidden)]
pub struct Progress {
    read_bytes: AtomicU64,
    is_cancelled: AtomicBool,
}

impl Progress {
    /// The bytes of files that were read so far.
    #[must_use]
    pub fn read_bytes(&self) -> u64 {
        self.read_bytes.load(Ordering::Relaxed)
    }

    /// Makes the work fail at its next block or file.
    pub fn cancel(&self) {
        self.is_cancelled.store(true, Ordering::Relaxed);
    }

    /// Counts bytes that were read.
    ///
    /// # Errors
    /// After [`Self::cancel`].
    pub fn add(&self, bytes: usize) -> io::Result<()> {
        self.read_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
        if self.is_cancelled.load(Ordering::Relaxed) {
            return Err(io::Error::other("the copy was cancelled"));
        }
        Ok(())
    }
}

/// Fills the empty directory `to`, and syncs it. Returns the index of what it has copied.
///
/// # Errors
/// The first one of the system, with the file's name.
#[doc(hidden)]
pub fn copy(source: Source, from: &Path, to: &Path, progress: &Progress) -> io::Result<Index> {
    // A sync reports the errors since its file was opened.
    let root = File::open(to)?;
    let (mut index, mut receiver) = (Index::new(source), Receiver::local(source, from, to)?);
    // Nobody keeps programs from writing to such a source, so it is verified too. That is then quick.
    let settled = match source {
        Source::Host => settle(from, jiff::Timestamp::now())?,
        Source::Volume | Source::Image => None,
    };
    // The index names the file of an error.
    with_deep_stack(|| {
        index.update(from, settled, progress, &mut |change| {
            receiver.perform(change)
        })
    })?;
    rustix::fs::syncfs(root)?;
    Ok(index)
}

/// Compares a copy with the index of its source. Given the source, it shows that nobody wrote to it.
///
/// # Errors
/// At the first difference, with the file's name.
#[doc(hidden)]
pub fn verify(index: &mut Index, directory: &Path, progress: &Progress) -> io::Result<()> {
    let differs = || io::Error::other("the copy differs from the source");
    let expected = index.digest();
    with_deep_stack(|| {
        index.update(directory, None, progress, &mut |change| match change {
            // Each scan ends with the root's attributes, which the digest compares.
            Change::Leave(_) => Ok(()),
            _ => Err(differs()),
        })
    })?;
    if index.digest() != expected {
        return Err(differs());
    }
    Ok(())
}

/// A scan recurses, and its caller's thread may have too little stack for the deepest tree.
fn with_deep_stack(scan: impl FnOnce() -> io::Result<()> + Send) -> io::Result<()> {
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().stack_size(limits::STACK_BYTES);
        let ended = thread.spawn_scoped(scope, scan)?.join();
        ended.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}
