//! Volumes in memory: a tmpfs at the volume's directory, in the mount namespace that the agent is
//! in.
//!
//! A mount outlives an agent that is killed; the next one finds it by the kernel's list of mounts.
//! It goes with the volume.

use rustix::fs::FsWord;
use rustix::mount::{MountFlags, UnmountFlags, mount, unmount};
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
    let options = std::ffi::CString::new(options)?;
    let flags = MountFlags::NOSUID | MountFlags::NODEV;
    mount("tmpfs", path, "tmpfs", flags, options.as_c_str())?;
    Ok(true)
}

/// Whether the directory is the root of a tmpfs. The disk below it may be one itself, so the device
/// tells.
fn is_tmpfs_of_its_own(path: &Path) -> io::Result<bool> {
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
pub(super) fn release(directory: &Path) -> io::Result<()> {
    for mounted in pontoon_runtime::mounts::below(directory)?.into_iter().rev() {
        unmount(&mounted, UnmountFlags::DETACH)?;
    }
    Ok(())
}
