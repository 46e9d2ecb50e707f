//! Volumes in memory: a tmpfs at the volume's directory, in the mount namespace that the agent is
//! in.
//!
//! A mount outlives an agent that is killed; the next one finds it by the kernel's list of mounts.
//! It goes with the volume.

use rustix::fs::FsWord;
use rustix::mount::{MountFlags, UnmountFlags, mount, unmount};
use std::ffi::{CStr, CString};
use std::fs;
use std::io;
use std::path::Path;

/// The kernel's magic number of tmpfs (`linux/magic.h`).
const TMPFS_MAGIC: FsWord = 0x0102_1994;

/// Mounts a tmpfs of at most `size` bytes over a directory, unless there is one. Returns true if it
/// did. Without a size, the kernel's default holds: half of the memory.
///
/// # Errors
/// What the kernel says; EPERM where mounting is not permitted.
pub(super) fn ensure(path: &Path, size: Option<u64>) -> io::Result<bool> {
    if is_tmpfs_of_its_own(path)? {
        return Ok(false);
    }
    let mut options = "mode=777".to_owned();
    if let Some(size) = size {
        options.push_str(&format!(",size={size}"));
    }
    mount_tmpfs(path, &CString::new(options)?)?;
    Ok(true)
}

/// Mounts a tmpfs that only the agent writes, unless there is one. Its pages stay out of swap where
/// the kernel permits that: from Linux 6.4, and not in a user namespace.
///
/// # Errors
/// As [`ensure`].
pub(super) fn ensure_for_secrets(path: &Path) -> io::Result<()> {
    if is_tmpfs_of_its_own(path)? {
        return Ok(());
    }
    mount_tmpfs(path, c"mode=755,noswap").or_else(|_| mount_tmpfs(path, c"mode=755"))
}

fn mount_tmpfs(path: &Path, options: &CStr) -> io::Result<()> {
    let flags = MountFlags::NOSUID | MountFlags::NODEV;
    Ok(mount("tmpfs", path, "tmpfs", flags, options)?)
}

/// Whether the directory is the root of a tmpfs. The disk below it may be one itself, so the device
/// tells.
pub(super) fn is_tmpfs_of_its_own(path: &Path) -> io::Result<bool> {
    use std::os::unix::fs::MetadataExt;
    let kind = rustix::fs::statfs(path)?.f_type;
    let Some(parent) = path.parent() else {
        return Ok(false);
    };
    let own = fs::metadata(path)?.dev() != fs::metadata(parent)?.dev();
    Ok(own && kind == TMPFS_MAGIC)
}

/// Unmounts everything below a directory. Programs that still use it keep it until they end.
///
/// # Errors
/// What the kernel says.
pub(crate) fn release(directory: &Path) -> io::Result<()> {
    for mounted in pontoon_runtime::mounts::below(directory)?.into_iter().rev() {
        unmount(&mounted, UnmountFlags::DETACH)?;
    }
    Ok(())
}
