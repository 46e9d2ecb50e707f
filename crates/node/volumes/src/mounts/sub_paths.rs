//! Parts of volumes (`subPath`).
//!
//! Other containers write in the volume meanwhile, and may turn any part of a path into a link
//! (CVE-2017-1002101). So a path is checked, then opened without following links, and the open file
//! is mounted where only the agent writes. The runtime gets that *pin*.

use super::{has_sub_path, volume_mounts};
use k8s_openapi::api::core::v1::Container;
use pontoon_runtime::{Device, Mount, mounts};
use rustix::fs::{CWD, Mode, OFlags, ResolveFlags, mkdirat, openat2};
use rustix::io::Errno;
use rustix::mount::{
    MountPropagationFlags, UnmountFlags, mount_bind_recursive, mount_change, unmount,
};
use std::fs::{self, File};
use std::io;
use std::os::fd::{AsFd, AsRawFd};
use std::path::{Component, Path, PathBuf};

/// Beside the pod's directory of volumes.
const PINS: &str = "sub-paths";

/// The path of a part of a volume, free of links. Missing directories are made, as open as the
/// volume itself.
pub(super) fn resolve(root: &Path, sub: &str) -> io::Result<PathBuf> {
    let outside = || io::Error::other(format!("{sub:?} leads outside the volume"));
    let root = root.canonicalize()?;
    let mut path = root.clone();
    for part in Path::new(sub).components() {
        let name = match part {
            Component::Normal(name) => Path::new(name),
            Component::CurDir => continue,
            _ => {
                return Err(io::Error::other(format!(
                    "{sub:?} must stay inside the volume"
                )));
            }
        };
        let parent = open(CWD, &path, OFlags::PATH)?;
        match mkdirat(&parent, name, Mode::RWXU) {
            Ok(()) => open(&parent, name, OFlags::DIRECTORY)?
                .set_permissions(root.metadata()?.permissions())?,
            Err(Errno::EXIST) => {}
            Err(error) => return Err(error.into()),
        }
        path = path.join(name).canonicalize()?;
        if !path.starts_with(&root) {
            return Err(outside());
        }
    }
    Ok(path)
}

fn open(from: impl AsFd, path: &Path, flags: OFlags) -> io::Result<File> {
    Ok(openat2(
        from,
        path,
        flags | OFlags::CLOEXEC,
        Mode::empty(),
        ResolveFlags::NO_SYMLINKS,
    )?
    .into())
}

/// The pins of one attempt of a container. They are needed until it has started.
pub struct Pins {
    directory: PathBuf,
    /// The paths in the container that show parts of volumes.
    targets: Vec<PathBuf>,
}

impl Pins {
    /// `volumes` is the pod's directory of volumes.
    pub fn of(volumes: &Path, container: &Container, attempt: u32) -> Self {
        let parts = volume_mounts(container).filter(|mount| has_sub_path(mount));
        Self {
            directory: volumes
                .with_file_name(PINS)
                .join(format!("{}_{attempt}", container.name)),
            targets: parts
                .map(|mount| crate::mounts::mount_path(&mount.mount_path))
                .collect(),
        }
    }

    /// Puts pins in the place of the paths that `mounts` gave.
    pub fn hold(&self, mounts: &mut [Mount]) -> io::Result<()> {
        for (index, mount) in mounts.iter_mut().enumerate() {
            // Runtimes know a device of the node by its path.
            if self.targets.contains(&mount.container_path) && Device::of(mount).is_none() {
                fs::create_dir_all(&self.directory)?;
                mount.host_path = pin(&mount.host_path, self.directory.join(index.to_string()))?;
            }
        }
        Ok(())
    }

    /// Unmounts them.
    pub fn release(&self) {
        if !self.targets.is_empty()
            && let Err(error) = release(&self.directory)
        {
            tracing::warn!(%error, "a subPath stays mounted until its pod ends");
        }
    }
}

fn pin(source: &Path, place: PathBuf) -> io::Result<PathBuf> {
    if !mounts::below(&place)?.is_empty() {
        return Ok(place);
    }
    let file = open(CWD, source, OFlags::PATH)?;
    if file.metadata()?.is_dir() {
        fs::create_dir_all(&place)?;
    } else {
        File::options().create(true).append(true).open(&place)?;
    }
    match mount_bind_recursive(format!("/proc/self/fd/{}", file.as_raw_fd()), &place) {
        Ok(()) => Ok(place),
        // The containers of an agent that may not mount see all files of the node anyway.
        Err(Errno::PERM) => Ok(source.to_owned()),
        Err(error) => Err(error.into()),
    }
}

/// Releases what interrupted starts have left in a pod's directory.
pub(crate) fn release_all(pod: &Path) -> io::Result<()> {
    let mut attempts = fs::read_dir(pod.join(PINS)).into_iter().flatten();
    attempts.try_for_each(|attempt| release(&attempt?.path()))
}

/// Removes nothing recursively: below a pin are the volume's files.
fn release(directory: &Path) -> io::Result<()> {
    let Ok(pins) = fs::read_dir(directory) else {
        return Ok(());
    };
    for pin in pins {
        let pin = pin?.path();
        // Otherwise the volume would lose the mounts below it too. It fails where there is no mount.
        if mount_change(
            &pin,
            MountPropagationFlags::PRIVATE | MountPropagationFlags::REC,
        )
        .is_ok()
        {
            unmount(&pin, UnmountFlags::DETACH)?;
        }
        fs::remove_dir(&pin).or_else(|_| fs::remove_file(&pin))?;
    }
    fs::remove_dir(directory)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_link_that_appears_after_the_check_is_not_followed() {
        let home = tempfile::tempdir().unwrap();
        let at = |path: &str| home.path().join(path);
        for directory in ["volume", "other/b", "pins"] {
            fs::create_dir_all(at(directory)).unwrap();
        }
        let checked = resolve(&at("volume"), "a/b").unwrap();
        fs::write(checked.join("own"), "").unwrap();
        let early = pin(&checked, at("pins/0")).unwrap();
        fs::rename(at("volume/a"), at("volume/moved")).unwrap();
        std::os::unix::fs::symlink(at("other"), at("volume/a")).unwrap();
        assert!(early.join("own").exists(), "the test needs root");
        assert!(pin(&checked, at("pins/1")).is_err());
        assert!(resolve(&at("volume"), "a/new").is_err() && !at("other/new").exists());
        release(&at("pins")).unwrap();
        assert!(at("volume/moved/b/own").exists() && !at("pins").exists());
    }
}
