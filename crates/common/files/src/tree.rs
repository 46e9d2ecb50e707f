//! Removes and walks directory trees that a pod or an image has made. All functions block.
//!
//! Such a tree can be deeper than any path, and a program can change it meanwhile. So nothing here
//! recurses or builds a path. Each directory is opened from its parent, and the kernel follows no
//! link and crosses no mount point on that step.

use rustix::fs::{self as sys, AtFlags, Dir, FileType, Mode, OFlags, ResolveFlags, Stat};
use rustix::io::Errno;
use std::ffi::{CStr, CString};
use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

/// Levels of a directory tree that a walk or a removal keeps open. Few trees are deeper, and those
/// take more steps instead of more descriptors.
pub const TREE_OPEN_LEVELS: usize = 16;

/// Removes a file, a link, or a directory with all that it has. Absence is success.
///
/// It needs no room on the disk, and fewer than a hundred descriptors at any depth.
///
/// # Errors
/// The first one of the system, after which a part of the tree is left. A mount point at or below
/// `path` gives `ResourceBusy`, and the mounted files stay.
pub fn remove(path: &Path) -> io::Result<()> {
    let (Some(parent), Some(name)) = (path.parent(), path.file_name()) else {
        return Err(io::ErrorKind::InvalidInput.into());
    };
    let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
    let parent = match sys::open(Path::new(".").join(parent), flags, Mode::empty()) {
        Err(Errno::NOENT) => return Ok(()),
        parent => parent?,
    };
    let name = CString::new(name.as_bytes())?;
    if unlink(&parent, &name)? {
        return Ok(());
    }
    empty(open_for_removal(&parent, &name)?)?;
    unlink_emptied(&parent, &name)
}

/// An open directory on the way down.
struct Emptying {
    depth: u64,
    entries: Dir,
    /// The subdirectory that the removal went into.
    entered: Option<CString>,
}

/// Removes the contents of a directory.
///
/// It never goes up by `..`, which leads out of the tree when somebody moves a directory. It keeps
/// some ancestors open, and goes down again from the nearest one.
fn empty(root: Dir) -> io::Result<()> {
    let level = |depth, entries| Emptying {
        depth,
        entries,
        entered: None,
    };
    let mut open = vec![level(0, root)];
    while let Some(last) = open.last_mut() {
        let depth = last.depth;
        let name = match last.entered.take() {
            Some(name) => Some(name),
            None => next_name(&mut last.entries)?.map(|(name, _)| name),
        };
        let Some(name) = name else {
            open.pop();
            if let Some(parent) = open.last_mut().filter(|it| it.depth + 1 == depth)
                && let Some(name) = parent.entered.take()
            {
                unlink_emptied(parent.entries.fd()?, &name)?;
            }
            continue;
        };
        if !unlink(last.entries.fd()?, &name)? {
            let entries = open_for_removal(last.entries.fd()?, &name)?;
            last.entered = Some(name);
            open.retain(|ancestor| stays_open(ancestor.depth, depth + 1));
            open.push(level(depth + 1, entries));
        }
    }
    Ok(())
}

/// The nearest ancestors stay open, and those whose depth is the present one with its low bits
/// cleared. The gaps between them double, so a tree of depth n takes n log n steps.
fn stays_open(ancestor: u64, depth: u64) -> bool {
    let low_bits = ancestor.trailing_zeros();
    ancestor == 0
        || depth - ancestor < TREE_OPEN_LEVELS as u64
        || depth >> low_bits == ancestor >> low_bits
}

/// Removes a name. Returns false for a directory that is not empty.
fn unlink(parent: impl AsFd, name: &CStr) -> io::Result<bool> {
    let removed = match sys::unlinkat(&parent, name, AtFlags::empty()) {
        Err(Errno::ISDIR) => sys::unlinkat(&parent, name, AtFlags::REMOVEDIR),
        other => other,
    };
    match removed {
        Ok(()) | Err(Errno::NOENT) => Ok(true),
        Err(Errno::NOTEMPTY | Errno::EXIST) => Ok(false),
        Err(Errno::BUSY) => Err(io::Error::new(
            io::ErrorKind::ResourceBusy,
            format!("{name:?} is a mount point"),
        )),
        Err(errno) => Err(errno.into()),
    }
}

/// A program that goes on writing gets an error here, so it cannot keep a removal busy for ever.
fn unlink_emptied(parent: impl AsFd, name: &CStr) -> io::Result<()> {
    match unlink(parent, name)? {
        true => Ok(()),
        false => Err(Errno::NOTEMPTY.into()),
    }
}

/// An owner without root must first give itself the right to read and change a directory.
fn open_for_removal(parent: impl AsFd, name: &CStr) -> io::Result<Dir> {
    let handle = open(parent, name, OFlags::PATH | OFlags::DIRECTORY)?;
    if !Mode::from_raw_mode(sys::fstat(&handle)?.st_mode).contains(Mode::RWXU) {
        // If that is refused, the next step says whether it mattered.
        let _ = set_mode(&handle, Mode::RWXU.bits());
    }
    Ok(Dir::new(open(&handle, c".", OFlags::DIRECTORY)?)?)
}

/// A file, link or directory that [`walk`] has found.
#[derive(Debug)]
#[non_exhaustive]
pub struct Entry<'a> {
    /// The directory that has it.
    pub parent: BorrowedFd<'a>,
    /// Its name there.
    pub name: &'a CStr,
    /// The number of directories between the root and it.
    pub depth: usize,
    /// Its own status, also for a link.
    pub status: Stat,
}

impl Entry<'_> {
    /// Whether it is a directory, and not a link to one.
    #[must_use]
    pub fn is_directory(&self) -> bool {
        FileType::from_raw_mode(self.status.st_mode).is_dir()
    }

    /// A descriptor with `O_PATH` for what has the name now, also for a link. `None` if that is
    /// nothing, or a mount point.
    ///
    /// # Errors
    /// Those of the system.
    pub fn handle(&self) -> io::Result<Option<OwnedFd>> {
        match open(self.parent, self.name, OFlags::PATH) {
            Err(Errno::NOENT | Errno::XDEV) => Ok(None),
            handle => Ok(Some(handle?)),
        }
    }
}

/// Sets the mode of an open file, also through a descriptor with `O_PATH`.
///
/// # Errors
/// Those of the system.
pub fn set_mode(handle: impl AsFd, mode: u32) -> io::Result<()> {
    let path = format!("/proc/self/fd/{}", handle.as_fd().as_raw_fd());
    Ok(sys::chmod(path, Mode::from_raw_mode(mode))?)
}

/// A directory that is closed while the walk is below it.
struct Closed {
    identity: (u64, u64),
    /// Where its list of entries goes on.
    position: i64,
}

/// Visits all entries below a directory, each directory before its contents. `visit` returns
/// whether to enter the entry, if that is a directory.
///
/// It leaves out mount points of directories, what it may not read, and what vanishes or moves
/// meanwhile. It needs a fixed number of descriptors, and 24 bytes for each level.
///
/// # Errors
/// The first one of `visit` or of the system.
pub fn walk(root: &Path, mut visit: impl FnMut(&Entry<'_>) -> io::Result<bool>) -> io::Result<()> {
    let flags = OFlags::DIRECTORY | OFlags::CLOEXEC;
    let mut current = Dir::new(sys::open(root, flags, Mode::empty())?)?;
    // The ancestors of `current`: the outer ones are open.
    let (mut outer, mut inner): (Vec<Dir>, Vec<Closed>) = (Vec::new(), Vec::new());
    loop {
        let Some((name, position)) = next_name(&mut current)? else {
            let reopened = inner.pop().and_then(|parent| reopen(&current, &parent));
            if reopened.is_none() {
                inner.clear();
            }
            match reopened.or_else(|| outer.pop()) {
                Some(parent) => current = parent,
                None => return Ok(()),
            }
            continue;
        };
        let parent = current.fd()?;
        let status = match sys::statat(parent, &name, AtFlags::SYMLINK_NOFOLLOW) {
            Err(Errno::NOENT | Errno::ACCESS) => continue,
            status => status?,
        };
        let entry = Entry {
            parent,
            name: &name,
            depth: outer.len() + inner.len(),
            status,
        };
        let opened = entry
            .is_directory()
            .then(|| open(parent, &name, OFlags::DIRECTORY));
        let below = match opened {
            None | Some(Err(Errno::ACCESS)) => None,
            Some(Err(Errno::NOENT | Errno::NOTDIR | Errno::LOOP | Errno::XDEV)) => continue,
            Some(below) => Some(below?),
        };
        if let (true, Some(below)) = (visit(&entry)?, below) {
            let parent = std::mem::replace(&mut current, Dir::new(below)?);
            if outer.len() < TREE_OPEN_LEVELS {
                outer.push(parent);
            } else {
                let identity = identity(&parent)?;
                inner.push(Closed { identity, position });
            }
        }
    }
}

/// Opens the parent of a directory, unless that is another one than before.
fn reopen(child: &Dir, closed: &Closed) -> Option<Dir> {
    let parent = open(child.fd().ok()?, c"..", OFlags::DIRECTORY).ok()?;
    sys::seek(&parent, sys::SeekFrom::Start(closed.position as u64)).ok()?;
    let parent = Dir::new(parent).ok()?;
    (identity(&parent).ok()? == closed.identity).then_some(parent)
}

fn identity(directory: &Dir) -> io::Result<(u64, u64)> {
    let status = directory.stat()?;
    Ok((status.st_dev, status.st_ino))
}

/// The next name in a directory, and the position after it.
fn next_name(entries: &mut Dir) -> io::Result<Option<(CString, i64)>> {
    for entry in entries {
        let entry = entry?;
        if !matches!(entry.file_name().to_bytes(), b"." | b"..") {
            return Ok(Some((entry.file_name().to_owned(), entry.offset())));
        }
    }
    Ok(None)
}

fn open(parent: impl AsFd, name: &CStr, flags: OFlags) -> Result<OwnedFd, Errno> {
    let flags = flags | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    sys::openat2(parent, name, flags, Mode::empty(), ResolveFlags::NO_XDEV)
}

#[cfg(test)]
mod tests;
