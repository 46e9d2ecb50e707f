//! Makes the copy of a volume fit into a new volume of the same size.
//!
//! An ext4 that has grown keeps its small journal and inode tables, so it holds more than a new one.
//! Directories and extent trees also differ with the order of writes, and the source may have had no
//! limit at all. So a new volume that runs full while it is filled is enlarged in steps. The first
//! step adds what ext4 takes for itself, which lets the files have the whole size.

use super::image::Image;
use super::room::{Room, shown};
use super::subvolume::Subvolume;
use super::{Home, LocalVolumes};
use crate::limits::{VOLUME_ENLARGEMENTS_COUNT, VOLUME_FULL_BYTES, VOLUME_MARGIN_PERCENT};
use rustix::io::Errno;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

pub(super) const DEFAULT_ACL: &str = "system.posix_acl_default";

/// How far the filling of a new volume has come.
pub(crate) enum Filled {
    Whole,
    /// It has closed its files, and can go on in a larger volume.
    OutOfSpace(io::Error),
}

impl LocalVolumes {
    /// Like [`Self::make`], but `fill` writes into the directory for pods before the volume appears.
    /// If its files do not fit, it is called again with the empty directory of a larger volume.
    pub(crate) fn make_from(
        &self,
        name: &str,
        bytes: Option<u64>,
        mut fill: impl FnMut(&Path) -> io::Result<()>,
    ) -> io::Result<Option<String>> {
        self.make_in_steps(name, bytes, |data| match fill(data) {
            Err(error) if is_full(data) => {
                for entry in crate::files::entries(data)? {
                    pontoon_runtime::tree::remove(&entry)?;
                }
                // The next files would inherit it.
                match rustix::fs::removexattr(data, DEFAULT_ACL) {
                    Ok(()) | Err(Errno::NODATA | Errno::NOTSUP) => Ok(Filled::OutOfSpace(error)),
                    Err(error) => Err(error.into()),
                }
            }
            filled => filled.map(|()| Filled::Whole),
        })
    }
}

/// Whether the file system of a directory may have refused a write for lack of blocks or inodes.
pub(crate) fn is_full(directory: &Path) -> bool {
    rustix::fs::statvfs(directory).is_ok_and(|it| {
        it.f_bavail.saturating_mul(it.f_frsize) < VOLUME_FULL_BYTES
            || (it.f_files > 0 && it.f_favail == 0)
    })
}

fn margin(bytes: u64) -> u64 {
    (bytes / 100 * VOLUME_MARGIN_PERCENT).max(1 << 20)
}

impl Home {
    /// Fills a draft that was made for so many bytes.
    pub(super) fn fill(
        &self,
        bytes: Option<u64>,
        room: &Room,
        mut fill: impl FnMut(&Path) -> io::Result<Filled>,
    ) -> io::Result<()> {
        let (data, subvolume) = (self.data(), Subvolume(self));
        fs::create_dir_all(&data)?;
        fs::set_permissions(&data, fs::Permissions::from_mode(0o777))?;
        if Image(self).exists() {
            return self.fill_image(room, fill);
        }
        // A quota also counts what btrfs sets aside for pending writes, so it comes afterwards.
        if let Filled::OutOfSpace(error) = fill(&data)? {
            return Err(error);
        }
        if let Some(bytes) = bytes.filter(|_| subvolume.exists()) {
            let used = subvolume.used_bytes();
            subvolume.limit(bytes.max(used + margin(used)))?;
        }
        Ok(())
    }

    fn fill_image(
        &self,
        room: &Room,
        mut fill: impl FnMut(&Path) -> io::Result<Filled>,
    ) -> io::Result<()> {
        let (data, image) = (self.data(), Image(self));
        let (mut bytes, empty) = (image.file().metadata()?.len(), rustix::fs::statvfs(&data)?);
        let overhead = bytes.saturating_sub(empty.f_bavail * empty.f_frsize);
        let doubling = std::iter::successors(Some(margin(bytes)), |step| step.checked_mul(2));
        let mut steps = (std::iter::once(overhead).chain(doubling)).take(VOLUME_ENLARGEMENTS_COUNT);
        while let Filled::OutOfSpace(error) = fill(&data)? {
            let too_small = format!("the files do not fit into {} ({error})", shown(bytes));
            let Some(step) = steps.next() else {
                let message = format!("{too_small}. Request more storage in the PVC");
                return Err(io::Error::new(io::ErrorKind::StorageFull, message));
            };
            bytes = (bytes + step).next_multiple_of(1 << 20);
            tracing::info!(volume = %self.path.display(), bytes, "a new volume is enlarged for its files");
            // An unmount does not report lost writes.
            rustix::fs::syncfs(File::open(&data)?)?;
            image.grow(bytes, false, room).map_err(|error| {
                let message = format!("{too_small}, and the volume cannot be enlarged: {error}");
                io::Error::new(error.kind(), message)
            })?;
            image.mount()?;
        }
        Ok(())
    }
}
