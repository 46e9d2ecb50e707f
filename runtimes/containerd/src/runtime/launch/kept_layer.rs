//! A kept writable layer in the place of a snapshot's own. The snapshot still holds the image.

use pontoon_images::Image;
use pontoon_runtime::internal::KeptLayer;
use pontoon_runtime::{RuntimeError, StartOptions};

use crate::proto::types;
use crate::runtime::{blocking, unavailable};

/// Changes the mounts of a snapshot, if the options ask for it. Returns a warning where it cannot.
pub(super) async fn attach(
    mounts: &mut [types::Mount],
    image: &Image,
    attempt: u32,
    options: &StartOptions,
) -> Result<Option<String>, RuntimeError> {
    let Some(directory) = options.kept_layer.clone() else {
        return Ok(None);
    };
    let Some(overlay) = mounts.iter_mut().find(|it| it.r#type == "overlay") else {
        return Ok(KeptLayer::warning(
            attempt,
            "containerd's snapshotter is not overlayfs",
        ));
    };
    let digest = image.config_digest.to_string();
    let opened = blocking(move || KeptLayer::open(&directory, &digest)).await?;
    let Some(layer) = opened.map_err(|error| unavailable("writable layer", error))? else {
        return Ok(KeptLayer::warning(
            attempt,
            "overlayfs cannot use the data directory",
        ));
    };
    for (name, path) in [("upperdir=", layer.upper), ("workdir=", layer.work)] {
        overlay.options.retain(|it| !it.starts_with(name));
        overlay.options.push(format!("{name}{}", path.display()));
    }
    // A volatile layer cannot be mounted a second time.
    overlay.options.retain(|it| it != "volatile");
    Ok(None)
}
