//! A pod's volumes on the node: emptyDir, hostPath, and directories made of ConfigMaps,
//! Secrets, tokens and the downward API, which change as a whole when what they are made of
//! changes.
//!
//! The runtime mounts the directories into the containers. `claims.rs` has the persistent volumes.
//! Volumes of the kinds secret, projected and downwardAPI, and an emptyDir of medium `Memory`, are
//! a tmpfs if the agent may mount one. Otherwise they are on the disk, and an event says so.
//!
//! Everything here blocks; call it where blocking is allowed.

use crate::error::{Problem, VolumeError, disk, of_volume};
use crate::limits::VOLUME_PAYLOAD_BYTES;
use crate::metrics::Operation;
use crate::mounts::{path_of, sub_paths};
use crate::ownership::{self, GroupMay};
use crate::{claims, nfs, plugin, published};
use k8s_openapi::api::core::v1::{EmptyDirVolumeSource, HostPathVolumeSource, Volume};
use pontoon_lifecycle::internal::{Facts, security, volumes};
use pontoon_runtime::tree;
use pontoon_types::quantity::Quantity;
use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::os::unix::fs::{FileTypeExt, PermissionsExt};
use std::path::{Path, PathBuf};

mod atomic;
pub(crate) mod memory;
mod nested;
mod owners;
mod payload;

/// Where a token belongs: the volume, and the path in it.
pub type TokenFile = (String, String);

/// Every token of a pod by its place.
pub type Tokens = BTreeMap<TokenFile, String>;

/// Files of one volume: path in the volume, content, mode.
pub(crate) type Payload = BTreeMap<PathBuf, (Vec<u8>, u32)>;

/// Whether a container may have the pod's volumes mounted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Usage {
    /// One runs, or is about to.
    Mounted,
    /// None does.
    Unused,
}

/// What the volumes of a pod are made of, beside its [`Facts`].
pub struct Inputs {
    /// The tokens of its service account.
    pub tokens: Tokens,
    /// Volumes that containers have are not replaced.
    pub usage: Usage,
    /// The pod's memory limit in bytes, which bounds its volumes in memory.
    pub memory_limit: Option<u64>,
}

/// Brings every volume of the pod up to date under `directory`, with the tokens that it asks for,
/// and returns what is otherwise than asked for, a sentence each. Idempotent.
///
/// # Errors
/// The first volume that could not be.
pub(crate) fn prepare(
    directory: &Path,
    facts: &Facts<'_>,
    inputs: &Inputs,
) -> Result<Vec<String>, VolumeError> {
    let mut notes = Vec::new();
    for volume in volumes(facts.pod) {
        // An image comes with the first container that mounts it.
        if claims::is_linked(volume) || volume.nfs.is_some() || volume.image.is_some() {
            continue;
        }
        let operation = Operation::begin();
        let prepared = prepare_one(directory, facts, inputs, volume);
        operation.end_of_mount(plugin::of(facts.pod, facts.references, volume), &prepared);
        let note = prepared.map_err(of_volume(&volume.name))?;
        notes.extend(note);
    }
    Ok(notes)
}

/// Removes every volume of the pod. What a hostPath names stays.
///
/// # Errors
/// What the disk says; it may be repeated.
pub fn remove(directory: &Path) -> io::Result<()> {
    published::remove(directory)?;
    sub_paths::release_all(directory)?;
    nfs::release_all(directory)?;
    memory::release(directory)?;
    tree::remove(directory)
}

fn prepare_one(
    directory: &Path,
    facts: &Facts<'_>,
    inputs: &Inputs,
    volume: &Volume,
) -> Result<Option<String>, Problem> {
    let path = path_of(directory, volume);
    if let Some(source) = &volume.host_path {
        return host_path(source).map(|()| None);
    }
    let fs_group = fs_group(facts);
    if let Some(source) = &volume.empty_dir {
        return empty_dir(&path, fs_group, inputs.memory_limit, &volume.name, source);
    }
    let mut users = owners::of_tokens(facts.pod, volume);
    if fs_group.is_none() {
        // A program that changes its user may rely on a token that an older agent left open.
        users.retain(|token, _| !owners::is_open(&path.join(atomic::DATA).join(token)));
    }
    let Some(payload) = payload::of(facts, &inputs.tokens, &users, volume)? else {
        return Err(Problem::Words(
            "this node has no such kind of volume: it knows emptyDir, configMap, secret, downwardAPI, projected, hostPath, nfs, csi and PVCs"
                .to_owned(),
        ));
    };
    let size: usize = payload.values().map(|(content, _)| content.len()).sum();
    if size > VOLUME_PAYLOAD_BYTES {
        return Err(Problem::Words(format!(
            "{size} bytes are more than the {VOLUME_PAYLOAD_BYTES} that such a volume may hold"
        )));
    }
    let failed = || disk(path.display().to_string());
    // Kubelet too keeps only ConfigMaps on the disk.
    let on_disk = match volume.config_map {
        Some(_) => None,
        None => keep_in_memory(&path, inputs.usage).map_err(failed())?,
    };
    let nested = nested::mount_points(facts.pod, &volume.name);
    atomic::write(&path, &payload, &nested, &users, fs_group).map_err(failed())?;
    owners::apply(&path.join(atomic::DATA), facts, volume)?;
    let name = &volume.name;
    Ok(on_disk.map(|why| format!("volume {name:?} lies on the node's disk: {why}")))
}

/// Puts a volume whose files the agent writes into memory, or says why it stays on the disk.
fn keep_in_memory(path: &Path, usage: Usage) -> io::Result<Option<String>> {
    if path.is_dir() && !memory::is_tmpfs_of_its_own(path)? && atomic::is_written(path) {
        // A container would go on seeing the directory below a new mount, and get no updates.
        if usage == Usage::Mounted {
            return Ok(Some("its containers were started with it there".to_owned()));
        }
        tree::remove(path)?;
    }
    fs::create_dir_all(path)?;
    match memory::ensure_for_secrets(path) {
        Ok(()) => Ok(None),
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(Some(format!(
            "a tmpfs needs root or user namespaces, and none can be mounted here ({error})"
        ))),
        Err(error) => Err(error),
    }
}

/// The group that owns the pod's volumes.
fn fs_group(facts: &Facts<'_>) -> Option<u32> {
    u32::try_from(security(facts.pod)?.fs_group?).ok()
}

/// Makes an empty directory, in memory if that is asked for and permitted; a sentence when it is
/// asked for and not.
fn empty_dir(
    path: &Path,
    fs_group: Option<u32>,
    pod_limit: Option<u64>,
    name: &str,
    source: &EmptyDirVolumeSource,
) -> Result<Option<String>, Problem> {
    let failed = || disk(path.display().to_string());
    let mut fresh = !path.is_dir();
    if fresh {
        fs::create_dir_all(path).map_err(failed())?;
    }
    let note = match source.medium.as_deref() {
        Some("Memory") => match memory::ensure(path, memory_bytes(pod_limit, source)) {
            Ok(mounted) => {
                // After a reboot the directory is there and what was mounted on it is not.
                fresh |= mounted;
                None
            }
            Err(error) => Some(format!(
                "emptyDir {name:?} of medium Memory lies on the node's disk: no tmpfs can be mounted here ({error})"
            )),
        },
        _ => None,
    };
    if !fresh {
        // A container may have changed the mode and the owner; they stay as they are.
        return Ok(note);
    }
    // Kubelet leaves a tmpfs its sticky bit.
    let mode = match source.medium.as_deref() {
        Some("Memory") => 0o1777,
        _ => 0o777,
    };
    fs::set_permissions(path, fs::Permissions::from_mode(mode)).map_err(failed())?;
    if let Some(group) = fs_group {
        ownership::give(path, group, GroupMay::Write).map_err(failed())?;
    }
    Ok(note)
}

/// How much a volume in memory may hold: its own limit or that of the pod's memory, whichever is
/// less, as for kubelet.
fn memory_bytes(pod_limit: Option<u64>, source: &EmptyDirVolumeSource) -> Option<u64> {
    let own = source
        .size_limit
        .as_ref()
        .and_then(|limit| limit.0.parse::<Quantity>().ok())
        .and_then(|limit| u64::try_from(limit.units()).ok())
        .filter(|bytes| *bytes > 0);
    own.into_iter().chain(pod_limit).min()
}

pub(crate) fn host_path(source: &HostPathVolumeSource) -> Result<(), Problem> {
    let path = Path::new(&source.path);
    let kind = source.type_.as_deref().unwrap_or_default();
    let found = fs::metadata(path).ok();
    let shown = path.display();
    let wrong = |what: &str| {
        Err(Problem::Words(format!(
            "hostPath type check failed: {shown} is not {what}"
        )))
    };
    match (kind, found) {
        ("", Some(_)) => Ok(()),
        // Without a type kubelet leaves it to the runtime to make the directory.
        ("" | "DirectoryOrCreate", None) => {
            fs::create_dir_all(path).map_err(disk(shown.to_string()))
        }
        ("DirectoryOrCreate" | "Directory", Some(found)) if found.is_dir() => Ok(()),
        ("DirectoryOrCreate" | "Directory", _) => wrong("a directory"),
        ("FileOrCreate", None) => fs::File::create(path)
            .map(drop)
            .map_err(disk(shown.to_string())),
        ("FileOrCreate" | "File", Some(found)) if found.is_file() => Ok(()),
        ("FileOrCreate" | "File", _) => wrong("a file"),
        ("Socket", Some(found)) if found.file_type().is_socket() => Ok(()),
        ("Socket", _) => wrong("a socket"),
        ("CharDevice", Some(found)) if found.file_type().is_char_device() => Ok(()),
        ("CharDevice", _) => wrong("a character device"),
        ("BlockDevice", Some(found)) if found.file_type().is_block_device() => Ok(()),
        ("BlockDevice", _) => wrong("a block device"),
        (other, _) => Err(Problem::Words(format!("unknown hostPath type {other:?}"))),
    }
}

#[cfg(test)]
pub(crate) mod tests;
