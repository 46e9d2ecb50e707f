//! Logs in the places where log collectors look: `pods/` and `containers/` below /var/log.
//!
//! A collector in a pod sees only that directory, so the files themselves are there. The pod's log
//! directory below the agent's own is a link to them. That link is made first and removed last: it
//! says what belongs to this agent, and what to a kubelet or another agent on the machine.

use pontoon_runtime::PodIdentity;
use sha2::{Digest as _, Sha256};
use std::io;
use std::path::{Path, PathBuf};
use tokio::fs;

/// The longest name of a file, less the ending `.log`.
const STEM_BYTES: usize = 251;

/// Makes `own`, the log directory of a pod, lead to a directory below `root`. A pod that has logs
/// already keeps them where they are.
pub(crate) async fn make(root: &Path, own: &Path) -> io::Result<()> {
    let (Some(parent), Some(name)) = (own.parent(), own.file_name()) else {
        return Err(io::ErrorKind::InvalidInput.into());
    };
    for directory in [parent, &root.join("pods")] {
        fs::create_dir_all(directory).await?;
    }
    let linked = fs::symlink(root.join("pods").join(name), own).await;
    unless(io::ErrorKind::AlreadyExists, linked)?;
    let made = ensure(own).await;
    if made.is_err() {
        fs::remove_file(own).await?;
    }
    made
}

/// Makes the directory that `own` is or leads to. Somebody may have emptied /var/log.
pub(crate) async fn ensure(own: &Path) -> io::Result<()> {
    let Some((published, links)) = places(own).await else {
        return fs::create_dir_all(own).await;
    };
    fs::create_dir_all(links).await?;
    // Logs may hold secrets, and every user can enter /var/log.
    fs::DirBuilder::new()
        .recursive(true)
        .mode(0o750)
        .create(published)
        .await
}

/// Names the log of one attempt as kubelet does: `POD_NAMESPACE_CONTAINER-ID.log`. Collectors expect
/// an id of 64 hexadecimal digits, which not every runtime has.
pub(crate) async fn link(
    own: &Path,
    pod: &PodIdentity,
    container: &str,
    attempt: u32,
) -> io::Result<()> {
    let Some((published, links)) = places(own).await else {
        return Ok(());
    };
    let id = hex::encode(Sha256::digest(format!("{}/{container}/{attempt}", pod.uid)));
    let stem = format!("{}_{}_{container}-{id}", pod.name, pod.namespace);
    let log = crate::pods::container::log_path(&published, container, attempt);
    let linked = fs::symlink(log, links.join(format!("{stem:.STEM_BYTES$}.log"))).await;
    unless(io::ErrorKind::AlreadyExists, linked)
}

/// Removes the link to the log of one attempt.
pub(crate) async fn unlink(own: &Path, container: &str, attempt: u32) -> io::Result<()> {
    let Some((published, links)) = places(own).await else {
        return Ok(());
    };
    remove_links(
        &links,
        &crate::pods::container::log_path(&published, container, attempt),
    )
    .await
}

/// Removes the logs of a pod, wherever they are.
pub(crate) async fn remove(own: &Path) -> io::Result<()> {
    if let Some((published, links)) = places(own).await {
        unless(
            io::ErrorKind::NotFound,
            remove_links(&links, &published).await,
        )?;
        remove_tree(published).await?;
    }
    remove_tree(own.to_owned()).await
}

async fn remove_tree(path: PathBuf) -> io::Result<()> {
    tokio::task::spawn_blocking(move || pontoon_runtime::tree::remove(&path)).await?
}

/// The pod's directory in `pods/`, and `containers/`. `None` when its logs are not published.
async fn places(own: &Path) -> Option<(PathBuf, PathBuf)> {
    let published = fs::read_link(own).await.ok()?;
    let links = published.parent()?.with_file_name("containers");
    (published.file_name() == own.file_name()).then_some((published, links))
}

async fn remove_links(links: &Path, below: &Path) -> io::Result<()> {
    let mut entries = fs::read_dir(links).await?;
    while let Some(entry) = entries.next_entry().await? {
        let target = fs::read_link(entry.path()).await;
        if target.is_ok_and(|target| target.starts_with(below)) {
            unless(io::ErrorKind::NotFound, fs::remove_file(entry.path()).await)?;
        }
    }
    Ok(())
}

fn unless(harmless: io::ErrorKind, result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if error.kind() == harmless => Ok(()),
        other => other,
    }
}
