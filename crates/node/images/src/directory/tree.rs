//! Writes the files of a layer below one directory, and nowhere else.
//!
//! Each part of a path is opened by itself, and the kernel follows no link. A link inside a path is
//! read here, and leads on from the layer's root, as it would inside a container.
//!
//! What a layer hides of lower layers is written in overlayfs' words (kernel document
//! `overlayfs.rst`): a character device 0:0 hides one name, and an attribute on a directory hides
//! all that was in it.

use rustix::fs::{
    self as sys, AtFlags, FileType, Gid, Mode, OFlags, RawMode, Timespec, Timestamps, Uid,
    XattrFlags,
};
use rustix::io::Errno;
use std::collections::VecDeque;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use crate::limits::{PATH_BYTES, PATH_LINKS};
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
}

const TRUSTED_OPAQUE: &str = "trusted.overlay.opaque";
const USER_OPAQUE: &str = "user.overlay.opaque";

/// A directory that is being filled.
pub struct Tree {
    root: OwnedFd,
    rights: Rights,
    /// The directory of the last entry, because the next is often beside it.
    near: Option<(Vec<u8>, OwnedFd)>,
    /// Times of directories, which change while files are added.
    times: Vec<(Vec<u8>, Timestamps)>,
}

fn bad(message: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, message.into())
}

/// Splits a path of an archive into its directory and its name; the root has no name.
fn split(path: &[u8]) -> io::Result<(Vec<u8>, &OsStr)> {
    let shown = || String::from_utf8_lossy(&path[..path.len().min(200)]).into_owned();
    if path.len() > PATH_BYTES {
        return Err(bad(format!("the path {:?}... is too long", shown())));
    }
    let parts = path.split(|byte| *byte == b'/');
    let parts: Vec<&[u8]> = parts.filter(|part| !matches!(*part, b"" | b".")).collect();
    if parts.contains(&b"..".as_slice()) {
        return Err(bad(format!("the path {:?} leads upwards", shown())));
    }
    let name = parts.last().copied().unwrap_or_default();
    let parent = parts[..parts.len().saturating_sub(1)].join(&b'/');
    Ok((parent, OsStr::from_bytes(name)))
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
    pub fn open(root: &Path, rights: Rights) -> io::Result<Self> {
        Ok(Self {
            root: enter(sys::CWD, root.as_os_str())?,
            rights,
            near: None,
            times: Vec::new(),
        })
    }

    /// Adds a member of an archive, of which `contents` reads the contents.
    ///
    /// # Errors
    /// `InvalidData` for what an archive must not have, and those of the system.
    pub fn add(&mut self, member: &Member, contents: &mut dyn Read) -> io::Result<()> {
        let (parent, name) = split(&member.path)?;
        if let Some(hidden) = name.as_bytes().strip_prefix(b".wh.") {
            return match hidden {
                b".wh..opq" => self.hide_contents(&parent),
                other if other.starts_with(b".wh.") => Ok(()), // aufs' own records
                other => self.hide(&parent, OsStr::from_bytes(other)),
            };
        }
        let kind = match member.kind {
            tar::EntryType::Directory => return self.directory(parent, name, member),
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

    /// Sets the times of directories.
    ///
    /// # Errors
    /// Those of the system.
    pub fn finish(self) -> io::Result<()> {
        for (path, times) in &self.times {
            match self.walk(path, false) {
                Ok(directory) => sys::futimens(&directory, times)?,
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) if error.kind() == io::ErrorKind::NotADirectory => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    fn directory(&mut self, parent: Vec<u8>, name: &OsStr, member: &Member) -> io::Result<()> {
        let path: Vec<u8> = [parent.as_slice(), name.as_bytes()].join(&b'/');
        let directory: OwnedFd = if name.is_empty() {
            self.root.try_clone()?
        } else {
            let at: OwnedFd = self.parent(&parent)?;
            let hidden = match self.kind(&at, name)? {
                Some(FileType::Directory) => false,
                Some(kind) => {
                    self.remove(&at, name)?;
                    kind == FileType::CharacterDevice
                }
                None => false,
            };
            match sys::mkdirat(&at, name, Mode::RWXU) {
                Ok(()) | Err(Errno::EXIST) => {}
                Err(error) => return Err(error.into()),
            }
            let directory: OwnedFd = enter(&at, name)?;
            if hidden {
                self.set_opaque(&directory)?;
            }
            directory
        };
        self.describe(&directory, member)?;
        self.times.push((path, times(member)));
        Ok(())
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
        let mut file = File::from(sys::openat(&at, name, flags, Mode::RUSR | Mode::WUSR)?);
        io::copy(contents, &mut file)?;
        self.describe(&file, member)?;
        Ok(sys::futimens(&file, &times(member))?)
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
        let name = if self.rights.user_xattrs {
            USER_OPAQUE
        } else {
            TRUSTED_OPAQUE
        };
        Ok(sys::fsetxattr(directory, name, b"y", XattrFlags::empty())?)
    }

    /// The directory for an entry, in which the name is free.
    fn place(&mut self, parent: &[u8], name: &OsStr) -> io::Result<OwnedFd> {
        if name.is_empty() {
            return Err(bad("it has a file without a name"));
        }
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
        self.near = None;
        match sys::unlinkat(at, name, AtFlags::empty()) {
            Err(Errno::ISDIR) => {
                let path = Path::new("/proc/self/fd").join(at.as_raw_fd().to_string());
                fs::remove_dir_all(path.join(name))
            }
            other => Ok(other?),
        }
    }

    /// Opens the directory of an entry, and makes what is missing.
    fn parent(&mut self, path: &[u8]) -> io::Result<OwnedFd> {
        if let Some((near, directory)) = &self.near
            && near == path
        {
            return directory.try_clone();
        }
        let directory: OwnedFd = self.walk(path, true)?;
        self.near = Some((path.to_owned(), directory.try_clone()?));
        Ok(directory)
    }

    fn walk(&self, path: &[u8], make: bool) -> io::Result<OwnedFd> {
        let parts = |path: &[u8]| -> VecDeque<OsString> {
            let parts = path.split(|byte| *byte == b'/');
            let parts = parts.filter(|part| !matches!(*part, b"" | b"."));
            parts
                .map(|part| OsStr::from_bytes(part).to_owned())
                .collect()
        };
        let mut ahead: VecDeque<OsString> = parts(path);
        let mut passed: Vec<OsString> = Vec::new();
        let mut at: OwnedFd = self.root.try_clone()?;
        let mut links = 0;
        while let Some(part) = ahead.pop_front() {
            if part == ".." {
                passed.pop();
                at = self.again(&passed)?;
                continue;
            }
            let mut entered = enter(&at, &part);
            if entered.as_ref().err() == Some(&Errno::NOENT) && make {
                sys::mkdirat(&at, &part, Mode::from_raw_mode(0o755))?;
                entered = enter(&at, &part);
            }
            match entered {
                Ok(directory) => {
                    at = directory;
                    passed.push(part);
                }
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
                    let mut through: VecDeque<OsString> = parts(target.as_bytes());
                    through.append(&mut ahead);
                    ahead = through;
                }
                Err(error) => return Err(error.into()),
            }
        }
        Ok(at)
    }

    /// Opens directories that were passed, none of which is a link.
    fn again(&self, passed: &[OsString]) -> io::Result<OwnedFd> {
        let mut at: OwnedFd = self.root.try_clone()?;
        for part in passed {
            at = enter(&at, part)?;
        }
        Ok(at)
    }

    /// Owner, mode and attributes, in this order: a change of owner takes the others away.
    fn describe(&self, file: impl AsFd, member: &Member) -> io::Result<()> {
        let (uid, gid) = owner(member);
        self.permitted(sys::fchown(&file, Some(uid), Some(gid)))?;
        let mut mode: RawMode = member.mode;
        if !self.rights.root && member.kind.is_dir() {
            mode |= 0o700; // or its owner could not remove it
        }
        sys::fchmod(&file, Mode::from_raw_mode(mode))?;
        for (name, value) in &member.xattrs {
            if name.starts_with("trusted.") || name.starts_with("user.overlay.") {
                continue; // overlayfs would obey them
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
        self.permitted(sys::chownat(at, name, Some(uid), Some(gid), flags))?;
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

fn owner(member: &Member) -> (Uid, Gid) {
    let (uid, gid) = member.owner;
    (Uid::from_raw(uid), Gid::from_raw(gid))
}

fn times(member: &Member) -> Timestamps {
    let time = Timespec {
        tv_sec: member.modified.0,
        tv_nsec: member.modified.1.into(),
    };
    Timestamps {
        last_access: time,
        last_modification: time,
    }
}
