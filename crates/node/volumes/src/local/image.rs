//! An ext4 file system in a file, handled with the node's e2fsprogs and util-linux.
//!
//! The file has all its blocks. ext4 takes a write that the disk below has no room for, and loses
//! it later.

use super::Home;
use super::device::{self, Device};
use super::room::{self, Room};
use crate::limits::{VOLUME_BUSY_WAIT, VOLUME_GONE_POLL, VOLUME_IMAGE_MIN_BYTES};
use rustix::io::Errno;
use rustix::mount::{UnmountFlags, unmount};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

pub(super) const FILE: &str = "image";
pub(super) const MOUNT_POINT: &str = "mount";

/// Another node may have to check and mount the image, so the machine's defaults do not count. These
/// are the features of e2fsprogs 1.46.
const FEATURES: &str = "none,has_journal,ext_attr,resize_inode,dir_index,filetype,extent,64bit,flex_bg,\
    sparse_super,large_file,huge_file,dir_nlink,extra_isize,metadata_csum";

/// mke2fs's defaults: the size of a block group, and the bytes for each inode.
const GROUP_BYTES: u64 = 128 << 20;
const INODE_RATIO_BYTES: u64 = 16 << 10;
/// mke2fs leaves out a last group that cannot hold its own tables.
const GROUP_MIN_BYTES: u64 = 3 << 20;

/// The image of a volume, which may have none.
pub(super) struct Image<'a>(pub(super) &'a Home);

impl Image<'_> {
    pub(super) fn file(&self) -> PathBuf {
        super::layout::image_file(&self.0.path)
    }

    pub(super) fn mount_point(&self) -> PathBuf {
        self.0.path.join(MOUNT_POINT)
    }

    pub(super) fn exists(&self) -> bool {
        self.file().exists()
    }

    /// Makes the image and mounts it. If this node cannot, there is no image, and the text says why.
    pub(super) fn make(&self, bytes: u64, room: &Room) -> io::Result<Option<String>> {
        let (file, bytes) = (
            File::create_new(self.file())?,
            bytes.max(VOLUME_IMAGE_MIN_BYTES),
        );
        room::write_in_place(&file);
        file.set_len(bytes)?;
        // The layout for small file systems would not suit a volume that has grown. mkfs makes
        // holes where it wants zeros, so the space is reserved afterwards.
        let inodes = &inodes(bytes).to_string();
        let arguments = [
            "-q", "-F", "-m", "0", "-T", "default", "-O", FEATURES, "-N", inodes, FILE,
        ];
        let formatted = self.0.run("mkfs.ext4", &arguments);
        let error = match formatted.and_then(|_| self.mount()) {
            Err(error) => error,
            Ok(()) => match room.reserve(&file, bytes) {
                Err(error) if error.kind() == io::ErrorKind::Unsupported => error,
                reserved => return reserved.map(|()| None),
            },
        };
        let disk = rustix::fs::statvfs(&self.0.path)?;
        drop(file);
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
        if let Some(array) = self.0.array()? {
            return self.0.mount_array(&array);
        }
        if !self.is_mounted() {
            fs::create_dir_all(self.mount_point())?;
            let options = &format!("--options=loop,nodev,{}", device::OPTIONS);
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
            if let Some(device) = Device::under(&self.mount_point()) {
                device.keep_blocks();
                // The volume has a cache of its own. Not every disk takes direct I/O.
                let _ = self.0.run("losetup", &["--direct-io=on", &device.path()]);
            }
        }
        Ok(())
    }

    /// Removing the mount point also ends the copies of the mount in other namespaces.
    pub(super) fn unmount(&self) -> io::Result<()> {
        let mut patience = VOLUME_BUSY_WAIT;
        while self.is_mounted() {
            match unmount(self.mount_point(), UnmountFlags::empty()) {
                Err(Errno::BUSY) if !patience.is_zero() => {
                    std::thread::sleep(VOLUME_GONE_POLL);
                    patience = patience.saturating_sub(VOLUME_GONE_POLL);
                }
                unmounted => unmounted?,
            }
        }
        match fs::remove_dir(self.mount_point()) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }

    /// The kernel grows a mounted file system under its journal, so that comes first. It needs
    /// `CAP_SYS_RESOURCE`, which an agent in a container may lack.
    pub(super) fn grow(&self, bytes: u64, is_used: bool, room: &Room) -> io::Result<()> {
        let file = File::options().write(true).open(self.file())?;
        let bytes = bytes.max(file.metadata()?.len());
        match room.reserve(&file, bytes) {
            // It never had a reservation, and its claim says so.
            Err(error) if error.kind() == io::ErrorKind::Unsupported => file.set_len(bytes)?,
            reserved => reserved?,
        }
        file.sync_all()?;
        let grown = self.resize(is_used);
        // Both ways to resize make a few holes. The next look tries again, and reports a failure.
        if room::can_reserve(&file).is_ok() {
            let _ = room::allocate(&file, file.metadata()?.len());
        }
        grown
    }

    fn resize(&self, is_used: bool) -> io::Result<()> {
        self.mount_checked()?;
        let device = self.device()?.ok_or(io::ErrorKind::NotFound)?.path();
        self.0.run("losetup", &["--set-capacity", &device])?;
        let grown = self.0.run("resize2fs", &[&device]);
        if !is_used {
            self.unmount()?;
        }
        let Err(error) = grown else { return Ok(()) };
        if is_used || !self.wait_for_detach()? {
            return Err(io::Error::other(format!(
                "it will grow when no pod uses it; {error}"
            )));
        }
        self.check(true)?;
        self.0.run("resize2fs", &[FILE]).map(drop)
    }

    /// The loop device that has the image, or the array of a replica while that is in use.
    pub(super) fn device(&self) -> io::Result<Option<Device>> {
        if self.is_mounted()
            && let Some(device) = Device::under(&self.mount_point())
        {
            return Ok(Some(device));
        }
        if self.0.is_replica() {
            return self.0.busy_array();
        }
        let arguments = ["--noheadings", "--output=NAME", "--associated", FILE];
        Ok(Device::at(&self.0.run("losetup", &arguments)?))
    }
}

/// As many inodes as a volume can have that has grown to this size, so that its copy fits. Growth
/// gives a partial last group the inodes of a whole one.
fn inodes(bytes: u64) -> u64 {
    let counted = match (bytes + GROUP_BYTES - GROUP_MIN_BYTES) / GROUP_BYTES {
        0 | 1 => bytes.min(GROUP_BYTES),
        groups => groups * GROUP_BYTES,
    };
    (counted / INODE_RATIO_BYTES).min(u32::MAX.into())
}
