//! Sends a pod's last writes to its NFS servers.
//!
//! Neither the end of a process nor an unmount sends what was written through `mmap`. The kernel
//! would send it later, over the writes of the pod's replacement on another node.

use super::{SHARES, Share};
use crate::files::blocking;
use crate::limits::NFS_WAIT;
use std::io::{self, Error};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use tokio::process::{Child, Command};
use tokio::sync::Mutex;
use tokio::time::timeout;

/// A process and not a thread, since no signal ends the wait for a write. Where root may not open
/// a share, it flushes all file systems.
const SYNC: &str = r#"sync -f "$@" || sync"#;

/// The flush of one pod's writable shares. One that takes long goes on between attempts.
#[derive(Default)]
pub(crate) struct Flush(Mutex<Option<Child>>);

impl Flush {
    /// Waits for [`NFS_WAIT`] at most. `shares` are those of the pod in `home`.
    pub(crate) async fn wait(&self, home: &Path, shares: &[Share<'_>]) -> io::Result<()> {
        let mut running = self.0.lock().await;
        let directory = home.join(SHARES);
        let mut points = blocking(move || pontoon_runtime::mounts::below(&directory)).await?;
        let share_at = |point: &Path| shares.iter().find(|it| point.ends_with(it.volume));
        points.retain(|point| share_at(point).is_none_or(|it| !it.is_read_only));
        if points.is_empty() {
            return Ok(());
        }
        let child = match &mut *running {
            Some(child) => child,
            None => running.insert(start(&points)?),
        };
        let Ok(status) = timeout(NFS_WAIT, child.wait()).await else {
            let known = points.iter().filter_map(|point| share_at(point));
            let names = known.map(|it| format!(" {}:{}", it.source.server, it.source.path));
            return Err(Error::other(format!(
                "NFS has not confirmed the pod's writes in {NFS_WAIT:?}:{}",
                String::from_iter(names)
            )));
        };
        *running = None;
        match status? {
            status if status.success() => Ok(()),
            status => Err(Error::other(format!("sync has ended with {status}"))),
        }
    }
}

fn start(points: &[PathBuf]) -> io::Result<Child> {
    Command::new("sh")
        .args(["-c", SYNC, "sh"])
        .args(points)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .map_err(|error| Error::other(format!("sync cannot be run: {error}")))
}
