//! The loop device of an image, and the ext4 on it, as the kernel shows them.
//!
//! The loop driver answers a discard, and a request for zeros, with a hole in the image. A hole
//! gives reserved space back, so everything that causes these requests is turned off.

use rustix::fs::{major, minor};
use rustix::mount::{MountFlags, mount_remount};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// The options of ext4. Inode tables of an image are zeros from the start.
pub(super) const OPTIONS: &str = "nodiscard,noinit_itable,errors=remount-ro";

/// By its name, such as `loop0`.
pub(super) struct Device(String);

impl Device {
    /// The device that is mounted at a path.
    pub(super) fn under(mount_point: &Path) -> Option<Self> {
        let number = fs::metadata(mount_point).ok()?.dev();
        let link = format!("/sys/dev/block/{}:{}", major(number), minor(number));
        Self::at(fs::read_link(link).ok()?.to_str()?)
    }

    /// The device at a path. An empty path names none.
    pub(super) fn at(path: &str) -> Option<Self> {
        Some(Self(Path::new(path).file_name()?.to_str()?.to_owned()))
    }

    pub(super) fn path(&self) -> String {
        format!("/dev/{}", self.0)
    }

    fn has_option(&self, wanted: &[&str]) -> bool {
        let options = fs::read_to_string(format!("/proc/fs/ext4/{}/options", self.0));
        options.is_ok_and(|options| options.lines().any(|option| wanted.contains(&option)))
    }

    /// Stops the discards of `fstrim`, and the zeros with which ext4 fills small gaps in files.
    /// Where /sys is read-only, the next look reserves the holes again.
    pub(super) fn keep_blocks(&self) {
        for setting in [
            format!("/sys/block/{}/queue/discard_max_bytes", self.0),
            format!("/sys/fs/ext4/{}/extent_max_zeroout_kb", self.0),
        ] {
            if fs::read_to_string(&setting).is_ok_and(|value| value.trim() != "0") {
                let _ = fs::write(setting, "0");
            }
        }
    }

    /// Gives a mount that an older agent has made the present options.
    pub(super) fn upgrade(&self, mount_point: &Path) {
        if self.has_option(&["discard", "errors=continue"])
            && let Err(error) = mount_remount(mount_point, MountFlags::NODEV, OPTIONS)
        {
            tracing::debug!(device = self.0, %error, "a volume keeps its old options");
        }
        self.keep_blocks();
    }

    /// Whether the file system has met an error, or takes no more writes. Newer kernels show that
    /// as `emergency_ro` or `shutdown`, and leave the mount writable.
    pub(super) fn is_damaged(&self) -> bool {
        let errors = fs::read_to_string(format!("/sys/fs/ext4/{}/errors_count", self.0));
        errors.is_ok_and(|count| count.trim() != "0")
            || self.has_option(&["ro", "emergency_ro", "shutdown"])
    }
}
