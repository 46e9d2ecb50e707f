//! Compares all replicas regularly. What one disk cannot read is written again. Another difference is
//! reported and not repaired, because nothing tells which replica is right.

use super::comparison::Comparison;
use super::peer::PeerError;
use super::state::State;
use super::{Term, TermError};
use crate::chunks::Chunks;
use crate::limits::{DIGEST_CHUNKS_COUNT, SCRUB_DELAY};
use pontoon_replication::internal::Scrub;
use pontoon_world::World;
use std::time::Instant;
use tokio::time::sleep;

/// A term that follows an unclean stop has one, whenever the last was.
pub(super) async fn keep(term: &Term<'_>, mut is_due: bool) -> Result<(), TermError> {
    let (disk, period) = (&term.context.disk, term.context.timing.scrub);
    let now = || World::real().now().as_second();
    loop {
        sleep(period.min(SCRUB_DELAY)).await;
        let last = disk.shared.lock().scrub;
        is_due |= last.is_none_or(|it| now().abs_diff(it.ended) >= period.as_secs());
        if is_due && let Ok(mismatched_bytes) = compare(term).await {
            let scrub = Scrub {
                ended: now(),
                mismatched_bytes,
            };
            disk.run(move |it| it.record_scrub(scrub)).await?;
            is_due = false;
        }
    }
}

/// One for each replica, once all are in sync. A leg without a node has none.
fn comparisons<'a>(term: &'a Term<'a>, state: &State) -> Option<Vec<Comparison<'a>>> {
    let peers = state.peers.iter().enumerate();
    let all = peers.filter(|it| it.1.node.is_some()).map(|(leg, peer)| {
        let (link, bytes) = (peer.synced_link()?.clone(), state.bytes);
        Some(Comparison {
            term,
            leg,
            link,
            bytes,
        })
    });
    all.collect::<Option<Vec<_>>>().filter(|it| !it.is_empty())
}

async fn compare(term: &Term<'_>) -> Result<u64, PeerError> {
    let all = term.until(|state| comparisons(term, state)).await;
    let (bytes, mut mismatched) = (all[0].bytes, Chunks::default());
    for range in Chunks::all(bytes).ranges(DIGEST_CHUNKS_COUNT, bytes) {
        let (began, mut chunks) = (Instant::now(), Chunks::default());
        chunks.mark(range);
        for comparison in &all {
            let mut found = comparison.verify(&chunks).await?;
            if !found.unreadable_here.is_empty() {
                for chunk in found.unreadable_here.ranges(1, bytes) {
                    comparison.with_peer(|_| ())?;
                    term.or_end(term.with_array(|it| it.read(chunk)).await)
                        .await;
                }
                found = comparison.verify(&chunks).await?;
            }
            if !found.unreadable_there.is_empty() {
                comparison.with_peer(|peer| {
                    peer.dirty.add(&found.unreadable_there);
                    peer.disconnect();
                })?;
                return Err(PeerError::Differs);
            }
            mismatched.add(&found.all);
        }
        // It leaves half of the disks and the processor to others.
        sleep(began.elapsed()).await;
    }
    Ok(mismatched.bytes())
}
