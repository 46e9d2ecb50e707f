//! Writes the files of a layer below one directory, and nowhere else.
//!
//! Each part of a path is opened by itself, and the kernel follows no link. A link inside a path is
//! read here, and leads on from the layer's root, as it would inside a container.
//!
//! What a layer hides of lower layers is written in overlayfs' words (kernel document
//! `overlayfs.rst`): a character device 0:0 hides one name, and an attribute on a directory hides
//! all that was in it. Another attribute marks the directories that the archive only implies.
//!
//! Memory does not grow with the archive.

use rustix::fs::{
    self as sys, AtFlags, FileType, Gid, Mode, OFlags, RawMode, ResolveFlags, Timespec, Timestamps,
    Uid, XattrFlags,
};
use rustix::io::Errno;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use super::layer::{Bounds, too_large};
use crate::holes;
use crate::limits::{LAYER_STEPS, PATH_BYTES, PATH_LINKS, WRITE_BYTES};
use crate::members::Member;

/// What this process may do with files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rights {
    /// It is root of the machine. Others cannot give files to everybody or make devices, so their
    /// layers go without.
    pub root: bool,
    /// Overlayfs must be mounted with `userxattr`, because this process cannot write its usual
    /// attributes.
    pub user_xattrs: bool,
}

impl Rights {
    /// Finds out in a directory that may be written.
    ///
    /// # Errors
    /// Those of the system.
    pub fn probe(directory: &Path) -> io::Result<Self> {
        let map = fs::read_to_string("/proc/self/uid_map").unwrap_or_default();
        let whole = map.split_whitespace().eq(["0", "0", "4294967295"]);
        let probe = tempfile::tempdir_in(directory)?;
        let usual = sys::setxattr(probe.path(), TRUSTED_OPAQUE, b"y", XattrFlags::empty());
        Ok(Self {
            root: whole && rustix::process::geteuid().is_root(),
            user_xattrs: usual == Err(Errno::PERM),
        })
    }

    /// The whole name of an attribute that overlayfs keeps from containers.
    pub(super) fn overlay_xattr(self, name: &str) -> String {
        let namespace = if self.user_xattrs { "user" } else { "trusted" };
        format!("{namespace}.overlay.{name}")
    }
}

const TRUSTED_OPAQUE: &str = "trusted.overlay.opaque";

/// The attribute of a directory that hides what lower layers have in it.
pub const OPAQUE: &str = "opaque";

/// The attribute of a directory for which the archive has no entry. On the root of a layer it says
/// whether there can be any.
pub const IMPLIED: &str = "pontoon.implied";

/// Whether overlayfs would obey an attribute, so that an archive must not set it.
pub fn is_reserved(xattr: &str) -> bool {
    xattr.starts_with("trusted.") || xattr.starts_with("user.overlay.")
}

/// A directory that is being filled.
pub struct Tree {
    root: OwnedFd,
    rights: Rights,
    bounds: Bounds,
    entries: u64,
    disk_bytes: u64,
    steps: u64,
    implies: bool,
    near: Option<Near>,
    buffer: Vec<u8>,
}

/// The directory of the last entry, because the next is often beside it.
struct Near {
    /// `None` after a removal, because the path may lead elsewhere then.
    path: Option<Vec<u8>>,
    directory: OwnedFd,
    /// It gets its times back when the entries go on elsewhere.
    times: Timestamps,
}

fn bad(message: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, message.into())
}

fn parts(path: &[u8]) -> impl DoubleEndedIterator<Item = &[u8]> {
    let parts = path.split(|byte| *byte == b'/');
    parts.filter(|part| !matches!(*part, b"" | b"."))
}

/// Splits a path of an archive into its directory and its name; the root has no name. `..` takes
/// back the part before it, also a link, as in containerd.
fn split(path: &[u8]) -> io::Result<(Vec<u8>, &OsStr)> {
    let mut clean: Vec<&[u8]> = Vec::new();
    for part in parts(path) {
        if part != b".." {
            clean.push(part);
        } else if clean.pop().is_none() {
            return Err(bad("its path or its link leads upwards, out of the image"));
        }
    }
    let name = clean.pop().unwrap_or_default();
    Ok((clean.join(&b'/'), OsStr::from_bytes(name)))
}

/// Opens a directory in another; `ENOTDIR` for a link.
fn enter(at: impl AsFd, name: &OsStr) -> Result<OwnedFd, Errno> {
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    sys::openat(at, name, flags, Mode::empty())
}

impl Tree {
    /// Begins in an empty directory.
    ///
    /// # Errors
    /// Those of the system.
    pub fn open(root: &Path, bounds: Bounds, rights: Rights) -> io::Result<Self> {
        Ok(Self {
            root: enter(sys::CWD, root.as_os_str())?,
            rights,
            bounds,
            entries: 0,
            disk_bytes: 0,
            steps: 0,
            implies: false,
            near: None,
            buffer: vec![0; WRITE_BYTES],
        })
    }

    /// Adds a member of an archive, of which `contents` reads the contents.
    ///
    /// # Errors
    /// `InvalidData` for what an archive must not have, and those of the system.
    pub fn add(&mut self, member: &Member, contents: &mut dyn Read) -> io::Result<()> {
        self.count_entry()?;
        let (parent, name) = split(&member.path)?;
        if name.is_empty() {
            return Ok(()); // The root is the container's own.
        }
        if let Some(hidden) = name.as_bytes().strip_prefix(b".wh.") {
            return match hidden {
                b".wh..opq" => self.hide_contents(&parent),
                other if other.starts_with(b".wh.") => Ok(()), // aufs' own records
                other => self.hide(&parent, OsStr::from_bytes(other)),
            };
        }
        let kind = match member.kind {
            tar::EntryType::Directory => return self.directory(&parent, name, member),
            tar::EntryType::Link => return self.hard_link(&parent, name, &member.link),
            tar::EntryType::Symlink => return self.symlink(&parent, name, member),
            tar::EntryType::Fifo => FileType::Fifo,
            tar::EntryType::Char => FileType::CharacterDevice,
            tar::EntryType::Block => FileType::BlockDevice,
            _ => return self.file(&parent, name, member, contents),
        };
        if !self.rights.root && kind != FileType::Fifo {
            return Ok(());
        }
        let at: OwnedFd = self.place(&parent, name)?;
        let device = sys::makedev(member.device.0, member.device.1);
        sys::mknodat(&at, name, kind, mode(member), device)?;
        sys::chmodat(&at, name, mode(member), AtFlags::empty())?;
        self.finish_entry(&at, name, member)
    }

    /// Completes the layer.
    ///
    /// # Errors
    /// Those of the system.
    pub fn finish(mut self) -> io::Result<()> {
        self.leave()?;
        self.mark_implied(&self.root, if self.implies { b"y" } else { b"n" })
    }

    fn count_entry(&mut self) -> io::Result<()> {
        self.entries += 1;
        if self.entries > self.bounds.entries {
            let most = self.bounds.entries;
            return Err(bad(format!("the layer has more than {most} files")));
        }
        Ok(())
    }

    fn directory(&mut self, parent: &[u8], name: &OsStr, member: &Member) -> io::Result<()> {
        let at: OwnedFd = self.parent(parent)?;
        let before = self.kind(&at, name)?;
        if before != Some(FileType::Directory) {
            if before.is_some() {
                self.remove(&at, name)?;
            }
            sys::mkdirat(&at, name, Mode::RWXU)?;
        }
        let directory: OwnedFd = enter(&at, name)?;
        match before {
            Some(FileType::CharacterDevice) => self.set_opaque(&directory)?,
            Some(FileType::Directory) => {
                match sys::fremovexattr(&directory, self.rights.overlay_xattr(IMPLIED)) {
                    Err(Errno::NODATA | Errno::NOTSUP) => {}
                    other => other?,
                }
            }
            _ => {}
        }
        self.describe(&directory, member)?;
        Ok(sys::futimens(&directory, &times(member))?)
    }

    fn file(
        &mut self,
        parent: &[u8],
        name: &OsStr,
        member: &Member,
        contents: &mut dyn Read,
    ) -> io::Result<()> {
        let at: OwnedFd = self.place(parent, name)?;
        let flags =
            OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let file = File::from(sys::openat(&at, name, flags, Mode::RUSR | Mode::WUSR)?);
        if let Some(sparse) = &member.sparse {
            sys::ftruncate(&file, sparse.length)?;
            self.write(&file, &sparse.extents, contents)?;
        } else if self.write(&file, &[(0, member.size)], contents)? < member.size {
            sys::ftruncate(&file, member.size)?;
        }
        // After the last write, which would take capabilities away.
        self.describe(&file, member)?;
        Ok(sys::futimens(&file, &times(member))?)
    }

    /// Writes contents to these offsets and sizes, and returns the room that they took.
    fn write(
        &mut self,
        file: &File,
        extents: &[(u64, u64)],
        from: &mut dyn Read,
    ) -> io::Result<u64> {
        let mut taken: u64 = 0;
        // The limit on entries covers the first block of each.
        let counted = |taken: u64| taken.saturating_sub(holes::BLOCK_BYTES as u64);
        for &(start, size) in extents {
            for offset in (0..size).step_by(WRITE_BYTES) {
                let buffer = &mut self.buffer[..(size - offset).min(WRITE_BYTES as u64) as usize];
                from.read_exact(buffer)?;
                taken += holes::write_at(file, buffer, start + offset)?;
                if self.disk_bytes + counted(taken) > self.bounds.bytes {
                    return Err(too_large());
                }
            }
        }
        self.disk_bytes += counted(taken);
        Ok(taken)
    }

    fn symlink(&mut self, parent: &[u8], name: &OsStr, member: &Member) -> io::Result<()> {
        let at: OwnedFd = self.place(parent, name)?;
        sys::symlinkat(OsStr::from_bytes(&member.link), &at, name)?;
        self.finish_entry(&at, name, member)
    }

    fn hard_link(&mut self, parent: &[u8], name: &OsStr, target: &[u8]) -> io::Result<()> {
        let (target_parent, target_name) = split(target)?;
        let from: OwnedFd = self.walk(&target_parent, false)?;
        if self.kind(&from, target_name)?.is_none() {
            let shown = String::from_utf8_lossy(target);
            return Err(bad(format!(
                "it links to {shown:?}, which it does not have"
            )));
        }
        let at: OwnedFd = self.parent(parent)?;
        let same = |at: &OwnedFd, name: &OsStr| {
            let found = sys::statat(at, name, AtFlags::SYMLINK_NOFOLLOW).ok()?;
            Some((found.st_dev, found.st_ino))
        };
        if same(&from, target_name) == same(&at, name) {
            return Ok(());
        }
        let at: OwnedFd = self.place(parent, name)?;
        Ok(sys::linkat(
            &from,
            target_name,
            &at,
            name,
            AtFlags::empty(),
        )?)
    }

    /// Hides a name of lower layers. What this layer has stays.
    fn hide(&mut self, parent: &[u8], name: &OsStr) -> io::Result<()> {
        if matches!(name.as_bytes(), b"" | b"." | b"..") {
            return Err(bad("it hides a file without a name"));
        }
        let at: OwnedFd = self.parent(parent)?;
        match self.kind(&at, name)? {
            Some(FileType::Directory) => self.set_opaque(&enter(&at, name)?),
            Some(_) => Ok(()),
            None => {
                let kind = FileType::CharacterDevice;
                Ok(sys::mknodat(
                    &at,
                    name,
                    kind,
                    Mode::empty(),
                    sys::makedev(0, 0),
                )?)
            }
        }
    }

    fn hide_contents(&mut self, path: &[u8]) -> io::Result<()> {
        let directory: OwnedFd = self.parent(path)?;
        self.set_opaque(&directory)
    }

    fn set_opaque(&self, directory: &OwnedFd) -> io::Result<()> {
        let name = self.rights.overlay_xattr(OPAQUE);
        Ok(sys::fsetxattr(directory, name, b"y", XattrFlags::empty())?)
    }

    fn mark_implied(&self, directory: &OwnedFd, value: &[u8]) -> io::Result<()> {
        let name = self.rights.overlay_xattr(IMPLIED);
        match sys::fsetxattr(directory, name, value, XattrFlags::empty()) {
            Err(Errno::NOTSUP) => Ok(()),
            other => Ok(other?),
        }
    }

    /// The directory for an entry, in which the name is free.
    fn place(&mut self, parent: &[u8], name: &OsStr) -> io::Result<OwnedFd> {
        let at: OwnedFd = self.parent(parent)?;
        if self.kind(&at, name)?.is_some() {
            self.remove(&at, name)?;
        }
        Ok(at)
    }

    fn kind(&self, at: &OwnedFd, name: &OsStr) -> io::Result<Option<FileType>> {
        match sys::statat(at, name, AtFlags::SYMLINK_NOFOLLOW) {
            Ok(found) => Ok(Some(FileType::from_raw_mode(found.st_mode))),
            Err(Errno::NOENT) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// A later entry replaces an earlier one, with all that it had.
    fn remove(&mut self, at: &OwnedFd, name: &OsStr) -> io::Result<()> {
        if let Some(near) = &mut self.near {
            near.path = None;
        }
        match sys::unlinkat(at, name, AtFlags::empty()) {
            Err(Errno::ISDIR) => {
                let path = Path::new("/proc/self/fd").join(at.as_raw_fd().to_string());
                pontoon_runtime::tree::remove(&path.join(name))
            }
            other => Ok(other?),
        }
    }

    /// Opens the directory of an entry, and makes what is missing.
    fn parent(&mut self, path: &[u8]) -> io::Result<OwnedFd> {
        if let Some(near) = &self.near
            && near.path.as_deref() == Some(path)
        {
            return near.directory.try_clone();
        }
        self.leave()?;
        let directory: OwnedFd = self.walk(path, true)?;
        self.near = Some(Near {
            path: Some(path.to_owned()),
            directory: directory.try_clone()?,
            times: times_of(&directory)?,
        });
        Ok(directory)
    }

    fn leave(&mut self) -> io::Result<()> {
        match self.near.take() {
            Some(near) => Ok(sys::futimens(&near.directory, &near.times)?),
            None => Ok(()),
        }
    }

    fn walk(&mut self, path: &[u8], make: bool) -> io::Result<OwnedFd> {
        let flags = OFlags::DIRECTORY | OFlags::CLOEXEC;
        let plain = ResolveFlags::BENEATH | ResolveFlags::NO_SYMLINKS;
        if let Ok(directory) = sys::openat2(&self.root, path, flags, Mode::empty(), plain) {
            return Ok(directory);
        }
        let owned = |part: &[u8]| OsStr::from_bytes(part).to_owned();
        // The parts that are still to go, the next one last.
        let mut ahead: Vec<OsString> = parts(path).rev().map(owned).collect();
        // The length of the path to each directory from the root to here.
        let mut passed: Vec<usize> = Vec::new();
        let mut at: OwnedFd = self.root.try_clone()?;
        let mut links = 0;
        while let Some(part) = ahead.pop() {
            self.steps += 1;
            if self.steps > LAYER_STEPS {
                return Err(bad("the paths of the layer lead through too many links"));
            }
            if part == ".." {
                // Nobody else moves directories here, so it is the one that was passed.
                if passed.pop().is_some() {
                    at = enter(&at, &part)?;
                }
                continue;
            }
            let length = passed.last().map_or(0, |length| length + 1) + part.len();
            if length > PATH_BYTES {
                return Err(bad("its path is too long where its links lead"));
            }
            at = match enter(&at, &part) {
                Err(Errno::NOENT) if make => self.imply(&at, &part)?,
                Err(Errno::NOTDIR) if make && is_whiteout(&at, &part) => self.imply(&at, &part)?,
                Err(Errno::NOTDIR | Errno::LOOP) => {
                    let target = sys::readlinkat(&at, &part, Vec::new());
                    let target = target.map_err(|_| io::Error::from(Errno::NOTDIR))?;
                    links += 1;
                    if links > PATH_LINKS {
                        return Err(Errno::LOOP.into());
                    }
                    if target.as_bytes().starts_with(b"/") {
                        passed.clear();
                        at = self.root.try_clone()?;
                    }
                    ahead.extend(parts(target.as_bytes()).rev().map(owned));
                    continue;
                }
                entered => entered?,
            };
            passed.push(length);
        }
        Ok(at)
    }

    /// Makes a directory for which the archive has had no entry. In the place of a whiteout it is a
    /// new one, which has nothing of lower layers.
    fn imply(&mut self, at: &OwnedFd, name: &OsStr) -> io::Result<OwnedFd> {
        self.count_entry()?;
        let times = times_of(at)?;
        let was_hidden = sys::unlinkat(at, name, AtFlags::empty()).is_ok();
        sys::mkdirat(at, name, Mode::RWXU)?;
        sys::futimens(at, &times)?;
        let directory: OwnedFd = enter(at, name)?;
        sys::fchmod(&directory, Mode::from_raw_mode(0o755))?;
        if was_hidden {
            self.set_opaque(&directory)?;
        } else {
            self.implies = true;
            self.mark_implied(&directory, b"y")?;
        }
        Ok(directory)
    }

    /// Owner, mode and attributes, in this order: a change of owner takes the others away.
    fn describe(&self, file: impl AsFd, member: &Member) -> io::Result<()> {
        let (uid, gid) = owner(member);
        self.permitted(sys::fchown(&file, uid, gid))?;
        let mut mode: RawMode = member.mode;
        if !self.rights.root && member.kind.is_dir() {
            mode |= 0o700; // or its owner could not remove it
        }
        sys::fchmod(&file, Mode::from_raw_mode(mode))?;
        for (name, value) in &member.xattrs {
            if is_reserved(name) {
                continue;
            }
            match sys::fsetxattr(&file, name.as_str(), value, XattrFlags::empty()) {
                Err(Errno::NOTSUP) => {}
                other => self.permitted(other)?,
            }
        }
        Ok(())
    }

    /// Owner and times of what cannot be opened.
    fn finish_entry(&self, at: &OwnedFd, name: &OsStr, member: &Member) -> io::Result<()> {
        let (uid, gid) = owner(member);
        let flags = AtFlags::SYMLINK_NOFOLLOW;
        self.permitted(sys::chownat(at, name, uid, gid, flags))?;
        Ok(sys::utimensat(at, name, &times(member), flags)?)
    }

    /// Who is not root of the machine goes without what only root may do.
    fn permitted(&self, result: Result<(), Errno>) -> io::Result<()> {
        match result {
            Err(Errno::PERM | Errno::INVAL) if !self.rights.root => Ok(()),
            other => Ok(other?),
        }
    }
}

fn mode(member: &Member) -> Mode {
    Mode::from_raw_mode(member.mode)
}

fn is_whiteout(at: &OwnedFd, name: &OsStr) -> bool {
    sys::statat(at, name, AtFlags::SYMLINK_NOFOLLOW).is_ok_and(|found| {
        FileType::from_raw_mode(found.st_mode).is_char_device() && found.st_rdev == 0
    })
}

/// For chown(2) the highest id means no change.
fn owner(member: &Member) -> (Option<Uid>, Option<Gid>) {
    let given = |id: u32| (id != u32::MAX).then_some(id);
    let (uid, gid) = member.owner;
    (given(uid).map(Uid::from_raw), given(gid).map(Gid::from_raw))
}

fn times(member: &Member) -> Timestamps {
    timestamps(member.modified.0, member.modified.1.into())
}

fn times_of(directory: &OwnedFd) -> io::Result<Timestamps> {
    let found = sys::fstat(directory)?;
    Ok(timestamps(found.st_mtime, found.st_mtime_nsec as i64))
}

fn timestamps(tv_sec: i64, tv_nsec: i64) -> Timestamps {
    let time = Timespec { tv_sec, tv_nsec };
    Timestamps {
        last_access: time,
        last_modification: time,
    }
}
