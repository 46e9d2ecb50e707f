//! What a container's file system consists of besides its image.

use pontoon_runtime::runc::volumes::{self, Shown};
use pontoon_runtime::{Mount, Propagation, RuntimeError};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// What every container has.
pub(crate) fn usual(shm: &Path, privileged: bool) -> Vec<Value> {
    let access = if privileged { "rw" } else { "ro" };
    let mount = |at: &str, kind: &str, options: &[&str]| json!({ "destination": at, "type": kind, "source": kind, "options": options });
    vec![
        mount("/proc", "proc", &["nosuid", "noexec", "nodev"]),
        mount(
            "/dev",
            "tmpfs",
            &["nosuid", "strictatime", "mode=755", "size=65536k"],
        ),
        mount(
            "/dev/pts",
            "devpts",
            &[
                "nosuid",
                "noexec",
                "newinstance",
                "ptmxmode=0666",
                "mode=0620",
                "gid=5",
            ],
        ),
        mount("/dev/mqueue", "mqueue", &["nosuid", "noexec", "nodev"]),
        mount("/sys", "sysfs", &["nosuid", "noexec", "nodev", access]),
        mount(
            "/sys/fs/cgroup",
            "cgroup",
            &["nosuid", "noexec", "nodev", "relatime", access],
        ),
        bind(shm, Path::new("/dev/shm"), false),
    ]
}

fn bind(source: &Path, at: &Path, read_only: bool) -> Value {
    let access = if read_only { "ro" } else { "rw" };
    json!({
        "destination": at,
        "type": "bind",
        "source": source,
        "options": ["rbind", "rprivate", access],
    })
}

/// The mounts of volumes and of the pod's own files, outer ones first whatever their order. `rooms`
/// is a directory for names that read-only volumes lack.
///
/// # Errors
/// [`RuntimeError::StartError`] when a source is missing or a path is not absolute.
pub(crate) fn arrange(volumes: &[Mount], rooms: &Path) -> Result<Vec<Value>, RuntimeError> {
    let document = |shown: &Shown<'_>| {
        let (volume, at) = (shown.volume, &shown.volume.container_path);
        match &shown.overlay {
            None => bind(&volume.host_path, at, volume.read_only),
            Some(layers) => json!({
                "destination": at,
                "type": "overlay",
                "source": "overlay",
                "options": [layers, "ro"],
            }),
        }
    };
    Ok(volumes::arrange(volumes, rooms)?
        .iter()
        .map(document)
        .collect())
}

/// Writes the propagation of volumes into a specification. runc cuts off what the root does not have.
pub(crate) fn propagate(document: &mut Value, asked: &BTreeMap<PathBuf, Propagation>) {
    let Some(widest) = asked.values().max() else {
        return;
    };
    document["linux"]["rootfsPropagation"] = json!(widest.option());
    for mount in document["mounts"].as_array_mut().into_iter().flatten() {
        let at = Path::new(mount["destination"].as_str().unwrap_or_default());
        let Some(way) = asked.get(at) else { continue };
        let options = mount["options"].as_array_mut().into_iter().flatten();
        for option in options.filter(|option| **option == "rprivate") {
            *option = json!(way.option());
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use std::fs;

    fn volume(host: &Path, at: &str, read_only: bool) -> Mount {
        Mount {
            host_path: host.to_owned(),
            container_path: PathBuf::from(at),
            read_only,
        }
    }

    #[test]
    fn outer_volumes_come_first_and_read_only_ones_get_room_for_inner_ones() {
        let host = tempfile::tempdir().unwrap();
        fs::create_dir_all(host.path().join("kept/deep")).unwrap();
        let rooms = host.path().join("rooms");
        let volumes = [
            volume(host.path(), "/data/kept/new/inner", false),
            volume(host.path(), "/data/kept/deep", false),
            volume(&host.path().join("kept"), "/data/kept", true),
            volume(host.path(), "/data", true),
        ];
        let mounts = arrange(&volumes, &rooms).unwrap();
        let place = |mount: &Value| {
            let kind = mount["type"].as_str().unwrap();
            format!("{kind} {}", mount["destination"].as_str().unwrap())
        };
        let found: Vec<String> = mounts.iter().map(place).collect();
        assert_eq!(
            found,
            [
                "overlay /data",
                "overlay /data/kept",
                "bind /data/kept/deep",
                "bind /data/kept/new/inner",
            ]
        );
        assert!(rooms.join("1/new/inner").is_dir());
        assert!(!host.path().join("kept/new").exists());
    }

    #[test]
    fn a_missing_source_is_named_with_its_place() {
        let missing = volume(Path::new("/nowhere/at/all"), "/data", false);
        let error = arrange(&[missing], Path::new("/rooms"))
            .unwrap_err()
            .to_string();
        assert!(
            error.contains("/data") && error.contains("/nowhere/at/all"),
            "{error}"
        );
        let relative = volume(Path::new("/"), "data", false);
        assert!(
            arrange(&[relative], Path::new("/rooms"))
                .unwrap_err()
                .to_string()
                .contains("mountPath")
        );
    }
}
