//! What a container sees of its pod's volumes.

pub mod fill;
pub(crate) mod sub_paths;

use crate::claims;
use k8s_openapi::api::core::v1::{Container, Pod, Volume, VolumeMount};
use pontoon_lifecycle::internal::{ConfigError, PodObjects, volumes};
use pontoon_runtime::Mount;
use pontoon_types::volume::{self, local};
use std::fs;
use std::path::{Component, Path, PathBuf};

/// What a container sees of the pod's volumes, outer paths before inner ones. `variables` is its
/// environment, for `subPathExpr`.
///
/// # Errors
/// [`ConfigError`] for a mount whose volume or part of a volume cannot be shown.
pub fn mounts(
    directory: &Path,
    pod: &Pod,
    container: &Container,
    variables: &[(String, String)],
) -> Result<Vec<Mount>, ConfigError> {
    let mut mounts = claims::devices(directory, pod, container)?;
    for mount in volume_mounts(container) {
        let Some(volume) = volumes(pod).find(|it| it.name == mount.name) else {
            let message = format!("volumeMount {} names no volume of the pod", mount.name);
            return Err(ConfigError { message });
        };
        let root = path_of(directory, volume);
        let expanded = mount
            .sub_path_expr
            .as_deref()
            .map(|text| pontoon_lifecycle::internal::expand(text, variables));
        let sub_path = expanded.as_deref().or(mount.sub_path.as_deref());
        let host_path = match sub_path.filter(|path| !path.is_empty()) {
            // An expression that is empty is pinned too, and that follows no link.
            None if expanded.is_some() => root.canonicalize().unwrap_or(root),
            None => root,
            Some(sub) => sub_paths::resolve(&root, sub).map_err(|problem| ConfigError {
                message: format!("failed to prepare subPath for volumeMount \"{}\" of container \"{}\": {problem}", mount.name, container.name),
            })?,
        };
        mounts.push(Mount {
            host_path,
            container_path: PathBuf::from(&mount.mount_path),
            read_only: is_made(volume)
                || claims::is_read_only(volume)
                || volume.nfs.as_ref().and_then(|it| it.read_only) == Some(true)
                || mount.read_only == Some(true)
                || volume.image.is_some(),
        });
    }
    sort(&mut mounts);
    Ok(mounts)
}

/// Where the files of a volume are. `directory` is the pod's directory of volumes.
pub fn path_of(directory: &Path, volume: &Volume) -> PathBuf {
    match &volume.host_path {
        Some(source) => PathBuf::from(&source.path),
        None => {
            let path = directory.join(&volume.name);
            // A claim is a link to its data.
            fs::read_link(&path).unwrap_or(path)
        }
    }
}

/// Puts outer paths before inner ones. It sorts by depth, as containerd does: an alphabetical order
/// would be wrong where a path leads through a link, such as /bin/tool and /usr.
pub fn sort(mounts: &mut [Mount]) {
    let is_name = |part: &Component<'_>| matches!(part, Component::Normal(_));
    mounts.sort_by(|a, b| {
        let depth = |mount: &Mount| mount.container_path.components().filter(is_name).count();
        (depth(a), &a.container_path).cmp(&(depth(b), &b.container_path))
    });
}

/// Whether the agent writes the volume's files, so that containers only read them.
pub(crate) fn is_made(volume: &Volume) -> bool {
    volume.config_map.is_some()
        || volume.secret.is_some()
        || volume.downward_api.is_some()
        || volume.projected.is_some()
}

/// The mounts of a container, each with its volume.
pub fn mounted<'a>(
    pod: &'a Pod,
    container: &'a Container,
) -> impl Iterator<Item = (&'a VolumeMount, &'a Volume)> {
    let mounts = volume_mounts(container);
    mounts.filter_map(|mount| Some((mount, volumes(pod).find(|it| it.name == mount.name)?)))
}

/// Where a `mountPath` leads. As with kubelet and runc, it counts from the root also without a
/// leading slash, and `..` takes the name before it away.
pub fn mount_path(written: impl AsRef<Path>) -> PathBuf {
    let mut path = PathBuf::from("/");
    for part in written.as_ref().components() {
        match part {
            Component::Normal(name) => path.push(name),
            Component::ParentDir => drop(path.pop()),
            _ => {}
        }
    }
    path
}

pub(crate) fn has_sub_path(mount: &VolumeMount) -> bool {
    let is_set = |text: &Option<String>| text.as_ref().is_some_and(|text| !text.is_empty());
    is_set(&mount.sub_path) || is_set(&mount.sub_path_expr)
}

/// The names of the local volumes that a container mounts.
pub(crate) fn local_volumes(objects: &PodObjects, container: &Container) -> Vec<String> {
    let names = mounted(&objects.pod, container).filter_map(|(_, source)| {
        let claim = volume::claim_name(&objects.pod, source)?;
        let (_, volume) = claims::bound(&objects.pod, &objects.references, source, &claim).ok()?;
        let name = volume.metadata.name.clone();
        name.filter(|_| local::is_local(volume))
    });
    names.collect()
}

pub(crate) fn volume_mounts(container: &Container) -> impl Iterator<Item = &VolumeMount> {
    container.volume_mounts.iter().flatten()
}
