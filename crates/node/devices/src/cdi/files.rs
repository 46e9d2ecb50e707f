//! The mounts and device files of a CDI device.

use super::edits::Target;
use pontoon_runtime::{Device, Mount, Ownership, Propagation, mounts, oci};
use serde::Deserialize;
use std::fs::Metadata;
use std::io;
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::{Component, Path, PathBuf};

/// Why a container cannot get a mount or a device node.
#[derive(Debug, thiserror::Error)]
pub(super) enum FileError {
    #[error("{path}: {error}")]
    Unreadable { path: PathBuf, error: io::Error },
    #[error("paths must be absolute, and without ..")]
    RelativePath,
    #[error("type {kind} is not supported, only bind")]
    MountType { kind: String },
    #[error("noexec cannot be enforced: {why}")]
    NoExec { why: String },
    #[error("option {option} is not supported")]
    Option { option: String },
    #[error("permissions must have r, and may have w and m")]
    Permissions,
    #[error("it cannot have another owner or mode than on the node: {why}")]
    Ownership { why: String },
    #[error("{path} is not such a device")]
    NotADevice { path: PathBuf },
    #[error("the node's /dev has no device {kind} {major}:{minor}")]
    NoDevice {
        kind: &'static str,
        major: u32,
        minor: u32,
    },
    #[error(transparent)]
    Share(io::Error),
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct BindMount {
    host_path: PathBuf,
    pub(super) container_path: PathBuf,
    r#type: Option<String>,
    options: Option<Vec<String>>,
}

/// An empty text and the major number 0 mean what the node's file says.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct DeviceNode {
    pub(super) path: PathBuf,
    host_path: String,
    r#type: String,
    major: u32,
    minor: u32,
    permissions: String,
    file_mode: Option<u32>,
    uid: Option<u32>,
    gid: Option<u32>,
}

fn look(path: &Path) -> Result<Metadata, FileError> {
    path.metadata().map_err(|error| FileError::Unreadable {
        path: path.to_owned(),
        error,
    })
}

impl Target<'_> {
    /// False when the container has another mount there.
    fn add(&mut self, mount: Mount) -> Result<bool, FileError> {
        let at = &mount.container_path;
        if mount.host_path.is_relative()
            || at.is_relative()
            || at.components().any(|it| it == Component::ParentDir)
        {
            return Err(FileError::RelativePath);
        }
        let is_free = self.spec.mounts.iter().all(|it| it.container_path != *at);
        self.spec.mounts.extend(is_free.then_some(mount));
        Ok(is_free)
    }
}

impl BindMount {
    pub(super) fn apply(&self, target: &mut Target<'_>) -> Result<(), FileError> {
        let (at, options) = (
            &self.container_path,
            self.options.as_deref().unwrap_or_default(),
        );
        if let Some(kind) = self
            .r#type
            .as_deref()
            .filter(|it| !["", "bind", "none"].contains(it))
        {
            return Err(FileError::MountType {
                kind: kind.to_owned(),
            });
        }
        let mount = Mount {
            host_path: self.host_path.clone(),
            container_path: at.clone(),
            read_only: options.iter().any(|it| it == "ro"),
        };
        if !target.add(mount)? {
            return Ok(());
        }
        look(&self.host_path)?;
        for option in options {
            match (option.as_str(), target.obstacle) {
                // Every volume is so. The control group closes the devices in it.
                (
                    "bind" | "rbind" | "ro" | "rw" | "private" | "rprivate" | "nodev" | "relatime",
                    _,
                ) => {}
                ("nosuid", None) => _ = target.options.edits.no_set_id.insert(at.clone()),
                // This has the same effect on all of the container's files.
                ("nosuid", Some(_)) => target.spec.privileges.no_new_privileges = true,
                ("noexec", None) => _ = target.options.edits.no_execution.insert(at.clone()),
                ("noexec", Some(why)) => {
                    return Err(FileError::NoExec {
                        why: why.to_owned(),
                    });
                }
                ("slave" | "rslave", _) => {
                    mounts::share(&self.host_path).map_err(FileError::Share)?;
                    target
                        .options
                        .propagation
                        .insert(at.clone(), Propagation::HostToContainer);
                }
                _ => {
                    return Err(FileError::Option {
                        option: option.to_owned(),
                    });
                }
            }
        }
        Ok(())
    }
}

impl DeviceNode {
    pub(super) fn apply(&self, target: &mut Target<'_>) -> Result<(), FileError> {
        let access = &self.permissions;
        if !access.is_empty()
            && (!access.contains('r') || access.contains(|it: char| !"rwm".contains(it)))
        {
            return Err(FileError::Permissions);
        }
        let mount = self.mount()?;
        let file = look(&mount.host_path)?;
        let is_covered = target
            .spec
            .mounts
            .iter()
            .any(|it| self.path.starts_with(&it.container_path));
        let is_elsewhere = is_covered || !self.path.starts_with("/dev");
        if !target.add(mount)? {
            return Ok(());
        }
        let mut owner = Ownership::default();
        (owner.uid, owner.gid, owner.mode) =
            (self.uid, self.gid, self.file_mode.map(|it| it & 0o777));
        let Some(why) = target
            .obstacle
            .or(is_elsewhere.then_some("it is not in the container's own /dev"))
        else {
            target.options.edits.files.insert(self.path.clone(), owner);
            return Ok(());
        };
        let pairs = [
            (owner.uid, file.uid()),
            (owner.gid, file.gid()),
            (owner.mode, file.mode() & 0o777),
        ];
        if pairs
            .iter()
            .any(|(asked, has)| asked.is_some_and(|it| it != *has))
        {
            return Err(FileError::Ownership {
                why: why.to_owned(),
            });
        }
        Ok(())
    }

    /// Only a file in the node's /dev gives a container a device. Others are found by their numbers.
    fn mount(&self) -> Result<Mount, FileError> {
        let mut mount = Mount {
            host_path: if self.host_path.is_empty() {
                self.path.clone()
            } else {
                PathBuf::from(&self.host_path)
            },
            container_path: self.path.clone(),
            read_only: !self.permissions.is_empty() && !self.permissions.contains('w'),
        };
        let (kind, major, minor) = match (self.r#type.as_str(), self.major) {
            ("c" | "u", 1..) => ("c", self.major, self.minor),
            ("b", 1..) => ("b", self.major, self.minor),
            (asked, _) => {
                let file = look(&mount.host_path)?;
                let kind = match asked {
                    "" | "c" | "u" if file.file_type().is_char_device() => "c",
                    "" | "b" if file.file_type().is_block_device() => "b",
                    _ => {
                        return Err(FileError::NotADevice {
                            path: mount.host_path,
                        });
                    }
                };
                (
                    kind,
                    rustix::fs::major(file.rdev()),
                    rustix::fs::minor(file.rdev()),
                )
            }
        };
        let is_it = |it: Device| {
            kind.starts_with(it.kind) && (it.major, it.minor) == (major.into(), minor.into())
        };
        if !Device::of(&mount).is_some_and(is_it) {
            let found = oci::devices::find(kind, major.into(), minor.into());
            mount.host_path = found.ok_or(FileError::NoDevice { kind, major, minor })?;
        }
        Ok(mount)
    }
}
