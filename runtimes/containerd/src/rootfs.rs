//! The files of a container before it runs.
//!
//! An image is not trusted: its links may lead anywhere, so callers resolve every path below the
//! root. A root of several layers is mounted in a mount namespace of a thread, with which it goes.

use nix::errno::Errno;
use nix::mount::{MsFlags, mount, umount};
use nix::sched::{CloneFlags, unshare};
use std::io;
use std::path::Path;
use std::time::Instant;

use crate::limits::{BUSY_WAIT, LOOK_PAUSE};
use crate::proto::types;

/// What a visitor does with a root.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    Read,
    /// Slower: the end of a writable overlay syncs the file system below it.
    Write,
}

/// Calls `work` with the root's directory. `place` is where the root can be mounted meanwhile.
///
/// # Errors
/// When the root cannot be mounted.
pub(crate) fn visit<T: Send>(
    mounts: &[types::Mount],
    place: &Path,
    access: Access,
    work: impl FnOnce(&Path) -> T + Send,
) -> io::Result<T> {
    let lower = lower_directories(mounts);
    match (mounts, lower.as_deref(), access) {
        ([one], _, _) if one.r#type == "bind" => return Ok(work(Path::new(&one.source))),
        (_, Some([one]), Access::Read) => return Ok(work(Path::new(one))),
        _ => {}
    }
    let mounted = || {
        mount_privately(mounts, lower.as_deref(), place, access)?;
        let done = work(place);
        unmount(place)?;
        Ok(done)
    };
    // In a thread of its own: what it does to its mount namespace ends with it.
    std::thread::scope(|scope| {
        let visitor = scope.spawn(mounted).join();
        visitor.unwrap_or_else(|_| Err(io::Error::other("the reader of the image has panicked")))
    })
}

/// A child that another thread forks has our open files until it executes. A lazy unmount would not
/// do: an overlay must let go of its upper layer before containerd mounts that again.
fn unmount(place: &Path) -> nix::Result<()> {
    let deadline = Instant::now() + BUSY_WAIT;
    loop {
        match umount(place) {
            Err(Errno::EBUSY) if Instant::now() < deadline => std::thread::sleep(LOOK_PAUSE),
            result => return result,
        }
    }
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
    access: Access,
) -> io::Result<()> {
    let mut restrictions = MsFlags::MS_NODEV;
    restrictions.set(MsFlags::MS_RDONLY, access == Access::Read);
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
        let mut options = format!("lowerdir={}", names.join(":"));
        if access == Access::Write {
            let others = mounts.iter().flat_map(|overlay| &overlay.options);
            let others = others.filter(|option| !option.starts_with("lowerdir="));
            options.extend(others.flat_map(|option| [",", option]));
        }
        let overlay = Some("overlay");
        mount(
            overlay,
            place,
            overlay,
            restrictions,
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
            _ => restrictions,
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_visit_outlasts_a_child_that_has_the_root_open() -> io::Result<()> {
        let place = tempfile::tempdir()?;
        let root = [types::Mount {
            r#type: "tmpfs".to_owned(),
            source: "tmpfs".to_owned(),
            ..Default::default()
        }];
        let child = visit(&root, place.path(), Access::Write, |root| {
            let mut holder = std::process::Command::new("sleep");
            holder.arg("0.5").stdin(std::fs::File::open(root)?);
            holder.spawn()
        });
        assert!(child??.wait()?.success());
        Ok(())
    }

    #[test]
    fn long_lists_of_layers_are_shortened_by_what_they_share() {
        assert_eq!(common_parent(&["/a/b/1/fs", "/a/b/22/fs"]), "/a/b/");
        assert_eq!(common_parent(&["/a/1/fs", "/b/1/fs"]), "/");
        assert_eq!(common_parent(&[]), "");
    }
}
