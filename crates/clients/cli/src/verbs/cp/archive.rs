//! Packs local files, and unpacks what a container sends.
//!
//! A container's archive is not trusted. It makes only files and directories, only at or below the
//! target, and never through a link that lies there. A file appears whole or not at all.

use crate::limits::{COPY_HEADER_BYTES, COPY_WARNINGS};
use std::{
    cell::Cell,
    fs::{self, File, Permissions},
    io::{self, Read, Write},
    os::unix::fs::{DirBuilderExt as _, PermissionsExt as _},
    path::{Component, Path, PathBuf},
};
use tar::{Archive, Builder, Entry, EntryType};

/// The entries that are neither files nor directories.
#[derive(Debug, Default)]
pub(super) struct Skipped {
    first: Vec<PathBuf>,
    more: usize,
}

/// A reader that fails when its allowance is used up. The library keeps long names in memory.
struct Limited<'a, R>(R, &'a Cell<u64>);

impl Skipped {
    pub(super) fn warnings(&self) -> Vec<String> {
        let first = self.first.iter();
        let first =
            first.map(|path| format!("Warning: the link or special file {path:?} is not copied"));
        let more = (self.more > 0).then(|| format!("Warning: {} more are not copied", self.more));
        first.chain(more).collect()
    }
}

impl<R: Read> Read for Limited<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.0.read(buffer)?;
        let left = self.1.get().checked_sub(length as u64);
        self.1
            .set(left.ok_or_else(|| io::Error::other("a header of the archive is too long"))?);
        Ok(length)
    }
}

/// Writes an archive that has `source` under the name `name`.
pub(super) fn pack(to: impl Write, source: &Path, name: &Path) -> io::Result<()> {
    let mut builder = Builder::new(to);
    builder.follow_symlinks(false);
    // Not every tar reads sparse entries.
    builder.sparse(false);
    if source.is_dir() {
        builder.append_dir_all(name, source)?;
    } else {
        builder.append_path_with_name(source, name)?;
    }
    builder.into_inner()?.flush()
}

/// Makes `target` a copy of the archive's `member`. It reads its input to the end.
pub(super) fn unpack(from: impl Read, member: &Path, target: &Path) -> io::Result<Skipped> {
    let allowance = Cell::new(COPY_HEADER_BYTES);
    let mut archive = Archive::new(Limited(from, &allowance));
    let (mut skipped, mut is_empty) = (Skipped::default(), true);
    for entry in archive.entries()? {
        let mut entry = entry?;
        allowance.set(u64::MAX);
        let path = place(&entry.path()?, member, target)?;
        let made = make(&mut entry, &path, member, target);
        if made.map_err(|error| io::Error::new(error.kind(), format!("{path:?}: {error}")))? {
            is_empty = false;
        } else if skipped.first.len() < COPY_WARNINGS {
            skipped.first.push(path);
        } else {
            skipped.more += 1;
        }
        allowance.set(COPY_HEADER_BYTES);
    }
    io::copy(&mut archive.into_inner(), &mut io::sink())?;
    if is_empty {
        return Err(io::Error::other(
            "nothing was copied: the source is no file and no directory. For a link, name what it points to",
        ));
    }
    Ok(skipped)
}

/// Where a name of the archive belongs.
fn place(name: &Path, member: &Path, target: &Path) -> io::Result<PathBuf> {
    let plain = |path: &Path| -> PathBuf {
        path.components()
            .filter(|part| *part != Component::CurDir)
            .collect()
    };
    let outside = || {
        io::Error::other(format!(
            "the container sent {name:?}, which leads outside the target"
        ))
    };
    let whole = plain(name);
    let below = whole.strip_prefix(plain(member)).map_err(|_| outside())?;
    let mut path = target.to_owned();
    for part in below.components() {
        if !matches!(part, Component::Normal(_)) || path.is_symlink() {
            return Err(outside());
        }
        path.push(part);
    }
    Ok(path)
}

/// False for a kind of entry that is not made.
fn make(
    entry: &mut Entry<'_, impl Read>,
    path: &Path,
    member: &Path,
    target: &Path,
) -> io::Result<bool> {
    let (mode, size) = (entry.header().mode()? & 0o777, entry.size());
    match entry.header().entry_type() {
        EntryType::Directory if path.is_dir() => {}
        EntryType::Directory => {
            let mut builder = fs::DirBuilder::new();
            builder.mode(mode | 0o700).create(path)?;
        }
        EntryType::Regular | EntryType::Continuous => write(entry, size, mode, path)?,
        EntryType::Link => {
            let original = place(&entry.link_name()?.unwrap_or_default(), member, target)?;
            let found = fs::symlink_metadata(&original).ok();
            let Some(found) = found.filter(fs::Metadata::is_file) else {
                return Ok(false);
            };
            // A copy must not open a local file to more readers.
            let mode = mode & found.permissions().mode();
            write(&mut File::open(original)?, found.len(), mode, path)?;
        }
        _ => return Ok(false),
    }
    Ok(true)
}

fn write(from: &mut impl Read, size: u64, mode: u32, path: &Path) -> io::Result<()> {
    // Such as /dev/stdout, which the rename below would replace.
    if fs::symlink_metadata(path).is_ok_and(|found| !found.is_file()) {
        return Err(io::Error::other("it exists, and is not a plain file"));
    }
    let mut file = tempfile::Builder::new()
        .permissions(Permissions::from_mode(mode))
        .tempfile_in(path.with_file_name("."))?;
    if io::copy(from, &mut file)? != size {
        return Err(io::Error::other("the archive ends within this file"));
    }
    file.persist(path)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use EntryType::{Link, Regular, Symlink};

    /// An archive with names that the library would refuse to write.
    fn archive(entries: &[(EntryType, &str, &str)]) -> Vec<u8> {
        let mut builder = Builder::new(Vec::new());
        for &(kind, name, link) in entries {
            let data = if kind == Regular { "new" } else { "" };
            let mut header = tar::Header::new_gnu();
            header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
            header.as_old_mut().linkname[..link.len()].copy_from_slice(link.as_bytes());
            header.set_entry_type(kind);
            header.set_mode(0o644);
            header.set_size(data.len() as u64);
            header.set_cksum();
            builder.append(&header, data.as_bytes()).unwrap();
        }
        builder.into_inner().unwrap()
    }

    #[test]
    fn nothing_is_written_outside_the_target() {
        let root = tempfile::tempdir().unwrap();
        let (target, other) = (root.path().join("target"), root.path().join("other"));
        fs::create_dir(&target).unwrap();
        fs::write(&other, "old").unwrap();
        std::os::unix::fs::symlink("..", target.join("up")).unwrap();
        std::os::unix::fs::symlink("../other", target.join("alias")).unwrap();
        for entries in [
            vec![(Regular, "../other", "")],
            vec![(Regular, other.to_str().unwrap(), "")],
            vec![(Regular, "up/other", "")],
            vec![(Regular, "alias", "")],
            vec![(Symlink, "made", ".."), (Regular, "made/other", "")],
            vec![(Link, "hard", "../other"), (Regular, "hard", "")],
        ] {
            let done = unpack(archive(&entries).as_slice(), Path::new("./."), &target);
            assert!(done.is_err(), "{entries:?}");
            assert_eq!(fs::read(&other).unwrap(), b"old", "{entries:?}");
        }
    }

    #[test]
    fn a_file_is_replaced_only_by_the_whole_file_that_was_asked_for() {
        let root = tempfile::tempdir().unwrap();
        let target = root.path().join("copy");
        fs::write(&target, "old").unwrap();
        let bytes = archive(&[(Regular, "./a", "")]);
        assert!(unpack(&bytes[..513], Path::new("./a"), &target).is_err());
        assert!(unpack(bytes.as_slice(), Path::new("./b"), &target).is_err());
        assert_eq!(fs::read(&target).unwrap(), b"old");
        unpack(bytes.as_slice(), Path::new("./a"), &target).unwrap();
        assert_eq!(fs::read(&target).unwrap(), b"new");
    }
}
