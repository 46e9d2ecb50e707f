//! The port through which a runtime's pulls reach other nodes (ADR 50).

use async_trait::async_trait;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde::{Deserialize, Serialize};
use std::any::Any;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout};

use super::loaded::{ImageArchive, LoadedImages};

/// The grant of an image that needs no login.
pub const ANONYMOUS: &str = "anonymous";

/// A peer that makes no progress for so long is left. Another source is usually at hand.
pub const PEER_STALL: Duration = Duration::from_secs(2);

/// The same for a transfer that another source would begin from nothing. TCP repeats a lost packet
/// several times in it.
const LONGEST_STALL: Duration = Duration::from_secs(10);

/// Less than this is no progress, so a peer cannot hold a pull with a trickle.
const PROGRESS_BYTES: usize = 16 << 10;

tokio::task_local! {
    static NEEDS_REGISTRY: ();
}

/// An image from a registry that this node can give to others.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PulledImage {
    /// In its normal form.
    pub name: String,
    /// What the name leads to.
    pub digest: String,
    /// Hashes of the logins that may have it, or [`ANONYMOUS`].
    pub grants: Vec<String>,
    /// Whether the registry itself told this node the digest.
    pub is_resolved: bool,
}

/// Where the cluster has an image.
#[derive(Default)]
pub struct Location {
    /// What the name leads to.
    pub digest: String,
    /// The grant that the holders accept.
    pub grant: String,
    /// The nodes on whose word the digest was chosen.
    pub witnesses: Vec<String>,
    /// In the order to try them.
    pub holders: Vec<Arc<dyn BlobSource>>,
    /// While it lives, other nodes wait for this one to download the image.
    pub claim: Option<Box<dyn Any + Send + Sync>>,
}

/// One image on another node. Nothing that it sends is trusted.
#[async_trait]
pub trait BlobSource: Send + Sync {
    /// The node's name.
    fn node(&self) -> &str;

    /// A blob from `offset` to its end.
    async fn read(&self, blob: &str, offset: u64) -> io::Result<ImageArchive>;
}

/// The other nodes. Without a server, each call finds nothing at once.
#[async_trait]
pub trait ImagePeers: Send + Sync {
    /// The holders of an image that these grants open. It waits while another node downloads it.
    /// Without a digest, it gives the one that the name had last.
    async fn locate(&self, name: &str, digest: Option<&str>, grants: Vec<String>) -> Location;

    /// Announces an image, without waiting.
    fn offer(&self, image: PulledImage);

    /// A name was resolved without its registry. No witnesses means this node's own copy.
    fn report_fallback(&self, name: &str, digest: &str, witnesses: &[String]);

    /// Imports the cluster's loaded image of this name, if there is one.
    async fn fetch_loaded(&self, into: &dyn LoadedImages, name: &str);
}

/// Runs a pull that fails if the registry is down, because a person wants its present image.
pub async fn with_registry<T>(pull: impl Future<Output = T>) -> T {
    NEEDS_REGISTRY.scope((), pull).await
}

/// Whether the caller runs in [`with_registry`].
pub fn needs_registry() -> bool {
    NEEDS_REGISTRY.try_with(|()| ()).is_ok()
}

/// The error of a peer that makes no progress.
pub fn stalled() -> io::Error {
    io::Error::new(io::ErrorKind::TimedOut, "it makes no progress")
}

/// Ends with an error when the peer stalls. It has the time `first` to begin, and as long for each later
/// pause, up to ten seconds. The time that the reader spends on its own work does not count.
pub fn until_stalled(parts: ImageArchive, first: Duration) -> ImageArchive {
    let parts = stream::try_unfold(
        (parts, first, 0_usize),
        move |(mut parts, left, bytes)| async move {
            let began = Instant::now();
            let next = timeout(left, parts.try_next()).await;
            let Some(part) = next.map_err(|_| stalled())?? else {
                return Ok::<_, io::Error>(None);
            };
            let state = match bytes + part.len() {
                PROGRESS_BYTES.. => (parts, first.min(LONGEST_STALL), 0),
                bytes => (parts, left.saturating_sub(began.elapsed()), bytes),
            };
            Ok(Some((part, state)))
        },
    );
    parts.boxed()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_trickle_is_a_stall_and_a_slow_peer_is_not() {
        let long = 6 * LONGEST_STALL;
        for (bytes, pause, first, arrives) in [
            (1, PEER_STALL / 3, PEER_STALL, false),
            (PROGRESS_BYTES, PEER_STALL / 3, PEER_STALL, true),
            (PROGRESS_BYTES, 2 * PEER_STALL, long, true),
            (PROGRESS_BYTES, 2 * LONGEST_STALL, long, false),
        ] {
            let parts = stream::iter(0..10).then(move |_| async move {
                tokio::time::sleep(pause).await;
                Ok(bytes::Bytes::from(vec![0_u8; bytes]))
            });
            let read = until_stalled(parts.boxed(), first).try_collect::<Vec<_>>();
            assert_eq!(read.await.is_ok(), arrives);
        }
    }
}
