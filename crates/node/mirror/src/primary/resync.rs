//! Brings a replica up to date while pods write, a few chunks at a time. Digests find what differs,
//! and confirm its copy.
//!
//! A copy leaves out the sectors that the leg has sent since the last drain. All earlier writes are
//! in the local image, and all later ones follow the copy on the same link.

use super::comparison::Comparison;
use super::link::LinkError;
use super::peer::PeerError;
use super::state::Stage;
use crate::chunks::{Chunks, Coverage};
use crate::image::is_unreadable;
use crate::limits::{
    COPY_REQUESTS_COUNT, COPY_ROUNDS_COUNT, COVERAGE_BYTES, DIGEST_CHUNKS_COUNT, REQUEST_BYTES,
    TICK,
};
use crate::wire::Request;
use bytes::Bytes;
use futures::future::join_all;
use std::ops::Range;
use std::time::Instant;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

struct Resync<'a> {
    comparison: &'a Comparison<'a>,
    /// How many writes of the copy may be ahead of a ping or of a pod's write.
    window: usize,
}

/// Works off the chunks that remain of the peer's repair.
pub(super) async fn run(comparison: &Comparison<'_>) -> Result<(), PeerError> {
    let term = comparison.term;
    // A write that the replica has missed may still be on its way to the local image.
    comparison.drain().await?;
    let remaining = comparison.with_peer(|it| it.repair.as_ref().map(|it| it.remaining.clone()))?;
    let mut resync = Resync {
        comparison,
        window: 1,
    };
    let remaining = remaining.unwrap_or_default();
    for range in remaining.ranges(DIGEST_CHUNKS_COUNT, comparison.bytes) {
        let (began, writes) = (Instant::now(), term.state.borrow().writes);
        resync.repair(range).await?;
        // Pods that write have the disks and the link to themselves for half of the time.
        if term.state.borrow().writes != writes {
            sleep(began.elapsed()).await;
        }
    }
    comparison.with_peer(|it| (it.stage, it.coverage) = (Stage::Copied, None))?;
    term.update(|_| ());
    Ok(())
}

impl Resync<'_> {
    async fn repair(&mut self, range: Range<u64>) -> Result<(), PeerError> {
        let (comparison, mut chunks) = (self.comparison, Chunks::default());
        chunks.mark(range);
        let mut differing = comparison.sample(&chunks).await?.all;
        for _ in 0..COPY_ROUNDS_COUNT {
            for chunk in differing.ranges(1, comparison.bytes) {
                self.copy(chunk).await?;
            }
            differing = comparison.verify(&differing).await?.all;
        }
        chunks.remove(&differing);
        comparison.with_peer(|it| it.advance(&chunks))?;
        comparison.term.update(|_| ());
        differing.is_empty().then_some(()).ok_or(PeerError::Differs)
    }

    async fn copy(&mut self, chunk: Range<u64>) -> Result<(), PeerError> {
        let comparison = self.comparison;
        self.cover(&chunk).await?;
        let data = self.read(chunk.clone()).await?;
        let mut pieces = chunk.clone().step_by(REQUEST_BYTES as usize).peekable();
        while pieces.peek().is_some() {
            let (began, mut calls) = (Instant::now(), Vec::new());
            while calls.len() < self.window
                && let Some(start) = pieces.next()
            {
                let piece = start..chunk.end.min(start + u64::from(REQUEST_BYTES));
                let gaps = comparison.with_peer(|it| Some(it.coverage.as_ref()?.gaps(piece)))?;
                calls.extend(gaps.ok_or(LinkError::Closed)?.into_iter().map(|gap| {
                    let [start, end] = [gap.start, gap.end].map(|it| (it - chunk.start) as usize);
                    comparison.link.call(Request::Write {
                        offset: gap.start,
                        data: data.slice(start..end),
                        is_fua: false,
                    })
                }));
            }
            if join_all(calls).await.contains(&None) {
                return Err(LinkError::Closed.into());
            }
            // A slow link or processor gets one request at a time.
            self.window = match began.elapsed() < TICK / 4 {
                true => COPY_REQUESTS_COUNT.min(2 * self.window),
                false => 1,
            };
        }
        comparison.term.state.borrow_mut().resynced_bytes += chunk.end - chunk.start;
        Ok(())
    }

    /// Has the leg note its writes to this chunk, and to many that follow.
    async fn cover(&self, chunk: &Range<u64>) -> Result<(), PeerError> {
        let comparison = self.comparison;
        let span = chunk.start..comparison.bytes.min(chunk.start + COVERAGE_BYTES);
        let is_new = comparison.with_peer(|peer| {
            let is_new = peer.coverage.as_ref().is_none_or(|it| !it.spans(chunk));
            if is_new {
                peer.coverage = Some(Coverage::new(span));
            }
            is_new
        })?;
        match is_new {
            true => comparison.drain().await,
            false => Ok(()),
        }
    }

    /// What the local disk cannot read comes from a current replica, or that replica takes over.
    async fn read(&self, chunk: Range<u64>) -> Result<Bytes, PeerError> {
        let (term, range) = (self.comparison.term, chunk.clone());
        let image = term.context.disk.image.clone();
        let error = match spawn_blocking(move || image.read(range)).await {
            Ok(Ok(data)) => return Ok(data),
            Ok(Err(error)) if is_unreadable(&error) => error,
            Ok(Err(error)) => return Err(PeerError::Resync(error)),
            Err(panic) => return Err(PeerError::Resync(panic.into())),
        };
        let (has_copy, has_successor) = {
            let state = term.state.borrow();
            (state.synced_link().is_some(), state.has_successor())
        };
        if has_copy {
            let healed = term.with_array(|it| it.read(chunk)).await;
            Ok(term.or_end(healed).await)
        } else if has_successor {
            term.or_end(Err(error)).await
        } else {
            Err(PeerError::Unreadable(chunk.start))
        }
    }
}
