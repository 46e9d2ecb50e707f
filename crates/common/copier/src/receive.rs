//! Applies changes to a copy, and reads the copy back. The changes are not trusted. Nobody else
//! writes to the copy.

use crate::handle::{self, Handle, component};
use crate::limits::{BLOCK_BYTES, DEPTH_LEVELS};
use crate::scan::{BLOCK, Index, ZEROS, identity};
use crate::{Progress, Source};
use bytes::Bytes;
use pontoon_wire::internal::node::v1::file_change::Change;
use pontoon_wire::internal::node::v1::{
    ExtendedAttribute, FileAttributes, FileTime, LinkFile, MakeFile,
};
use rustix::fs::{
    AtFlags, CWD, FallocateFlags, FileType, Mode, OFlags, Timespec, Timestamps, XattrFlags,
};
use rustix::io::Errno;
use std::ffi::OsStr;
use std::fs::File;
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

/// The smallest hole that file systems have.
const PAGE: usize = 4096;

/// The end of a copy that writes.
pub struct Receiver {
    source: Source,
    /// Where the numbers of devices are read. No change carries one, so no stream makes a device.
    devices: Option<PathBuf>,
    path: PathBuf,
    root: Handle,
    /// From the root's child down to the current file.
    entered: Vec<(Bytes, Handle)>,
    /// The current file, once it is written to.
    writer: Option<File>,
    index: Index,
}

/// A receiver without open files, so that its volume can be unmounted.
#[derive(Default)]
pub struct Paused {
    entered: Vec<Bytes>,
    index: Index,
    device: u64,
}

impl Receiver {
    pub(crate) fn new(root: &Path) -> io::Result<Self> {
        Ok(Self {
            source: Source::Volume,
            devices: None,
            path: root.to_owned(),
            root: Handle::root(root)?,
            entered: Vec::new(),
            writer: None,
            index: Index::default(),
        })
    }

    pub(crate) fn local(source: Source, from: &Path, root: &Path) -> io::Result<Self> {
        Ok(Self {
            source,
            devices: (source == Source::Host).then(|| from.to_owned()),
            ..Self::new(root)?
        })
    }

    /// Closes all files.
    #[must_use]
    pub fn pause(self) -> Paused {
        Paused {
            entered: self.entered.into_iter().map(|(name, _)| name).collect(),
            index: self.index,
            device: self.root.metadata.dev(),
        }
    }

    /// Goes on after a pause. With a default one, it begins in an empty directory.
    ///
    /// # Errors
    /// Those of the system.
    pub fn resume(root: &Path, paused: Paused) -> io::Result<Self> {
        let mut copy = Self::new(root)?;
        // The index knows files by their device. Without it, the copy is read back whole.
        if copy.root.metadata.dev() == paused.device {
            copy.index = paused.index;
        }
        for name in paused.entered {
            copy.enter(name)?;
        }
        Ok(copy)
    }

    /// Applies one change.
    ///
    /// # Errors
    /// Those of the system. A change that has failed for lack of space can be applied again.
    pub fn apply(&mut self, change: Change) -> io::Result<()> {
        let applied = self.perform(change);
        applied.map_err(|error| handle::at(self.entered.iter().map(|(name, _)| name), &error))
    }

    /// [`Self::apply`], without the file's name in an error.
    pub(crate) fn perform(&mut self, change: Change) -> io::Result<()> {
        match change {
            Change::Enter(name) => self.enter(name),
            Change::Leave(attributes) => self.leave(&attributes),
            Change::Remove(name) => self.remove(&name),
            Change::Make(file) => self.make(&file),
            Change::Link(link) => self.link(&link),
            Change::Write(block) => self.write(block.offset, &block.data),
            Change::Clear(offset) => self.writer().and_then(|file| clear(file, offset, BLOCK)),
            Change::End(_) => Ok(()),
        }
    }

    /// Hashes the files that were changed since the last call.
    ///
    /// # Errors
    /// Those of the system.
    pub fn read_back(&mut self, progress: &Progress) -> io::Result<()> {
        self.index
            .update(&self.path, Some(i64::MAX), progress, &mut |_| Ok(()))
    }

    /// Compares the copy with the digest of the source's index.
    ///
    /// # Errors
    /// If they differ, and those of the system.
    pub fn verify(mut self, digest: &Bytes, progress: &Progress) -> io::Result<()> {
        self.read_back(progress)?;
        if self.index.digest() != *digest {
            return Err(io::Error::other(
                "the copy differs from the source; check the node's disk and file system",
            ));
        }
        Ok(())
    }

    fn current(&self) -> &Handle {
        self.entered.last().map_or(&self.root, |(_, file)| file)
    }

    fn writer(&mut self) -> io::Result<&File> {
        let file = match self.writer.take() {
            Some(file) => file,
            None => self.current().open(OFlags::WRONLY)?,
        };
        Ok(self.writer.insert(file))
    }

    fn enter(&mut self, name: Bytes) -> io::Result<()> {
        if self.entered.len() >= DEPTH_LEVELS {
            return Err(io::Error::other("the directories are nested too deeply"));
        }
        let file = self.current().child(&name)?;
        self.index.written.insert(identity(&file.metadata));
        self.entered.push((name, file));
        Ok(())
    }

    fn remove(&self, name: &[u8]) -> io::Result<()> {
        let name = OsStr::from_bytes(component(name)?);
        pontoon_files::tree::remove(&self.current().path().join(name))
    }

    fn make(&mut self, file: &MakeFile) -> io::Result<()> {
        let (directory, name) = (&self.current().fd, component(&file.name)?);
        match FileType::from_raw_mode(file.mode) {
            FileType::Directory => rustix::fs::mkdirat(directory, name, Mode::RWXU),
            FileType::Symlink => rustix::fs::symlinkat(&file.target[..], directory, name),
            FileType::Unknown => Err(Errno::INVAL),
            kind => {
                let device = self.device_number(kind, &file.name)?;
                rustix::fs::mknodat(directory, name, kind, Mode::RUSR | Mode::WUSR, device)
            }
        }?;
        let made = self.current().child(name)?;
        self.index.written.insert(identity(&made.metadata));
        Ok(())
    }

    fn device_number(&self, kind: FileType, name: &Bytes) -> io::Result<u64> {
        match (&self.devices, kind) {
            (Some(from), FileType::CharacterDevice | FileType::BlockDevice) => {
                let names = self.entered.iter().map(|(name, _)| name).chain([name]);
                Ok(Handle::root(from)?.descend(names)?.metadata.rdev())
            }
            _ => Ok(0),
        }
    }

    fn link(&self, link: &LinkFile) -> io::Result<()> {
        let (first, steps) = link.path.split_last().ok_or(Errno::INVAL)?;
        let directory = Handle::root(&self.path)?.descend(steps.iter())?;
        let (first, name) = (component(first)?, component(&link.name)?);
        let here = &self.current().fd;
        rustix::fs::linkat(&directory.fd, first, here, name, AtFlags::empty())?;
        Ok(())
    }

    /// Pages of zeros become holes.
    fn write(&mut self, offset: u64, data: &[u8]) -> io::Result<()> {
        if data.len() > BLOCK_BYTES || i64::try_from(offset).is_err() {
            return Err(Errno::INVAL.into());
        }
        let file = self.writer()?;
        let is_zero = |page: &[u8]| page == &ZEROS[..page.len()];
        let (mut offset, mut rest) = (offset, data);
        while let Some(first) = rest.chunks(PAGE).next().map(is_zero) {
            let alike = rest.chunks(PAGE).take_while(|page| is_zero(page) == first);
            let (run, after) = rest.split_at(alike.map(<[u8]>::len).sum());
            if first {
                clear(file, offset, run.len() as u64)?;
            } else {
                file.write_all_at(run, offset)?;
            }
            (offset, rest) = (offset + run.len() as u64, after);
        }
        Ok(())
    }

    /// A write or a new owner takes capabilities and the set-id bits away, so those come later.
    fn leave(&mut self, wanted: &FileAttributes) -> io::Result<()> {
        let found = self.current().fd.metadata()?;
        if found.is_file() && found.len() != wanted.size {
            self.writer()?.set_len(wanted.size)?;
        }
        self.writer = None;
        let (file, path) = (self.current(), self.current().path());
        if (found.uid(), found.gid()) != (wanted.owner, wanted.group) {
            std::os::unix::fs::chown(&path, Some(wanted.owner), Some(wanted.group))?;
        }
        for name in file.extended_names()? {
            if wanted.extended.iter().all(|it| it.name != name) {
                self.tolerate(rustix::fs::removexattr(&path, &name[..]))?;
            }
        }
        for ExtendedAttribute { name, value } in &wanted.extended {
            self.tolerate(rustix::fs::setxattr(
                &path,
                &name[..],
                value,
                XattrFlags::empty(),
            ))?;
        }
        if !found.is_symlink() {
            rustix::fs::chmod(&path, Mode::from_raw_mode(wanted.mode))?;
        }
        let time = |time: Option<FileTime>| Timespec {
            tv_sec: time.unwrap_or_default().seconds,
            tv_nsec: time.unwrap_or_default().nanos.into(),
        };
        let times = Timestamps {
            last_access: time(wanted.accessed),
            last_modification: time(wanted.modified),
        };
        rustix::fs::utimensat(CWD, &path, &times, AtFlags::empty())?;
        self.entered.pop();
        Ok(())
    }

    /// A pod starts also where its volume cannot have an image's extended attributes.
    fn tolerate(&self, attribute: Result<(), Errno>) -> Result<(), Errno> {
        match attribute {
            Err(Errno::NOTSUP | Errno::PERM | Errno::ACCESS) if self.source == Source::Image => {
                Ok(())
            }
            other => other,
        }
    }
}

/// Fills at most a block with zeros. The file does not grow.
fn clear(file: &File, offset: u64, length: u64) -> io::Result<()> {
    let length = length.min(file.metadata()?.len().saturating_sub(offset));
    if length == 0 {
        return Ok(());
    }
    let punch = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
    match rustix::fs::fallocate(file, punch, offset, length) {
        Err(Errno::NOTSUP) => {
            file.write_all_at(&ZEROS[..usize::try_from(length).unwrap_or(0)], offset)
        }
        punched => Ok(punched?),
    }
}
