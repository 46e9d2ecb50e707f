//! Image volumes. Docker gives the files of an image only as an archive of a container, so each
//! volume is a copy.

use http_body_util::BodyExt;
use pontoon_runtime::mounts::ImageVolume;
use pontoon_runtime::{RuntimeError, SandboxId};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::{fs, io};
use tokio::io::AsyncWriteExt;

use super::{Inner, driver, state, unavailable};
use crate::daemon::{CallError, Daemon, Removal};
use crate::spec;

/// Copies an image for a sandbox, unless that has happened.
pub(super) async fn copy(
    inner: &Inner,
    sandbox: &SandboxId,
    name: &str,
    image: &str,
) -> Result<PathBuf, RuntimeError> {
    let volume = ImageVolume::make(&directory(inner, sandbox), name);
    let volume = volume.map_err(|error| unavailable(name, error))?;
    let root = volume.root();
    if root.exists() {
        return Ok(root);
    }
    let image = inner.images.find(image).await?;
    let (daemon, reader) = (&inner.daemon, reader(sandbox, &volume));
    let body = spec::for_reading(&inner.instance, image.id.as_str());
    daemon.create(&reader, &body, Removal::Forced).await?;
    let archive = volume.directory.join("files.tar");
    export(daemon, &reader, &archive).await?;
    daemon.remove(&reader, Removal::Forced).await?;
    state::work_in(&root, move |root| unpack(&archive, root)).await?;
    Ok(root)
}

/// Removes the copies of a sandbox in which nothing runs.
pub(super) async fn release(inner: &Inner, sandbox: &SandboxId) -> Result<(), RuntimeError> {
    let directory = directory(inner, sandbox);
    for volume in ImageVolume::all(&directory) {
        inner
            .daemon
            .remove(&reader(sandbox, &volume), Removal::Forced)
            .await?;
    }
    driver::remove_directory(&directory).await
}

fn directory(inner: &Inner, sandbox: &SandboxId) -> PathBuf {
    inner
        .directory
        .with_file_name("volumes")
        .join(sandbox.as_str())
}

/// The container that is exported. With the prefix of the others, it would be removed as a stray.
fn reader(sandbox: &SandboxId, volume: &ImageVolume) -> String {
    format!("volume-{}_{sandbox}", volume.name)
}

async fn export(daemon: &Daemon, container: &str, to: &Path) -> Result<(), RuntimeError> {
    let failed = |error| unavailable(to.display(), error);
    let mut file = tokio::fs::File::create(to).await.map_err(failed)?;
    let mut body = daemon
        .download(&format!("/containers/{container}/export"))
        .await?;
    loop {
        let next = async { body.frame().await.transpose().map_err(CallError::gone) };
        let Some(frame) = daemon.call(next).await? else {
            return file.flush().await.map_err(failed);
        };
        file.write_all(&frame.into_data().unwrap_or_default())
            .await
            .map_err(failed)?;
    }
}

/// The root appears whole or not at all. `tar` writes nothing outside of it, and makes no devices.
fn unpack(file: &Path, root: &Path) -> io::Result<()> {
    let unfinished = root.with_extension("new");
    if unfinished.exists() {
        fs::remove_dir_all(&unfinished)?;
    }
    let mut archive = tar::Archive::new(io::BufReader::new(fs::File::open(file)?));
    archive.set_preserve_ownerships(true);
    archive.unpack(&unfinished)?;
    fs::set_permissions(&unfinished, fs::Permissions::from_mode(0o755))?;
    fs::remove_file(file)?;
    fs::rename(unfinished, root)
}
