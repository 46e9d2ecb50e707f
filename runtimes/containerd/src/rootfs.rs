//! Reading files of a container before it runs.
//!
//! An image is not trusted: its links may lead anywhere. So every path is resolved by the kernel
//! below the container's root (openat2(2) with `RESOLVE_IN_ROOT`). A root of several layers is
//! mounted for that in a mount namespace of a thread, with which it goes.

use nix::fcntl::{OFlag, open};
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use nix::sys::stat::Mode;
use pontoon_runtime::Mount;
use pontoon_runtime::runc::volumes;
use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use crate::proto::types;

/// Reads files as the container's programs will see them, volumes included. A file that is not there
/// is empty. `place` is a directory where the root can be mounted meanwhile.
///
/// # Errors
/// When the root cannot be mounted, or a file is there and cannot be read.
pub(crate) fn read_files(
    root: &[types::Mount],
    volumes: &[Mount],
    place: &Path,
    files: &[&str],
) -> io::Result<Vec<String>> {
    let work = || -> io::Result<Vec<String>> {
        let root = open_root(root, place)?;
        let read = |file: &&str| read_file(&root, volumes, Path::new(file));
        files.iter().map(read).collect()
    };
    // In a thread of its own: what it does to its mount namespace ends with it.
    std::thread::scope(|scope| {
        let reader = scope.spawn(work);
        reader
            .join()
            .unwrap_or_else(|_| Err(io::Error::other("the reader of the image has panicked")))
    })
}

fn open_root(mounts: &[types::Mount], place: &Path) -> io::Result<OwnedFd> {
    let directory = match mounts {
        [one] if one.r#type == "bind" => PathBuf::from(&one.source),
        _ => match lower_directories(mounts).as_deref() {
            Some([one]) => PathBuf::from(one),
            lower => {
                mount_privately(mounts, lower, place)?;
                place.to_owned()
            }
        },
    };
    let flags = OFlag::O_PATH | OFlag::O_DIRECTORY | OFlag::O_CLOEXEC;
    Ok(open(&directory, flags, Mode::empty())?)
}

/// The layers of an overlay, the highest first. The container's own layer is still empty.
pub(crate) fn lower_directories(mounts: &[types::Mount]) -> Option<Vec<&str>> {
    let [overlay] = mounts else { return None };
    let option = overlay
        .options
        .iter()
        .find_map(|o| o.strip_prefix("lowerdir="));
    (overlay.r#type == "overlay").then_some(option?.split(':').collect())
}

fn mount_privately(
    mounts: &[types::Mount],
    lower: Option<&[&str]>,
    place: &Path,
) -> io::Result<()> {
    unshare(CloneFlags::CLONE_NEWNS)?;
    let none: Option<&str> = None;
    mount(none, "/", none, MsFlags::MS_REC | MsFlags::MS_PRIVATE, none)?;
    if let Some(lower) = lower {
        // The kernel takes one page of options, so a common beginning is left out of each name.
        let common = common_parent(lower);
        let names: Vec<&str> = lower
            .iter()
            .map(|path| path.strip_prefix(common).unwrap_or(path))
            .collect();
        if !common.is_empty() {
            nix::unistd::chdir(common)?;
        }
        let options = format!("lowerdir={}", names.join(":"));
        let overlay = Some("overlay");
        mount(
            overlay,
            place,
            overlay,
            MsFlags::MS_RDONLY,
            Some(options.as_str()),
        )?;
        return Ok(());
    }
    for part in mounts {
        let known = |option: &&String| !matches!(option.as_str(), "rw" | "ro" | "bind" | "rbind");
        let options: Vec<&str> = part
            .options
            .iter()
            .filter(known)
            .map(String::as_str)
            .collect();
        let flags = match part.r#type.as_str() {
            "bind" => MsFlags::MS_BIND | MsFlags::MS_REC,
            _ => MsFlags::MS_RDONLY,
        };
        mount(
            Some(part.source.as_str()),
            place,
            Some(part.r#type.as_str()),
            flags,
            Some(options.join(",").as_str()),
        )?;
    }
    Ok(())
}

/// The directory that all paths begin with, with its last slash; empty when there is none.
fn common_parent<'a>(paths: &[&'a str]) -> &'a str {
    let Some((first, others)) = paths.split_first() else {
        return "";
    };
    let mut ends = first.match_indices('/').map(|(index, _)| index + 1);
    let shared = |end: &usize| others.iter().all(|path| path.starts_with(&first[..*end]));
    first
        .get(..ends.rfind(shared).unwrap_or(0))
        .unwrap_or_default()
}

fn read_file(root: &OwnedFd, mounts: &[Mount], file: &Path) -> io::Result<String> {
    volumes::read(mounts, file).unwrap_or_else(|| volumes::read_below(root, file))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use std::fs;

    fn layer(path: &Path) -> types::Mount {
        types::Mount {
            r#type: "bind".to_owned(),
            source: path.display().to_string(),
            ..types::Mount::default()
        }
    }

    #[test]
    fn a_link_of_an_image_does_not_lead_out_of_it() {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir(root.path().join("etc")).unwrap();
        std::os::unix::fs::symlink("../../../../etc/passwd", root.path().join("etc/group"))
            .unwrap();
        fs::write(root.path().join("etc/passwd"), "inside").unwrap();
        let mounts = [layer(root.path())];
        let files = ["/etc/passwd", "/etc/group", "/etc/shadow", "/etc"];
        let read = read_files(&mounts, &[], root.path(), &files).unwrap();
        assert_eq!(read, ["inside", "inside", "", ""]);
    }

    #[test]
    fn a_volume_covers_what_is_below_it() {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir_all(root.path().join("image/etc")).unwrap();
        fs::write(root.path().join("image/etc/passwd"), "image").unwrap();
        fs::create_dir(root.path().join("volume")).unwrap();
        fs::write(root.path().join("volume/group"), "volume").unwrap();
        let volumes = [Mount {
            host_path: root.path().join("volume"),
            container_path: PathBuf::from("/etc"),
            read_only: true,
        }];
        let mounts = [layer(&root.path().join("image"))];
        let files = ["/etc/passwd", "/etc/group"];
        let read = read_files(&mounts, &volumes, root.path(), &files).unwrap();
        assert_eq!(read, ["", "volume"]);
    }

    #[test]
    fn long_lists_of_layers_are_shortened_by_what_they_share() {
        assert_eq!(common_parent(&["/a/b/1/fs", "/a/b/22/fs"]), "/a/b/");
        assert_eq!(common_parent(&["/a/1/fs", "/b/1/fs"]), "/");
        assert_eq!(common_parent(&[]), "");
    }
}
