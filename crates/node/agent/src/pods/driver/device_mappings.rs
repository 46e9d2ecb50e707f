//! The devices that a pod's annotation names. They are looked up at each start, as Docker does.

use super::ContainerError;
use k8s_openapi::api::core::v1::Pod;
use pontoon_lifecycle::internal::volumes;
use pontoon_runtime::{Device, DeviceEdits, Mount, Ownership};
use pontoon_types::internal::container_options::DeviceMapping;
use pontoon_volumes::internal::mounts::sort;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::{fs, io};

/// Adds a mount for each device. With `edits`, the container gets device files of its own, so its
/// `chmod` does not reach the node.
pub(super) fn add(
    mappings: &[DeviceMapping],
    pod: &Pod,
    mounts: &mut Vec<Mount>,
    mut edits: Option<&mut DeviceEdits>,
) -> Result<(), ContainerError> {
    for mapping in mappings {
        let failed = |error: io::Error| ContainerError::Device {
            path: mapping.source.clone(),
            error,
        };
        for device in find(mapping, pod).map_err(failed)? {
            let at = &device.container_path;
            if mounts.iter().any(|it| it.container_path == *at) {
                continue;
            }
            let is_in_volume = mounts.iter().any(|it| at.starts_with(&it.container_path));
            if let Some(edits) = &mut edits
                && at.starts_with("/dev")
                && !is_in_volume
            {
                let file = fs::metadata(&device.host_path).map_err(failed)?;
                let mut owner = Ownership::default();
                (owner.uid, owner.gid) = (Some(file.uid()), Some(file.gid()));
                edits.files.insert(at.clone(), owner);
            }
            mounts.push(device);
        }
        sort(mounts);
    }
    Ok(())
}

/// The device itself, or all devices below a directory.
fn find(mapping: &DeviceMapping, pod: &Pod) -> io::Result<Vec<Mount>> {
    let check = |path: &Path| {
        let mut roots = volumes(pod).filter_map(|it| it.host_path.as_ref());
        if path.starts_with("/dev") && roots.any(|it| path.starts_with(&it.path)) {
            return Ok(());
        }
        Err(io::Error::other(
            "it must lie in /dev, and in a hostPath volume of the pod",
        ))
    };
    // Also before links are followed: a pod without the volume must not learn what the node has.
    check(Path::new(&mapping.source))?;
    let host_path = fs::canonicalize(&mapping.source)?;
    check(&host_path)?;
    let mut found = Vec::new();
    let mut pending = vec![Mount {
        host_path,
        container_path: mapping.target.clone().into(),
        read_only: mapping.is_read_only,
    }];
    while let Some(next) = pending.pop() {
        if !next.host_path.is_dir() {
            found.extend(Device::of(&next).is_some().then_some(next));
            continue;
        }
        for entry in fs::read_dir(&next.host_path)? {
            let entry = entry?;
            // Each container has terminals and shared memory of its own.
            let is_own = ["/dev/console", "/dev/ptmx", "/dev/pts", "/dev/shm"]
                .iter()
                .any(|it| entry.path() == Path::new(it));
            if !is_own && !entry.file_type()?.is_symlink() {
                pending.push(Mount {
                    host_path: entry.path(),
                    container_path: next.container_path.join(entry.file_name()),
                    read_only: next.read_only,
                });
            }
        }
    }
    if found.is_empty() {
        return Err(io::Error::other(
            "it is not a device, or a directory with devices",
        ));
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use pontoon_types::internal::container_options::device;
    use serde_json::json;

    #[test]
    fn a_device_must_exist_in_a_host_path_of_the_pod() {
        let given = |text: &str, path: &str| {
            let volume = json!({"name": "v", "hostPath": {"path": path}});
            let pod = json!({"spec": {"containers": [], "volumes": [volume]}});
            find(
                &device(text).unwrap(),
                &serde_json::from_value(pod).unwrap(),
            )
        };
        assert!(given("/dev/null:/dev/own:r", "/dev").unwrap()[0].read_only);
        assert!(given("/dev/null", "/srv").is_err());
        assert!(given("/dev/no-such-device", "/dev").is_err());
    }
}
