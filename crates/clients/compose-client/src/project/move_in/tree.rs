//! Copies a directory that nobody writes to, and compares the copy with it.
//!
//! A copy keeps owners, modes, times, links, holes, special files and extended attributes, which
//! include ACLs and capabilities. No symbolic link is followed.

use super::limits::{CHUNK_BYTES, XATTR_BYTES};
use rustix::fs::{
    self as sys, AtFlags, CWD, FileType, Mode, SeekFrom, Timespec, Timestamps, XattrFlags,
};
use rustix::io::Errno;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::{FileExt as _, MetadataExt as _, lchown, symlink};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

/// The first copy of each file that has several names, by its device and inode.
#[derive(Default)]
struct HardLinks(BTreeMap<(u64, u64), PathBuf>);

/// The disk space that a directory takes. Its files may change meanwhile.
pub(super) fn size(root: &Path) -> io::Result<u64> {
    let (mut bytes, mut seen, mut pending) = (0, BTreeSet::new(), vec![root.to_owned()]);
    while let Some(directory) = pending.pop() {
        let entries = match fs::read_dir(&directory) {
            Err(error) if error.kind() == io::ErrorKind::NotFound && directory != root => continue,
            entries => entries?,
        };
        for entry in entries.flatten() {
            let Ok(metadata) = entry.metadata() else {
                continue;
            };
            if metadata.is_dir() {
                pending.push(entry.path());
            }
            if metadata.nlink() == 1 || seen.insert(metadata.ino()) {
                bytes += metadata.blocks() * 512;
            }
        }
    }
    Ok(bytes)
}

/// Removes what an earlier copy has left.
pub(super) fn clear(root: &Path) -> io::Result<()> {
    for entry in fs::read_dir(root)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            fs::remove_dir_all(entry.path())?;
        } else {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

/// Fills the empty directory `to`, and syncs it. `done` counts bytes.
pub(super) fn copy(from: &Path, to: &Path, done: &AtomicU64) -> io::Result<()> {
    // A sync reports the errors since its file was opened.
    let (root, mut links) = (File::open(to)?, HardLinks::default());
    walk(from, to, |source, target, metadata| {
        if target == to {
            Ok(())
        } else if metadata.is_dir() {
            fs::create_dir(target)
        } else if let Some(first) = links.earlier(metadata, target) {
            fs::hard_link(first, target)
        } else if metadata.is_symlink() {
            symlink(fs::read_link(source)?, target)
        } else if metadata.is_file() {
            let copy = File::create_new(target)?;
            copy.set_len(metadata.len())?;
            read_data(source, done, |bytes, offset| {
                copy.write_all_at(bytes, offset)
            })
        } else {
            let kind = FileType::from_raw_mode(metadata.mode());
            Ok(sys::mknodat(
                CWD,
                target,
                kind,
                Mode::empty(),
                metadata.rdev(),
            )?)
        }
    })?;
    // Afterwards, because a new entry changes its directory's time, and inherits its ACL.
    walk(from, to, copy_attributes)?;
    Ok(sys::syncfs(&root)?)
}

/// Fails at the first difference.
pub(super) fn verify(from: &Path, to: &Path, done: &AtomicU64) -> io::Result<()> {
    let mut links = HardLinks::default();
    walk(from, to, |source, target, metadata| {
        let copied = target.symlink_metadata()?;
        let facts = |it: &Metadata| (it.mode(), it.uid(), it.gid(), it.rdev());
        expect(facts(metadata) == facts(&copied), "owner or mode")?;
        expect(xattrs(source)? == xattrs(target)?, "extended attributes")?;
        if metadata.is_dir() {
            expect(
                fs::read_dir(source)?.count() == fs::read_dir(target)?.count(),
                "entries",
            )
        } else if let Some(first) = links.earlier(metadata, target) {
            expect(
                first.symlink_metadata()?.ino() == copied.ino(),
                "hard links",
            )
        } else if metadata.is_symlink() {
            expect(fs::read_link(source)? == fs::read_link(target)?, "target")
        } else if metadata.is_file() {
            expect(metadata.len() == copied.len(), "size")?;
            compare(source, target, done)?;
            if metadata.blocks() * 512 < metadata.len() {
                // The copy must have nothing in the holes.
                compare(target, source, &AtomicU64::new(0))?;
            }
            Ok(())
        } else {
            Ok(())
        }
    })
}

impl HardLinks {
    fn earlier(&mut self, metadata: &Metadata, target: &Path) -> Option<&Path> {
        if metadata.nlink() < 2 {
            return None;
        }
        let entry = self.0.entry((metadata.dev(), metadata.ino()));
        let first = entry.or_insert_with(|| target.to_owned()).as_path();
        (first != target).then_some(first)
    }
}

/// Visits each file with the path of its copy, and a directory before its entries.
fn walk(
    from: &Path,
    to: &Path,
    mut visit: impl FnMut(&Path, &Path, &Metadata) -> io::Result<()>,
) -> io::Result<()> {
    // People move a volume to another disk, and leave a link.
    let mut pending = vec![(from.canonicalize()?, to.to_owned())];
    while let Some((source, target)) = pending.pop() {
        let named = |error: io::Error| {
            io::Error::new(error.kind(), format!("{}: {error}", source.display()))
        };
        let metadata = source.symlink_metadata().map_err(named)?;
        visit(&source, &target, &metadata).map_err(named)?;
        if metadata.is_dir() {
            for entry in fs::read_dir(&source).map_err(named)? {
                let entry = entry.map_err(named)?;
                pending.push((entry.path(), target.join(entry.file_name())));
            }
        }
    }
    Ok(())
}

/// Gives the parts of a file that are no holes, each with its offset.
fn read_data(
    path: &Path,
    done: &AtomicU64,
    mut take: impl FnMut(&[u8], u64) -> io::Result<()>,
) -> io::Result<()> {
    let (file, mut offset, mut buffer) = (File::open(path)?, 0_u64, Vec::<u8>::new());
    loop {
        offset = match sys::seek(&file, SeekFrom::Data(offset)) {
            Err(Errno::NXIO) => return Ok(()),
            start => start?,
        };
        let end = sys::seek(&file, SeekFrom::Hole(offset))?;
        while offset < end {
            let length = (end - offset).min(CHUNK_BYTES);
            buffer.resize(length as usize, 0);
            file.read_exact_at(&mut buffer, offset)?;
            take(&buffer, offset)?;
            done.fetch_add(length, Ordering::Relaxed);
            offset += length;
        }
    }
}

fn compare(one: &Path, other: &Path, done: &AtomicU64) -> io::Result<()> {
    let (other, mut buffer) = (File::open(other)?, Vec::<u8>::new());
    read_data(one, done, |bytes, offset| {
        buffer.resize(bytes.len(), 0);
        other.read_exact_at(&mut buffer, offset)?;
        expect(buffer == bytes, "content")
    })
}

fn copy_attributes(source: &Path, target: &Path, metadata: &Metadata) -> io::Result<()> {
    // First, because a change of the owner clears setuid bits and capabilities.
    lchown(target, Some(metadata.uid()), Some(metadata.gid()))?;
    for inherited in xattrs(target)?.keys() {
        sys::lremovexattr(target, inherited.as_slice())?;
    }
    for (name, value) in xattrs(source)? {
        sys::lsetxattr(target, name.as_slice(), &value, XattrFlags::empty())?;
    }
    if !metadata.is_symlink() {
        fs::set_permissions(target, metadata.permissions())?;
    }
    let time = |tv_sec, tv_nsec| Timespec { tv_sec, tv_nsec };
    let times = Timestamps {
        last_access: time(metadata.atime(), metadata.atime_nsec()),
        last_modification: time(metadata.mtime(), metadata.mtime_nsec()),
    };
    Ok(sys::utimensat(
        CWD,
        target,
        &times,
        AtFlags::SYMLINK_NOFOLLOW,
    )?)
}

/// Without those that belong to a file's place: its SELinux label, and the properties of btrfs.
fn xattrs(path: &Path) -> io::Result<BTreeMap<Vec<u8>, Vec<u8>>> {
    let (mut all, mut buffer) = (BTreeMap::new(), vec![0_u8; XATTR_BYTES]);
    let length = match sys::llistxattr(path, buffer.as_mut_slice()) {
        Err(Errno::NOTSUP) => 0,
        length => length?,
    };
    let names = buffer[..length].to_vec();
    for name in names.split(|it| *it == 0) {
        if !name.is_empty() && name != b"security.selinux" && !name.starts_with(b"btrfs.") {
            let length = sys::lgetxattr(path, name, buffer.as_mut_slice())?;
            all.insert(name.to_vec(), buffer[..length].to_vec());
        }
    }
    Ok(all)
}

fn expect(is_equal: bool, what: &str) -> io::Result<()> {
    if is_equal {
        return Ok(());
    }
    Err(io::Error::other(format!("the copy differs in its {what}")))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use std::os::unix::fs::PermissionsExt as _;

    #[test]
    fn a_copy_keeps_everything_and_each_difference_is_found() {
        let scratch = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let (from, to, done) = (scratch[0].path(), scratch[1].path(), AtomicU64::new(0));
        fs::create_dir(from.join("base")).unwrap();
        let file = File::create(from.join("base/rows")).unwrap();
        file.write_all_at(b"row", 1 << 30).unwrap();
        file.set_permissions(fs::Permissions::from_mode(0o4750))
            .unwrap();
        sys::fsetxattr(&file, "user.tag", b"red", XattrFlags::empty()).unwrap();
        fs::hard_link(from.join("base/rows"), from.join("twin")).unwrap();
        symlink("nowhere", from.join("link")).unwrap();
        sys::mknodat(CWD, from.join("pipe"), FileType::Fifo, Mode::RUSR, 0).unwrap();
        let damages: [fn(&Path); 4] = [
            |it| fs::remove_file(it).unwrap(),
            |it| fs::set_permissions(it, fs::Permissions::from_mode(0o750)).unwrap(),
            |it| sys::lremovexattr(it, "user.tag").unwrap(),
            |it| {
                File::options()
                    .write(true)
                    .open(it)
                    .unwrap()
                    .write_all_at(b"x", 9)
                    .unwrap()
            },
        ];
        for damage in damages {
            clear(to).unwrap();
            copy(from, to, &done).unwrap();
            verify(from, to, &done).unwrap();
            let twin = to.join("twin").metadata().unwrap();
            assert_eq!((twin.nlink(), twin.mode() & 0o7777), (2, 0o4750));
            assert_eq!(
                twin.modified().unwrap(),
                file.metadata().unwrap().modified().unwrap()
            );
            assert!(size(to).unwrap() < 16 << 20);
            damage(&to.join("twin"));
            assert!(verify(from, to, &done).is_err());
        }
    }
}
