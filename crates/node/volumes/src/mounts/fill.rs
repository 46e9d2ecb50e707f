//! Fills an empty volume with what an image has at the place of its mount.
//!
//! - No file of the volume is replaced, and no link in it is followed: other pods may use it.
//! - The copy is made aside and then moved, so the next start finishes what a crash has cut off.

use parking_lot::Mutex;
use pontoon_copier::{Progress, Source};
use pontoon_runtime::tree;
use rustix::fs::{Mode, OFlags, ResolveFlags, openat2};
use rustix::io::Errno;
use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::{Path, PathBuf};

const PARTIAL: &str = ".pontoon-filling";
const WHOLE: &str = ".pontoon-filled";
const DIRECTORY: OFlags = OFlags::DIRECTORY.union(OFlags::CLOEXEC);

/// Whether a volume is empty, or was not filled to the end.
pub fn is_due(volume: &Path) -> io::Result<bool> {
    for entry in fs::read_dir(volume)? {
        let name = entry?.file_name();
        if name != PARTIAL && name != "lost+found" {
            return Ok(volume.join(WHOLE).symlink_metadata().is_ok());
        }
    }
    Ok(true)
}

/// Copies the directory `path` of an image, if the image has it.
pub fn from_image(image: &Path, path: &Path, volume: &Path) -> io::Result<()> {
    // Pods that share a volume often start together.
    static TURN: Mutex<()> = Mutex::new(());
    let _turn = TURN.lock();
    if !is_due(volume)? {
        return Ok(());
    }
    let inside = ResolveFlags::IN_ROOT | ResolveFlags::NO_MAGICLINKS;
    let source = match openat2(File::open(image)?, path, DIRECTORY, Mode::empty(), inside) {
        Err(Errno::NOENT | Errno::NOTDIR) => return Ok(()),
        opened => File::from(opened?),
    };
    let (root, partial, whole) = (
        File::open(volume)?,
        volume.join(PARTIAL),
        volume.join(WHOLE),
    );
    if whole.symlink_metadata().is_err() {
        tree::remove(&partial)?;
        fs::create_dir(&partial)?;
        let target = enter(&partial)?;
        let (from, to) = (held(&source), held(&target));
        pontoon_copier::copy(Source::Image, &from, &to, &Progress::default())?;
        fs::rename(&partial, &whole)?;
    }
    let copied = enter(&whole)?;
    for entry in fs::read_dir(held(&copied))? {
        let entry = entry?;
        let to = volume.join(entry.file_name());
        if to.symlink_metadata().is_err() {
            fs::rename(entry.path(), to)?;
        }
    }
    adopt(&source, &root)?;
    tree::remove(&whole)
}

fn enter(path: &Path) -> io::Result<File> {
    Ok(rustix::fs::open(path, DIRECTORY | OFlags::NOFOLLOW, Mode::empty())?.into())
}

/// A path that leads to an open directory, whatever happens to its name.
fn held(directory: &File) -> PathBuf {
    format!("/proc/self/fd/{}/.", directory.as_raw_fd()).into()
}

fn adopt(from: &File, to: &File) -> io::Result<()> {
    let found = from.metadata()?;
    fchown(to, Some(found.uid()), Some(found.gid()))?;
    to.set_permissions(found.permissions())?;
    to.set_modified(found.modified()?)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use std::os::unix::fs::{PermissionsExt, symlink};

    fn directory(files: &[&str]) -> tempfile::TempDir {
        let root = tempfile::tempdir().unwrap();
        for file in files {
            let path = root.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, file).unwrap();
        }
        root
    }

    #[test]
    fn only_an_empty_or_half_filled_volume_is_filled() {
        let image = directory(&["real/a", "real/b/c"]);
        symlink("/real", image.path().join("data")).unwrap();
        fs::set_permissions(image.path().join("real"), fs::Permissions::from_mode(0o751)).unwrap();
        let cases: [(&[&str], Option<&str>); 4] = [
            (&[], Some("real/b/c")),
            (&[".pontoon-filling/a"], Some("real/b/c")),
            (&["a", ".pontoon-filled/b/c"], Some(".pontoon-filled/b/c")),
            (&["a", "own"], None),
        ];
        for (before, expected) in cases {
            let volume = directory(before);
            let volume = volume.path();
            from_image(image.path(), Path::new("/data"), volume).unwrap();
            assert_eq!(
                fs::read_to_string(volume.join("b/c")).ok().as_deref(),
                expected
            );
            assert_eq!(fs::read_dir(volume).unwrap().count(), 2);
            assert_eq!(
                volume.metadata().unwrap().mode() & 0o777 == 0o751,
                expected.is_some()
            );
        }
    }

    #[test]
    fn hard_links_and_extended_attributes_are_kept_and_pipes_are_left_out() {
        use rustix::fs::{CWD, FileType, XattrFlags, getxattr, mknodat, setxattr};
        let (image, volume) = (directory(&["data/a"]), directory(&[]));
        let (data, volume) = (image.path().join("data"), volume.path());
        fs::hard_link(data.join("a"), data.join("b")).unwrap();
        setxattr(data.join("a"), "user.tag", b"red", XattrFlags::empty()).unwrap();
        mknodat(CWD, data.join("pipe"), FileType::Fifo, Mode::RUSR, 0).unwrap();
        from_image(image.path(), Path::new("/data"), volume).unwrap();
        assert_eq!(volume.join("a").metadata().unwrap().nlink(), 2);
        let mut tag = [0; 3];
        getxattr(volume.join("b"), "user.tag", &mut tag[..]).unwrap();
        assert_eq!(&tag, b"red");
        assert_eq!(fs::read_dir(volume).unwrap().count(), 2);
    }
}
