//! Which `hostPath` volumes hold data, and which of them a pod wants in backups. Servers and nodes
//! must agree on it. No release promises this module.

use super::annotation;
use k8s_openapi::api::core::v1::{Pod, Volume, VolumeMount};
use std::path::{Component, Path, PathBuf};

/// The annotation of a pod: names or mount paths of its volumes, or `*` for all writable ones.
pub const INCLUDE: &str = "backup.pontoon/host-paths";

/// Nothing in these is the data of an application.
const SYSTEM_TREES: &str = "/boot /dev /lib/modules /proc /run /sys /usr/lib/modules /var/run \
    /etc/cni /opt/cni /var/lib/cni /var/lib/containerd /var/lib/docker /var/lib/kubelet \
    /var/log/containers /var/log/journal /var/log/pods";
/// Except for removable disks and Docker's named volumes.
const DATA_TREES: &str = "/run/media /var/lib/docker/volumes";
/// These belong to the node, but a directory in them may not.
const SYSTEM_PATHS: &str = "/ /etc /etc/hosts /etc/localtime /etc/machine-id /etc/resolv.conf \
    /etc/timezone /lib /tmp /usr /var /var/lib /var/log";

/// A host path that a container mounts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostMount {
    /// The name of the volume.
    pub volume: String,
    /// Without `.` and needless slashes.
    pub path: String,
    /// Whether a container may write to it.
    pub is_writable: bool,
    /// What backups do with it.
    pub coverage: Coverage,
}

/// What backups do with a host path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Coverage {
    /// They copy it.
    Included,
    /// The pod has not asked.
    NotRequested,
    /// The pod has asked, but it is a single file or a part of the node's system.
    Unsupported,
}

/// Whether a path is never copied or restored.
#[must_use]
pub fn is_system(path: &Path) -> bool {
    let is_in = |trees: &str| trees.split(' ').any(|it| path.starts_with(it));
    !path.has_root()
        || path.components().any(|it| it == Component::ParentDir)
        || SYSTEM_PATHS.split(' ').any(|it| path == Path::new(it))
        || (is_in(SYSTEM_TREES) && !is_in(DATA_TREES))
}

/// Whether one of the paths contains the other.
#[must_use]
pub fn overlap(a: impl AsRef<Path>, b: impl AsRef<Path>) -> bool {
    a.as_ref().starts_with(&b) || b.as_ref().starts_with(&a)
}

/// Where the containers of a pod mount a volume.
pub fn mounts_of<'a>(pod: &'a Pod, volume: &'a Volume) -> impl Iterator<Item = &'a VolumeMount> {
    let containers = pod.spec.iter().flat_map(crate::pod::all_containers);
    let mounts = containers.flat_map(|it| it.volume_mounts.iter().flatten());
    mounts.filter(move |it| it.name == volume.name)
}

/// Sockets, devices and system paths are left out, unless the annotation names them.
pub fn of(pod: &Pod) -> impl Iterator<Item = HostMount> {
    let words = annotation(&pod.metadata, INCLUDE).unwrap_or_default();
    let has = move |word: &str| {
        words
            .split(',')
            .any(|it| Path::new(it.trim()) == Path::new(word))
    };
    let volumes = pod.spec.iter().flat_map(|it| it.volumes.iter().flatten());
    volumes.filter_map(move |volume| {
        let source = volume.host_path.as_ref()?;
        mounts_of(pod, volume).next()?;
        let path: PathBuf = Path::new(&source.path).components().collect();
        let kind = source.type_.as_deref().unwrap_or_default();
        let is_writable = mounts_of(pod, volume).any(|it| it.read_only != Some(true));
        let is_named = has(&volume.name) || mounts_of(pod, volume).any(|it| has(&it.mount_path));
        let is_requested = is_named || (is_writable && has("*"));
        let coverage = if is_system(&path)
            || matches!(kind, "Socket" | "CharDevice" | "BlockDevice")
            || path.extension().is_some_and(|it| it == "sock")
        {
            is_named.then_some(Coverage::Unsupported)?
        } else if !is_requested {
            Coverage::NotRequested
        } else if matches!(kind, "File" | "FileOrCreate") {
            Coverage::Unsupported
        } else {
            Coverage::Included
        };
        Some(HostMount {
            volume: volume.name.clone(),
            path: path.to_string_lossy().into_owned(),
            is_writable,
            coverage,
        })
    })
}

#[cfg(test)]
mod tests {
    use super::Coverage::{Included, NotRequested, Unsupported};
    use super::*;
    use serde_json::json;

    #[test]
    fn only_directories_with_data_are_included_and_only_on_request() {
        for (words, path, kind, is_read_only, expected) in [
            ("", "/srv/db", "", false, Some(NotRequested)),
            ("*", "/srv/db", "", false, Some(Included)),
            ("*", "/srv/db", "", true, Some(NotRequested)),
            ("other, v", "/srv/db", "", true, Some(Included)),
            ("/data/", "/run/media/db", "", false, Some(Included)),
            ("*", "/srv/db", "File", false, Some(Unsupported)),
            ("v", "//.", "", false, Some(Unsupported)),
            ("*", "/var/log/", "", false, None),
            ("*", "/dev/fuse", "", false, None),
            ("", "/srv/db.sock", "", false, None),
        ] {
            let mount = json!({"name": "v", "mountPath": "/data", "readOnly": is_read_only});
            let pod = json!({"metadata": {"annotations": {INCLUDE: words}}, "spec": {
                "containers": [{"name": "c", "volumeMounts": [mount]}],
                "volumes": [{"name": "v", "hostPath": {"path": path, "type": kind}}],
            }});
            let pod: Pod = serde_json::from_value(pod).expect("a pod");
            assert_eq!(
                of(&pod).next().map(|it| it.coverage),
                expected,
                "{words} {path}"
            );
        }
    }
}
