//! The volumes of a container: their order, and what a program will read in them.
//!
//! runc mounts in the order of the list and makes what is missing in the way. In a read-only volume
//! it cannot make anything. Where another volume needs a new name there, the volume is shown through
//! an overlay with a directory that has nothing but those names.

use nix::fcntl::{AtFlags, OFlag, OpenHow, ResolveFlag, open, openat2};
use nix::sys::stat::Mode;
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::fd::OwnedFd;
use std::os::unix::fs::{MetadataExt, chown};
use std::path::Path;

use super::account::{Account, Accounts};
use crate::limits::ACCOUNTS_BYTES;
use crate::{ContainerSpec, Mount, RuntimeError};

/// How a volume is shown.
#[derive(Debug)]
pub struct Shown<'a> {
    /// The volume.
    pub volume: &'a Mount,
    /// The option `lowerdir=...` of an overlay; `None` where a bind mount is enough.
    pub overlay: Option<String>,
}

/// Puts outer volumes first. `rooms` is a directory for names that read-only volumes lack.
///
/// # Errors
/// [`RuntimeError::StartError`] when a source is missing or a path is not absolute.
pub fn arrange<'a>(volumes: &'a [Mount], rooms: &Path) -> Result<Vec<Shown<'a>>, RuntimeError> {
    let mut volumes: Vec<&Mount> = volumes.iter().collect();
    // Stable: of two at one path the later covers the earlier.
    volumes.sort_by_key(|volume| volume.container_path.components().count());
    let mut shown = Vec::new();
    for (index, volume) in volumes.iter().enumerate() {
        judge(volume)?;
        let (from, at) = (&volume.host_path, &volume.container_path);
        let room = rooms.join(index.to_string());
        let lacks = volume.read_only
            && from.is_dir()
            && make_room(volume, &volumes[index + 1..], &room).map_err(|error| {
                let message = format!("volume for {}: {error}", at.display());
                RuntimeError::StartError { message }
            })?;
        let overlay = lacks.then(|| format!("lowerdir={}:{}", escape(&room), escape(from)));
        shown.push(Shown { volume, overlay });
    }
    Ok(shown)
}

/// Reads a small file of a container from the volume that covers it; `None` when none does. A file
/// that is not there is empty.
pub fn read(volumes: &[Mount], file: &Path) -> Option<io::Result<String>> {
    let volume = volumes
        .iter()
        .filter(|volume| file.starts_with(&volume.container_path))
        .max_by_key(|volume| volume.container_path.components().count())?;
    let rest = file.strip_prefix(&volume.container_path).unwrap_or(file);
    let flags = OFlag::O_CLOEXEC | OFlag::O_NONBLOCK;
    Some(text_of(if rest.as_os_str().is_empty() {
        open(&volume.host_path, flags, Mode::empty()).map(File::from)
    } else {
        open(&volume.host_path, flags | OFlag::O_PATH, Mode::empty())
            .and_then(|volume| open_below(&volume, rest))
    }))
}

/// Who a container's program runs as, by the files that it will see: those of its volumes, or else
/// those below its root. `image_user` is the image's `USER[:GROUP]`.
///
/// # Errors
/// [`RuntimeError::StartError`] when a file cannot be read, or lacks a name.
pub fn account(
    root: &OwnedFd,
    spec: &ContainerSpec,
    image_user: &str,
) -> Result<Account, RuntimeError> {
    let refused = |message| RuntimeError::StartError { message };
    let text = |name: &str| {
        let file = Path::new(name);
        let text = read(&spec.mounts, file).unwrap_or_else(|| read_below(root, file));
        text.map_err(|error| refused(format!("{name} of the container: {error}")))
    };
    let accounts = Accounts {
        users: &text("/etc/passwd")?,
        groups: &text("/etc/group")?,
    };
    let account = accounts.resolve(spec.run_as.as_ref(), image_user);
    account.map_err(refused)
}

/// Reads a small file below a root. No link leads out of it.
///
/// # Errors
/// When the file is there and cannot be read.
pub fn read_below(root: &OwnedFd, file: &Path) -> io::Result<String> {
    text_of(open_below(root, file))
}

fn text_of(opened: nix::Result<File>) -> io::Result<String> {
    let file = match opened {
        Err(nix::Error::ENOENT | nix::Error::ENOTDIR) => return Ok(String::new()),
        opened => opened?,
    };
    if !file.metadata()?.is_file() {
        return Ok(String::new());
    }
    let mut bytes = Vec::new();
    file.take(ACCOUNTS_BYTES).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

fn escape(path: &Path) -> String {
    let path = path.to_string_lossy().replace('\\', "\\\\");
    path.replace(':', "\\:").replace(',', "\\,")
}

fn judge(volume: &Mount) -> Result<(), RuntimeError> {
    let refused = |message: String| Err(RuntimeError::StartError { message });
    let at = volume.container_path.display();
    if !volume.container_path.is_absolute() {
        return refused(format!("mountPath {at} does not begin with /"));
    }
    match fs::symlink_metadata(&volume.host_path) {
        Ok(_) => Ok(()),
        Err(error) => refused(format!(
            "volume for {at}: {} on the node: {error}",
            volume.host_path.display()
        )),
    }
}

/// Makes the places of inner volumes that this one lacks; false when it lacks none.
fn make_room(volume: &Mount, others: &[&Mount], room: &Path) -> io::Result<bool> {
    let root: OwnedFd = File::open(&volume.host_path)?.into();
    let mut lacks = false;
    for inner in others {
        let Ok(path) = inner.container_path.strip_prefix(&volume.container_path) else {
            continue;
        };
        if path.as_os_str().is_empty() || exists_in(&root, path) {
            continue;
        }
        lacks = true;
        let place = room.join(path);
        if inner.host_path.is_dir() {
            fs::create_dir_all(&place)?;
        } else {
            fs::create_dir_all(place.parent().unwrap_or(room))?;
            fs::write(&place, "")?;
        }
        // The upper one of two directories says who may enter.
        for directory in path.ancestors().skip(1) {
            if let Ok(shown) = fs::symlink_metadata(volume.host_path.join(directory)) {
                let place = room.join(directory);
                fs::set_permissions(&place, shown.permissions())?;
                chown(&place, Some(shown.uid()), Some(shown.gid()))?;
            }
        }
    }
    Ok(lacks)
}

fn open_below(root: &OwnedFd, file: &Path) -> nix::Result<File> {
    let how = OpenHow::new()
        .flags(OFlag::O_RDONLY | OFlag::O_CLOEXEC | OFlag::O_NONBLOCK)
        .resolve(ResolveFlag::RESOLVE_IN_ROOT | ResolveFlag::RESOLVE_NO_MAGICLINKS);
    openat2(root, file, how).map(File::from)
}

/// Whether a name is there, be it a link that leads nowhere.
fn exists_in(directory: &OwnedFd, name: &Path) -> bool {
    nix::sys::stat::fstatat(directory, name, AtFlags::AT_SYMLINK_NOFOLLOW).is_ok()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_link_of_an_image_does_not_lead_out_of_it() {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir(root.path().join("etc")).unwrap();
        std::os::unix::fs::symlink("../../../../etc/passwd", root.path().join("etc/group"))
            .unwrap();
        fs::write(root.path().join("etc/passwd"), "inside").unwrap();
        let root = File::open(root.path()).unwrap().into();
        let files = ["/etc/passwd", "/etc/group", "/etc/shadow", "/etc"];
        let read = files.map(|file| read_below(&root, Path::new(file)).unwrap());
        assert_eq!(read, ["inside", "inside", "", ""]);
    }

    #[test]
    fn a_volume_covers_what_is_below_it() {
        let volume = tempfile::tempdir().unwrap();
        fs::write(volume.path().join("group"), "volume").unwrap();
        let volumes = [Mount {
            host_path: volume.path().to_owned(),
            container_path: "/etc".into(),
            read_only: true,
        }];
        let text = |file| read(&volumes, Path::new(file)).map(Result::unwrap);
        assert_eq!(text("/etc/group").as_deref(), Some("volume"));
        assert_eq!(text("/etc/passwd").as_deref(), Some(""));
        assert_eq!(text("/other"), None);
    }
}
