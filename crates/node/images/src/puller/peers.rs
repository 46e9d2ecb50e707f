//! Other nodes as a source of blobs. A peer that fails once is left for the rest of the pull.

use bytes::{Bytes, BytesMut};
use futures::TryStreamExt as _;
use pontoon_runtime::internal::ImageArchive;
use pontoon_runtime::internal::sharing::{BlobSource, PEER_STALL, stalled, until_stalled};
use std::io;
use std::sync::Arc;
use tokio::time::timeout;

use super::Sources;
use crate::image::Digest;
use crate::library::{Ingest, Library, LibraryError};
use crate::limits::DOCUMENT_BYTES;
use crate::manifest::Descriptor;

#[derive(Debug, thiserror::Error)]
enum PeerError {
    #[error(transparent)]
    Peer(#[from] io::Error),
    #[error(transparent)]
    Library(#[from] LibraryError),
}

impl<L: Library + ?Sized> Sources<'_, L> {
    /// Asks these before any registry.
    pub fn prefer(&self, peers: Vec<Arc<dyn BlobSource>>) {
        *self.peers.lock() = peers;
    }

    pub(super) async fn document_of_peers(&self, digest: &Digest) -> Option<Bytes> {
        while let Some(peer) = self.next_peer() {
            match document(&*peer, digest).await {
                Ok(bytes) => return Some(bytes),
                Err(error) => self.leave(&*peer, &error.into()),
            }
        }
        None
    }

    /// Whether the blob has arrived.
    pub(super) async fn blob_of_peers(&self, blob: &Descriptor) -> Result<bool, LibraryError> {
        while let Some(peer) = self.next_peer() {
            let ingest = self.library.ingest(&blob.digest, blob.size).await?;
            let is_continued = ingest.offset() > 0;
            let mut copied = self.copy(&*peer, blob, ingest).await;
            // The damage may be in what another source sent before.
            if is_continued
                && matches!(
                    copied,
                    Err(PeerError::Library(LibraryError::Damaged { .. }))
                )
            {
                let anew = self.library.ingest(&blob.digest, blob.size).await?;
                copied = self.copy(&*peer, blob, anew).await;
            }
            match copied {
                Ok(()) => return Ok(true),
                Err(PeerError::Library(error @ LibraryError::Node { .. })) => return Err(error),
                Err(error) => self.leave(&*peer, &error),
            }
        }
        Ok(false)
    }

    async fn copy(
        &self,
        peer: &dyn BlobSource,
        blob: &Descriptor,
        mut ingest: Box<dyn Ingest>,
    ) -> Result<(), PeerError> {
        let offset = ingest.offset();
        if offset < blob.size {
            let mut parts = open(peer, &blob.digest, offset).await?;
            while ingest.offset() < blob.size {
                let part = parts.try_next().await?;
                let part = part.ok_or_else(|| io::Error::other("the blob ended early"))?;
                ingest.write(part).await?;
                self.downloads.lock().reached(blob, ingest.offset());
            }
        }
        Ok(ingest.commit().await?)
    }

    fn next_peer(&self) -> Option<Arc<dyn BlobSource>> {
        self.peers.lock().first().cloned()
    }

    fn leave(&self, peer: &dyn BlobSource, error: &PeerError) {
        let node = peer.node();
        tracing::warn!(image = %self.reference, node, %error, "a node fails to send an image");
        self.peers.lock().retain(|it| it.node() != node);
        self.add_peer_failure(format!("node {node}: {error}"));
    }

    /// It becomes part of the error if the pull fails.
    pub fn add_peer_failure(&self, cause: String) {
        self.peer_failures.lock().insert(cause);
    }
}

async fn open(peer: &dyn BlobSource, blob: &Digest, offset: u64) -> io::Result<ImageArchive> {
    let parts = timeout(PEER_STALL, peer.read(blob.as_str(), offset)).await;
    Ok(until_stalled(parts.map_err(|_| stalled())??, PEER_STALL))
}

async fn document(peer: &dyn BlobSource, digest: &Digest) -> io::Result<Bytes> {
    let (mut parts, mut bytes) = (open(peer, digest, 0).await?, BytesMut::new());
    while let Some(part) = parts.try_next().await? {
        bytes.extend_from_slice(&part);
        if bytes.len() as u64 > DOCUMENT_BYTES {
            return Err(io::Error::other("its document is too large"));
        }
    }
    if Digest::of(&bytes) != *digest {
        return Err(io::Error::other("it sent another document than asked"));
    }
    Ok(bytes.freeze())
}
