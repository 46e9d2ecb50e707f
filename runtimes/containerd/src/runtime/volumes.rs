//! Image volumes. Each has a snapshot, which keeps the layers when the image is removed.

use pontoon_runtime::RuntimeError;
use pontoon_runtime::mounts::ImageVolume;
use std::path::PathBuf;

use super::sandbox::Sandbox;
use super::{Inner, blocking, ending, launch, unavailable};
use crate::rootfs;

/// Mounts an image for a sandbox, unless that has happened.
pub(super) async fn mount(
    inner: &Inner,
    sandbox: &Sandbox,
    name: &str,
    image: &str,
) -> Result<PathBuf, RuntimeError> {
    let failed = |error| unavailable(name, error);
    let volume = ImageVolume::make(&sandbox.directory.volumes(), name).map_err(failed)?;
    let (root, key) = (volume.root(), key(sandbox, &volume));
    if volume.is_mounted() {
        return Ok(root);
    }
    let image = inner.images.find(image).await?;
    // An interrupted attempt may have left one.
    let removed = ending::remove_snapshot(inner, &key).await;
    removed.map_err(|error| error.unavailable(name))?;
    let mounts = launch::snapshot(inner, &key, &image).await?;
    let layers: Vec<PathBuf> = match rootfs::lower_directories(&mounts) {
        Some(layers) => layers.into_iter().map(PathBuf::from).collect(),
        None => mounts
            .iter()
            .map(|bind| PathBuf::from(&bind.source))
            .collect(),
    };
    blocking(move || volume.mount(&layers, ""))
        .await?
        .map_err(failed)?;
    Ok(root)
}

/// Removes the snapshots of a sandbox in which nothing runs.
pub(super) async fn release(inner: &Inner, sandbox: &Sandbox) -> Result<(), RuntimeError> {
    for volume in ImageVolume::all(&sandbox.directory.volumes()) {
        let removed = ending::remove_snapshot(inner, &key(sandbox, &volume)).await;
        removed.map_err(|error| error.unavailable(&volume.name))?;
    }
    Ok(())
}

fn key(sandbox: &Sandbox, volume: &ImageVolume) -> String {
    format!("{}_volume_{}", sandbox.id, volume.name)
}
