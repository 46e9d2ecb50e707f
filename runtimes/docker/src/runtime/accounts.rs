//! The groups of the user that a pod names.
//!
//! Docker leaves out the groups of /etc/group when a primary group is given, adds them always when
//! none is, and does not look into volumes. So the files are read here, and Docker gets numbers.

use bollard::query_parameters::DownloadFromContainerOptions;
use futures::{StreamExt, TryStreamExt};
use parking_lot::Mutex;
use pontoon_images::Digest;
use pontoon_runtime::limits::ACCOUNTS_BYTES;
use pontoon_runtime::runc::account::{Account, Accounts};
use pontoon_runtime::runc::volumes;
use pontoon_runtime::{ContainerSpec, RuntimeError};
use std::collections::VecDeque;
use std::io::Read;
use std::path::{Path, PathBuf};

use super::Inner;
use crate::daemon::{CallError, Daemon, Removal};
use crate::limits::{LINKS_COUNT, REMEMBERED_IMAGES};
use crate::spec;

const FILES: [&str; 2] = ["/etc/passwd", "/etc/group"];

/// The [`FILES`] of the images that were read last.
pub(super) type Remembered = Mutex<VecDeque<(Digest, [String; 2])>>;

/// A file of a container.
enum Found {
    Text(String),
    Link(PathBuf),
}

/// The pod's user, if it names one. `name` is free for a container in Docker meanwhile.
pub(super) async fn resolve(
    inner: &Inner,
    name: &str,
    image: &Digest,
    image_user: &str,
    spec: &ContainerSpec,
) -> Result<Option<Account>, RuntimeError> {
    let Some(run_as) = &spec.run_as else {
        return Ok(None);
    };
    let refused = |message| RuntimeError::StartError { message };
    let mut texts = of_image(inner, name, image).await?;
    for (text, file) in texts.iter_mut().zip(FILES) {
        if let Some(covered) = volumes::read(&spec.mounts, Path::new(file)) {
            *text = covered.map_err(|error| refused(format!("volume for {file}: {error}")))?;
        }
    }
    let [users, groups] = &texts;
    let account = Accounts { users, groups }.resolve(Some(run_as), image_user);
    account.map(Some).map_err(refused)
}

async fn of_image(inner: &Inner, name: &str, image: &Digest) -> Result<[String; 2], CallError> {
    if let Some((_, texts)) = inner.accounts.lock().iter().find(|(id, _)| id == image) {
        return Ok(texts.clone());
    }
    let daemon = &inner.daemon;
    let body = spec::for_reading(&inner.instance, image.as_str());
    let id = daemon.create(name, &body, Removal::UnlessRunning).await?.id;
    let texts = [
        read(daemon, &id, FILES[0]).await?,
        read(daemon, &id, FILES[1]).await?,
    ];
    daemon.remove(&id, Removal::Forced).await?;
    let mut remembered = inner.accounts.lock();
    remembered.retain(|(id, _)| id != image);
    remembered.push_front((image.clone(), texts.clone()));
    remembered.truncate(REMEMBERED_IMAGES);
    Ok(texts)
}

/// A file that is not there is empty. Docker resolves each path inside the container.
async fn read(daemon: &Daemon, container: &str, file: &str) -> Result<String, CallError> {
    let client = daemon.ready().await?;
    let mut path = PathBuf::from(file);
    for _ in 0..LINKS_COUNT {
        let options = DownloadFromContainerOptions {
            path: path.to_string_lossy().into_owned(),
        };
        let mut chunks = client
            .download_from_container(container, Some(options))
            .boxed();
        let mut archive = Vec::new();
        while (archive.len() as u64) < ACCOUNTS_BYTES {
            match daemon.call(chunks.try_next()).await {
                Ok(Some(chunk)) => archive.extend_from_slice(&chunk),
                Ok(None) | Err(CallError::Absent(_)) => break,
                Err(error) => return Err(error),
            }
        }
        match first_of(&archive) {
            Some(Found::Text(text)) => return Ok(text),
            Some(Found::Link(target)) => path.set_file_name(target),
            None => break,
        }
    }
    Ok(String::new())
}

fn first_of(archive: &[u8]) -> Option<Found> {
    let mut archive = tar::Archive::new(archive);
    let mut entry = archive.entries().ok()?.next()?.ok()?;
    if let Some(target) = entry.link_name().ok()? {
        return Some(Found::Link(target.into_owned()));
    }
    let mut bytes = Vec::new();
    entry.read_to_end(&mut bytes).ok()?;
    Some(Found::Text(String::from_utf8_lossy(&bytes).into_owned()))
}
