//! An ext4 file system in a sparse file, handled with the node's e2fsprogs and util-linux.

use super::Home;
use crate::limits::VOLUME_IMAGE_MIN_BYTES;
use rustix::mount::{UnmountFlags, unmount};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

const FILE: &str = "image";
const MOUNT_POINT: &str = "mount";

/// The image of a volume, which may have none.
pub(super) struct Image<'a>(pub(super) &'a Home);

impl Image<'_> {
    fn file(&self) -> PathBuf {
        self.0.path.join(FILE)
    }

    pub(super) fn mount_point(&self) -> PathBuf {
        self.0.path.join(MOUNT_POINT)
    }

    pub(super) fn exists(&self) -> bool {
        self.file().exists()
    }

    /// Makes the image and mounts it. If this node cannot, there is no image, and the text says why.
    pub(super) fn make(&self, bytes: u64) -> io::Result<Option<String>> {
        File::create_new(self.file())?.set_len(bytes.max(VOLUME_IMAGE_MIN_BYTES))?;
        // The layout for small file systems would not suit a volume that has grown.
        let formatted = self
            .0
            .run("mkfs.ext4", &["-q", "-F", "-m", "0", "-T", "default", FILE]);
        let Err(error) = formatted.and_then(|_| self.mount()) else {
            return Ok(None);
        };
        let disk = rustix::fs::statvfs(&self.0.path)?;
        self.unmount()?;
        fs::remove_file(self.file())?;
        let why = error.to_string();
        // A full disk passes, and is no reason to give up the limit for ever.
        if why.contains("No space left") || disk.f_bavail * disk.f_frsize < VOLUME_IMAGE_MIN_BYTES {
            Err(io::Error::other(format!(
                "No space left on the node's disk; {why}"
            )))
        } else {
            Ok(Some(why))
        }
    }

    pub(super) fn is_mounted(&self) -> bool {
        match (fs::metadata(self.mount_point()), fs::metadata(&self.0.path)) {
            (Ok(inner), Ok(outer)) => inner.dev() != outer.dev(),
            _ => false,
        }
    }

    /// A container may still hold an earlier mount, and a second loop device would then corrupt the
    /// file system. The `mount` of util-linux takes the first device again. That of BusyBox does
    /// not, and fails on these long options.
    pub(super) fn mount(&self) -> io::Result<()> {
        if !self.is_mounted() {
            fs::create_dir_all(self.mount_point())?;
            let options = "--options=loop,discard,nodev";
            self.0.run(
                "mount",
                &[
                    "--types=ext4",
                    options,
                    "--source",
                    FILE,
                    "--target",
                    MOUNT_POINT,
                ],
            )?;
        }
        Ok(())
    }

    /// Removing the mount point also ends the copies of the mount in other namespaces.
    pub(super) fn unmount(&self) -> io::Result<()> {
        if self.is_mounted() {
            unmount(self.mount_point(), UnmountFlags::empty())?;
        }
        match fs::remove_dir(self.mount_point()) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }

    /// The kernel grows a mounted file system under its journal, so that comes first. It needs
    /// `CAP_SYS_RESOURCE`, which an agent in a container may lack.
    pub(super) fn grow(&self, bytes: u64, is_used: bool) -> io::Result<()> {
        let file = File::options().write(true).open(self.file())?;
        if file.metadata()?.len() < bytes {
            file.set_len(bytes)?;
            file.sync_all()?;
        }
        self.mount()?;
        let device = self.device()?;
        self.0.run("losetup", &["--set-capacity", &device])?;
        let grown = self.0.run("resize2fs", &[&device]);
        if !is_used {
            self.unmount()?;
        }
        let Err(error) = grown else { return Ok(()) };
        if !self.device()?.is_empty() {
            return Err(io::Error::other(format!(
                "it will grow when no pod uses it; {error}"
            )));
        }
        self.0.run("e2fsck", &["-f", "-p", FILE])?;
        self.0.run("resize2fs", &[FILE]).map(drop)
    }

    /// The loop device that has the image, or nothing.
    fn device(&self) -> io::Result<String> {
        self.0.run(
            "losetup",
            &["--noheadings", "--output=NAME", "--associated", FILE],
        )
    }
}
