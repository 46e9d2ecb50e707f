//! The directory through which a server or an agent talks to its machine's updater.
//!
//! The server's user can write only to `inbox/`. Root, whether updater or agent, follows no link
//! there and writes to no file that exists.

use crate::format::{Header, Manifest};
use crate::limits::{ORDER_BYTES, RELEASE_BYTES};
use crate::protocol::{Order, Status};
use nix::fcntl::OFlag;
use std::fs::{self, File, Permissions, TryLockError};
use std::io::{self, Read as _, Write};
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use tempfile::NamedTempFile;

/// Where the systemd unit has the updater's directory.
pub const DEFAULT_DIRECTORY: &str = "/var/lib/pontoon-updater";

pub(crate) const INBOX: &str = "inbox";
pub(crate) const ORDER: &str = "inbox/order.json";
pub(crate) const RELEASE: &str = "inbox/release";
pub(crate) const STATUS: &str = "status.json";
/// The updater locks it once the status is of this boot.
pub(crate) const RUNNING: &str = "running";

/// A pid would repeat in a container.
static READER: LazyLock<u32> = LazyLock::new(|| uuid::Uuid::new_v4().as_fields().0);

/// A machine's updater, as a server or an agent sees it.
#[derive(Clone, Debug)]
pub struct Mailbox {
    directory: PathBuf,
}

/// A release file on its way into the mailbox. Dropping it removes what was written.
#[derive(Debug)]
pub struct Upload {
    file: NamedTempFile,
    target: PathBuf,
    size: u64,
}

impl Mailbox {
    /// `directory` is the updater's `--directory`.
    #[must_use]
    pub fn new(directory: impl Into<PathBuf>) -> Self {
        Self {
            directory: directory.into(),
        }
    }

    /// `None` while no updater runs.
    ///
    /// # Errors
    /// Those of the file system.
    pub fn status(&self) -> io::Result<Option<Status>> {
        let running = match File::open(self.path(RUNNING)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            opened => opened?,
        };
        match running.try_lock_shared() {
            Ok(()) => Ok(None),
            Err(TryLockError::Error(error)) => Err(error),
            Err(TryLockError::WouldBlock) => {
                let mut status: Status = serde_json::from_slice(&fs::read(self.path(STATUS))?)?;
                status.reader = Some(*READER);
                Ok(Some(status))
            }
        }
    }

    /// Replaces the order in the mailbox. Repeating an order writes nothing.
    ///
    /// # Errors
    /// Those of the file system, or the order is too large.
    pub fn order(&self, order: &Order) -> io::Result<()> {
        if self.last_order().as_ref() == Some(order) {
            return Ok(());
        }
        let content = serde_json::to_vec(order)?;
        if content.len() as u64 > ORDER_BYTES {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        pontoon_files::replace_shared(&self.path(ORDER), &content, pontoon_files::PUBLIC)
    }

    /// Begins to deliver a release file.
    ///
    /// # Errors
    /// Those of the file system.
    pub fn upload(&self) -> io::Result<Upload> {
        let file = NamedTempFile::new_in(self.path(INBOX))?;
        file.as_file()
            .set_permissions(Permissions::from_mode(pontoon_files::PUBLIC))?;
        Ok(Upload {
            file,
            target: self.path(RELEASE),
            size: 0,
        })
    }

    /// The unverified manifest of the release that waits for `Stage`, which removes it.
    #[must_use]
    pub fn delivered(&self) -> Option<Manifest> {
        let mut file = io::BufReader::new(open_untrusted(&self.path(RELEASE))?);
        Some(Header::read(&mut file).ok()?.manifest)
    }

    pub(crate) fn last_order(&self) -> Option<Order> {
        let file = open_untrusted(&self.path(ORDER))?;
        serde_json::from_reader(io::BufReader::new(file.take(ORDER_BYTES))).ok()
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }
}

impl Upload {
    /// Makes the file the mailbox's release.
    ///
    /// # Errors
    /// Those of the file system.
    pub fn commit(self) -> io::Result<()> {
        self.file.as_file().sync_all()?;
        self.file.persist(&self.target)?;
        sync_parent(&self.target)
    }
}

impl Write for Upload {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.size + bytes.len() as u64 > RELEASE_BYTES {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        let written = self.file.write(bytes)?;
        self.size += written as u64;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

/// Opens a regular file. A link could lead to root's files, and a FIFO could stall the watchdog.
pub(crate) fn open_untrusted(path: &Path) -> Option<File> {
    let flags = OFlag::O_NOFOLLOW | OFlag::O_NONBLOCK | OFlag::O_NOCTTY;
    let file = File::options()
        .read(true)
        .custom_flags(flags.bits())
        .open(path)
        .ok()?;
    file.metadata().ok()?.is_file().then_some(file)
}

/// Makes a rename or a removal survive a power cut.
pub(crate) fn sync_parent(path: &Path) -> io::Result<()> {
    File::open(path.with_file_name("."))?.sync_all()
}
