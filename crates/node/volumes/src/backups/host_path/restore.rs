//! Puts a copy back at its host path. It replaces no file, and no pod starts with a part of it.

use super::{LOST_AND_FOUND, PathError, STAGING, check, child, made_child, path_of};
use crate::backups::error::JobError;
use crate::config::Config;
use crate::files::entries;
use crate::ports::Workloads;
use parking_lot::Mutex;
use pontoon_runtime::tree;
use pontoon_types::volume::host_paths;
use pontoon_wire::internal::node::v1::HostPathOrder;
use rustix::fs::{RenameFlags, fstatvfs, renameat, renameat_with, syncfs};
use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{MetadataExt as _, chown};
use std::path::Path;

/// The thread of a cancelled job may still be removing the staging directory that the next one needs.
static TURN: Mutex<()> = Mutex::new(());

/// A directory that is being filled. Dropping it removes what was not published.
struct Staging {
    directory: File,
    parent: File,
    name: OsString,
    /// The name that it gets in `parent`. Without one, `parent` is the path, and gets its entries.
    final_name: Option<OsString>,
    /// Some entries have moved, so it must stay and hold the pods back.
    is_half_moved: bool,
}

/// `fill` gets an empty directory. `bytes` is the disk space that it needs.
pub(in crate::backups) fn run(
    (config, pods): (&Config, &dyn Workloads),
    order: &HostPathOrder,
    bytes: u64,
    fill: impl FnOnce(&Path) -> Result<(), JobError>,
) -> Result<(), JobError> {
    let (_turn, path) = (TURN.lock(), Path::new(&order.path));
    let failed = |error: PathError| error.at(&order.path);
    check(config, path).map_err(failed)?;
    let staging = match Staging::new(path, bytes) {
        Err(PathError::NotEmpty) if order.is_nested => return Ok(()),
        staging => staging.map_err(failed)?,
    };
    check_unused(pods, path).map_err(failed)?;
    fill(&path_of(&staging.directory))?;
    check_unused(pods, path).map_err(failed)?;
    Ok(staging.publish().map_err(|it| failed(it.into()))?)
}

/// A running container would keep the empty directory.
fn check_unused(pods: &dyn Workloads, path: &Path) -> Result<(), PathError> {
    let user = pods.pods().into_iter().find(|pod| {
        !pod.containers.is_empty()
            && host_paths::of(&pod.objects.pod).any(|it| Path::new(&it.path).starts_with(path))
    });
    user.map_or(Ok(()), |it| {
        Err(PathError::InUse(format!(
            "{}/{}",
            it.id.namespace, it.id.name
        )))
    })
}

impl Staging {
    fn new(path: &Path, bytes: u64) -> Result<Self, PathError> {
        let (above, last) = path
            .parent()
            .zip(path.file_name())
            .ok_or(PathError::System)?;
        let mut parent = (above.iter().skip(1))
            .try_fold(File::open("/")?, |it, name| made_child(&it, name, 0o755))?;
        let (mut name, mut final_name) = (OsString::from(STAGING), Some(last.to_owned()));
        match child(&parent, last) {
            Err(PathError::Disk(it)) if it.kind() == io::ErrorKind::NotFound => {}
            opened => {
                let own = opened?;
                let present = entries(&path_of(&own))?;
                if present
                    .iter()
                    .any(|it| !it.ends_with(STAGING) && !it.ends_with(LOST_AND_FOUND))
                {
                    return Err(PathError::NotEmpty);
                }
                // No rename replaces a mount point.
                if !present.is_empty()
                    || pontoon_runtime::mounts::below(above)?
                        .iter()
                        .any(|it| it == path)
                {
                    (parent, final_name) = (own, None);
                }
            }
        }
        if final_name.is_some() {
            name.extend([OsStr::new("-"), last]);
        }
        tree::remove(&path_of(&parent).join(&name))?;
        let disk = fstatvfs(&parent).map_err(io::Error::from)?;
        let (needed, free) = (
            bytes >> 20,
            disk.f_bavail.saturating_mul(disk.f_frsize) >> 20,
        );
        if needed > free {
            return Err(PathError::NoSpace { needed, free });
        }
        Ok(Self {
            directory: made_child(&parent, &name, 0o700)?,
            parent,
            name,
            final_name,
            is_half_moved: false,
        })
    }

    fn publish(mut self) -> io::Result<()> {
        let (from, to) = (path_of(&self.directory), path_of(&self.parent));
        let disk = File::open(&to)?;
        syncfs(&disk)?;
        if let Some(name) = &self.final_name {
            // It fails unless the name is missing or an empty directory (rename(2)).
            renameat(&self.parent, &self.name, &self.parent, name)?;
        } else {
            self.is_half_moved = true;
            for entry in entries(&from)? {
                let name = entry.file_name().unwrap_or_default();
                if name != LOST_AND_FOUND {
                    renameat_with(
                        &self.directory,
                        name,
                        &self.parent,
                        name,
                        RenameFlags::NOREPLACE,
                    )?;
                }
            }
            let root = self.directory.metadata()?;
            chown(&to, Some(root.uid()), Some(root.gid()))?;
            fs::set_permissions(&to, root.permissions())?;
            syncfs(&disk)?;
            tree::remove(&to.join(&self.name))?;
        }
        disk.sync_all()
    }
}

impl Drop for Staging {
    fn drop(&mut self) {
        if !self.is_half_moved
            && let Err(error) = tree::remove(&path_of(&self.parent).join(&self.name))
        {
            tracing::warn!(name = ?self.name, %error, "the files of a failed restore stay");
        }
    }
}
