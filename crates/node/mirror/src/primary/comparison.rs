//! Compares the local image with that of a replica, while pods write.
//!
//! The replica gets every write. So a sector is either written on both sides, or constant on both,
//! and equal digests prove a chunk equal whenever they were taken.

use super::Term;
use super::link::{Link, LinkError};
use super::peer::PeerError;
use super::state::Peer;
use crate::chunks::Chunks;
use crate::digest::{DIGEST_BYTES, UNREADABLE, digests};
use crate::kernel::Array;
use crate::limits::{CHUNK_BYTES, DIGEST_CHUNKS_COUNT};
use crate::wire::Request;
use std::rc::Rc;

pub(super) struct Comparison<'a> {
    pub(super) term: &'a Term<'a>,
    pub(super) leg: usize,
    pub(super) link: Rc<Link>,
    /// The size of the array.
    pub(super) bytes: u64,
}

#[derive(Default)]
pub(super) struct Differences {
    /// It includes those that either disk cannot read.
    pub(super) all: Chunks,
    pub(super) unreadable_here: Chunks,
    pub(super) unreadable_there: Chunks,
}

impl Comparison<'_> {
    /// Fails if the link has ended.
    pub(super) fn with_peer<T>(&self, work: impl FnOnce(&mut Peer) -> T) -> Result<T, PeerError> {
        let peer = &mut self.term.state.borrow_mut().peers[self.leg];
        let result = peer.has(&self.link).then(|| work(peer));
        Ok(result.ok_or(LinkError::Closed)?)
    }

    pub(super) async fn drain(&self) -> Result<(), PeerError> {
        let drained = self.term.with_array(Array::drain).await;
        drained.map_err(PeerError::Resync)
    }

    /// A chunk that is written meanwhile may differ for that moment.
    pub(super) async fn sample(&self, chunks: &Chunks) -> Result<Differences, PeerError> {
        let mut found = Differences::default();
        for range in chunks.ranges(DIGEST_CHUNKS_COUNT, self.bytes) {
            let (offset, length) = (range.start, (range.end - range.start) as u32);
            let theirs = self.link.call(Request::Digests { offset, length });
            let ours = digests(self.term.context.disk.image.clone(), offset, length).await;
            let ours = ours.map_err(PeerError::Resync)?;
            let theirs = theirs.await.ok_or(LinkError::Closed)?;
            let pairs = ours.chunks(DIGEST_BYTES).zip(theirs.chunks(DIGEST_BYTES));
            for (start, (ours, theirs)) in range.step_by(CHUNK_BYTES as usize).zip(pairs) {
                for (holds, set) in [
                    (ours != theirs || ours == UNREADABLE, &mut found.all),
                    (ours == UNREADABLE, &mut found.unreadable_here),
                    (theirs == UNREADABLE, &mut found.unreadable_there),
                ] {
                    if holds {
                        set.mark(start..start + 1);
                    }
                }
            }
        }
        Ok(found)
    }

    /// Leaves out the chunks that are written meanwhile. Only a difference makes pods wait.
    pub(super) async fn verify(&self, chunks: &Chunks) -> Result<Differences, PeerError> {
        let first = self.sample(chunks).await?;
        if first.all.is_empty() {
            return Ok(first);
        }
        self.with_peer(|it| it.touched = Some(Chunks::default()))?;
        self.drain().await?;
        let mut found = self.sample(&first.all).await?;
        self.drain().await?;
        let touched = self.with_peer(|it| it.touched.take())?;
        found.all.remove(&touched.unwrap_or_default());
        Ok(found)
    }
}
