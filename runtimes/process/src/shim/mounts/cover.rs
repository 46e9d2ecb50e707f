//! Covers: a directory under a memory file system that shows the same entries and has room for
//! more.

use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::stat::{Mode, SFlag, makedev, mknod};
use std::fs::{self, File};
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::{FileTypeExt, MetadataExt, PermissionsExt, chown, symlink};
use std::path::{Path, PathBuf};

use crate::limits::{SHOWN_BYTES, SHOWN_ENTRIES};
use crate::syscall;

/// Covers a directory by a memory file system with the same entries, which is made at `stage`.
pub(super) fn cover(stage: &Path, base: &Path) -> io::Result<()> {
    let metadata = fs::metadata(base)?;
    let _many = ManyDescriptors::allow();
    let entries = Shown::all(base)?;
    fs::create_dir_all(stage)?;
    let options = format!("mode={:o},size={SHOWN_BYTES}", metadata.mode() & 0o7777);
    mount(
        Some("tmpfs"),
        stage,
        Some("tmpfs"),
        MsFlags::empty(),
        Some(options.as_str()),
    )?;
    // An owner without a number in this user namespace stays what the kernel shows for it.
    let _ = chown(stage, Some(metadata.uid()), Some(metadata.gid()));
    for entry in entries {
        entry.attach(stage)?;
    }
    restore_terminals(stage)?;
    if base == Path::new("/") {
        let old = File::open("/")?;
        std::env::set_current_dir(stage)?;
        // pivot_root(2): with both paths "." the old root ends on top of the new one and is let go
        // from there.
        nix::unistd::pivot_root(".", ".")?;
        // Otherwise the node would lose its mounts below bidirectional volumes with the old root.
        nix::unistd::fchdir(&old)?;
        let flags = MsFlags::MS_REC | MsFlags::MS_SLAVE;
        mount(None::<&str>, ".", None::<&str>, flags, None::<&str>)?;
        umount2(".", MntFlags::MNT_DETACH)?;
        std::env::set_current_dir("/")?;
    } else {
        mount(
            Some(stage),
            base,
            None::<&str>,
            MsFlags::MS_MOVE,
            None::<&str>,
        )?;
    }
    Ok(())
}

/// Makes /dev/ptmx work in a cover of /dev. The kernel looks for the directory `pts` beside the
/// device. For a bind mount it looks beside the original, and finds nothing there. A new device has
/// `pts` beside it.
fn restore_terminals(stage: &Path) -> io::Result<()> {
    let (device, terminals) = (stage.join("ptmx"), stage.join("pts"));
    let number = makedev(5, 2); // Documentation/admin-guide/devices.txt
    let is_there = fs::metadata(&device)
        .is_ok_and(|found| found.file_type().is_char_device() && found.rdev() == number);
    if !is_there || !terminals.is_dir() {
        return Ok(());
    }
    umount2(&device, MntFlags::MNT_DETACH)?;
    fs::remove_file(&device)?;
    let mode = Mode::from_bits_truncate(0o666);
    match mknod(&device, SFlag::S_IFCHR, mode, number) {
        Ok(()) => fs::set_permissions(&device, fs::Permissions::from_mode(0o666)),
        // Devices cannot be made in a user namespace. The container then has a devpts of its own.
        Err(_) => {
            symlink("pts/ptmx", &device)?;
            let flags = MsFlags::MS_NOSUID | MsFlags::MS_NOEXEC;
            let options = Some("newinstance,ptmxmode=0666,mode=0620");
            Ok(mount(
                Some("devpts"),
                &terminals,
                Some("devpts"),
                flags,
                options,
            )?)
        }
    }
}

/// Lets this process hold a copy of every entry at once; the former limit, which the program shall
/// have, comes back when this is dropped.
struct ManyDescriptors(Option<(u64, u64)>);

impl ManyDescriptors {
    fn allow() -> Self {
        let Ok((soft, hard)) = getrlimit(Resource::RLIMIT_NOFILE) else {
            return Self(None);
        };
        let wanted = hard.min(soft.max(2 * SHOWN_ENTRIES as u64));
        Self(
            setrlimit(Resource::RLIMIT_NOFILE, wanted, hard)
                .ok()
                .map(|()| (soft, hard)),
        )
    }
}

impl Drop for ManyDescriptors {
    fn drop(&mut self) {
        if let Some((soft, hard)) = self.0 {
            // Lowering is always permitted.
            let _ = setrlimit(Resource::RLIMIT_NOFILE, soft, hard);
        }
    }
}

/// An entry of a covered directory.
struct Shown {
    name: PathBuf,
    kind: ShownKind,
}

enum ShownKind {
    Directory(OwnedFd),
    File(OwnedFd),
    Link(PathBuf),
}

impl Shown {
    /// Copies every entry before the cover is mounted, so that no copy contains the cover.
    fn all(base: &Path) -> io::Result<Vec<Self>> {
        let mut entries = Vec::new();
        for entry in fs::read_dir(base)? {
            let entry = entry?;
            if entries.len() == SHOWN_ENTRIES {
                let message = format!(
                    "{} has more than {SHOWN_ENTRIES} entries to show again",
                    base.display()
                );
                return Err(io::Error::new(io::ErrorKind::QuotaExceeded, message));
            }
            let (name, kind) = (PathBuf::from(entry.file_name()), entry.file_type()?);
            let kind = if kind.is_symlink() {
                ShownKind::Link(fs::read_link(entry.path())?)
            } else {
                match syscall::clone_tree(&entry.path()) {
                    Ok(tree) if kind.is_dir() => ShownKind::Directory(tree),
                    Ok(tree) => ShownKind::File(tree),
                    // It went away, or may not be reached anyway.
                    Err(nix::Error::ENOENT | nix::Error::EACCES) => continue,
                    Err(errno) => return Err(errno.into()),
                }
            };
            entries.push(Self { name, kind });
        }
        Ok(entries)
    }

    fn attach(self, stage: &Path) -> io::Result<()> {
        let target = stage.join(self.name);
        match self.kind {
            ShownKind::Link(to) => symlink(to, target),
            ShownKind::Directory(tree) => {
                fs::create_dir(&target)?;
                Ok(syscall::attach_tree(tree.as_fd(), &target)?)
            }
            ShownKind::File(tree) => {
                File::create_new(&target)?;
                Ok(syscall::attach_tree(tree.as_fd(), &target)?)
            }
        }
    }
}
