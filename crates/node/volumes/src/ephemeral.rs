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
use crate::{claims, plugin, published};
use k8s_openapi::api::core::v1::{
    DownwardAPIVolumeFile, EmptyDirVolumeSource, HostPathVolumeSource, KeyToPath,
    ProjectedVolumeSource, Volume,
};
use pontoon_lifecycle::internal::Facts;
use pontoon_lifecycle::internal::References;
use pontoon_runtime::tree;
use pontoon_types::quantity::Quantity;
use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::os::unix::fs::{FileTypeExt, PermissionsExt};
use std::path::{Component, Path, PathBuf};

mod atomic;
pub(crate) mod memory;
mod nested;

/// Where a token belongs: the volume, and the path in it.
pub type TokenFile = (String, String);

/// Every token of a pod by its place.
pub type Tokens = BTreeMap<TokenFile, String>;

/// Kubernetes' default mode of files made of ConfigMaps and Secrets.
const DEFAULT_MODE: i32 = 0o644;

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
    let spec = facts.pod.spec.as_ref();
    let mut notes = Vec::new();
    for volume in spec.iter().flat_map(|spec| spec.volumes.iter().flatten()) {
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
    let Some(payload) = payload(facts, &inputs.tokens, volume)? else {
        return Err(Problem::Words(
            "this node has no such kind of volume: it knows emptyDir, configMap, secret, downwardAPI, projected, hostPath, nfs, csi and claims"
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
    atomic::write(&path, &payload, &nested, fs_group).map_err(failed())?;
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
    let spec = facts.pod.spec.as_ref()?;
    let group = spec.security_context.as_ref()?.fs_group?;
    u32::try_from(group).ok()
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
    fs::set_permissions(path, fs::Permissions::from_mode(0o777)).map_err(failed())?;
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

/// What a volume is made of; `None` when it is of a kind that is not made of anything here.
fn payload(
    facts: &Facts<'_>,
    tokens: &Tokens,
    volume: &Volume,
) -> Result<Option<Payload>, Problem> {
    let mut payload = Payload::new();
    if let Some(source) = &volume.config_map {
        let mode = source.default_mode.unwrap_or(DEFAULT_MODE);
        let optional = source.optional == Some(true);
        let items = source.items.as_deref();
        config_map(facts, &source.name, items, mode, optional, &mut payload)?;
    } else if let Some(source) = &volume.secret {
        let name = source.secret_name.as_deref().unwrap_or_default();
        let mode = source.default_mode.unwrap_or(DEFAULT_MODE);
        let optional = source.optional == Some(true);
        let items = source.items.as_deref();
        secret(facts, name, items, mode, optional, &mut payload)?;
    } else if let Some(source) = &volume.downward_api {
        let mode = source.default_mode.unwrap_or(DEFAULT_MODE);
        downward(facts, source.items.as_deref(), mode, &mut payload)?;
    } else if let Some(source) = &volume.projected {
        projected(facts, tokens, (&volume.name, source), &mut payload)?;
    } else {
        return Ok(None);
    }
    Ok(Some(payload))
}

fn projected(
    facts: &Facts<'_>,
    tokens: &Tokens,
    (volume, source): (&str, &ProjectedVolumeSource),
    payload: &mut Payload,
) -> Result<(), Problem> {
    let mode = source.default_mode.unwrap_or(DEFAULT_MODE);
    for part in source.sources.iter().flatten() {
        if let Some(from) = &part.config_map {
            let optional = from.optional == Some(true);
            config_map(
                facts,
                &from.name,
                from.items.as_deref(),
                mode,
                optional,
                payload,
            )?;
        } else if let Some(from) = &part.secret {
            let optional = from.optional == Some(true);
            secret(
                facts,
                &from.name,
                from.items.as_deref(),
                mode,
                optional,
                payload,
            )?;
        } else if let Some(from) = &part.downward_api {
            downward(facts, from.items.as_deref(), mode, payload)?;
        } else if let Some(from) = &part.service_account_token {
            let token = tokens.get(&(volume.to_owned(), from.path.clone()));
            let token = token.ok_or_else(|| Problem::Words("its token is not there".to_owned()))?;
            // With a group the file is the group's, and nobody else's.
            let mode = if fs_group(facts).is_some() {
                0o600
            } else {
                mode
            };
            put(payload, &from.path, token.clone().into_bytes(), mode)?;
        } else {
            return Err(Problem::Words(
                "this node projects configMap, secret, downwardAPI and serviceAccountToken only"
                    .to_owned(),
            ));
        }
    }
    Ok(())
}

fn config_map(
    facts: &Facts<'_>,
    name: &str,
    items: Option<&[KeyToPath]>,
    mode: i32,
    optional: bool,
    payload: &mut Payload,
) -> Result<(), Problem> {
    let data = facts
        .references
        .config_maps
        .get(name)
        .map(References::config_map_data);
    keys("configmap", name, data, items, mode, optional, payload)
}

fn secret(
    facts: &Facts<'_>,
    name: &str,
    items: Option<&[KeyToPath]>,
    mode: i32,
    optional: bool,
    payload: &mut Payload,
) -> Result<(), Problem> {
    let data = facts
        .references
        .secrets
        .get(name)
        .map(References::secret_data);
    keys("secret", name, data, items, mode, optional, payload)
}

fn keys(
    kind: &str,
    name: &str,
    data: Option<BTreeMap<&str, &[u8]>>,
    items: Option<&[KeyToPath]>,
    mode: i32,
    optional: bool,
    payload: &mut Payload,
) -> Result<(), Problem> {
    let Some(data) = data else {
        if optional {
            return Ok(());
        }
        return Err(Problem::Words(format!("{kind} \"{name}\" not found")));
    };
    let Some(items) = items.filter(|items| !items.is_empty()) else {
        for (key, value) in data {
            put(payload, key, value.to_vec(), mode)?;
        }
        return Ok(());
    };
    for item in items {
        match data.get(item.key.as_str()) {
            Some(value) => put(
                payload,
                &item.path,
                value.to_vec(),
                item.mode.unwrap_or(mode),
            )?,
            None if optional => {}
            None => {
                return Err(Problem::Words(format!(
                    "references non-existent {kind} key: {}",
                    item.key
                )));
            }
        }
    }
    Ok(())
}

fn downward(
    facts: &Facts<'_>,
    items: Option<&[DownwardAPIVolumeFile]>,
    mode: i32,
    payload: &mut Payload,
) -> Result<(), Problem> {
    for item in items.into_iter().flatten() {
        let value = if let Some(field) = &item.field_ref {
            facts.field(field)?
        } else if let Some(resource) = &item.resource_field_ref {
            facts.resource(resource, None)?
        } else {
            continue;
        };
        let mode = item.mode.unwrap_or(mode);
        put(payload, &item.path, value.into_bytes(), mode)?;
    }
    Ok(())
}

fn put(payload: &mut Payload, path: &str, content: Vec<u8>, mode: i32) -> Result<(), Problem> {
    let relative = PathBuf::from(path);
    let inside = relative
        .components()
        .all(|part| matches!(part, Component::Normal(_)));
    if !inside || path.is_empty() || path.starts_with("..") {
        return Err(Problem::Words(format!(
            "the path {path:?} does not stay inside the volume"
        )));
    }
    let mode = u32::try_from(mode).unwrap_or(0o644) & 0o777;
    payload.insert(relative, (content, mode));
    Ok(())
}

#[cfg(test)]
pub(crate) mod tests;
