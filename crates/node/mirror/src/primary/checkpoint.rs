//! The steps of a term that must not overlap: checkpoints, growth and the clean stop.

use super::state::{Stage, State};
use super::{Term, TermError};
use crate::disk::Files;
use crate::kernel::Array;
use crate::limits::CHECKPOINT_PERIOD;
use crate::wire::Request;
use futures::future::join_all;
use pontoon_replication::internal::{Phase, Position};
use std::io;
use std::time::Instant;

/// Succeeds after a clean stop.
pub(super) async fn keep(term: &Term<'_>) -> Result<(), TermError> {
    let (mut covered, mut due) = (0, Instant::now());
    loop {
        let look = |state: &State| {
            let config = state.membership.config();
            let growth = Some(config.bytes).filter(|it| *it > state.bytes);
            let has_newcomer = state.peers.iter().any(|it| it.stage == Stage::Copied);
            state.membership.is_complete().then_some((
                config.phase,
                growth,
                has_newcomer,
                state.writes,
            ))
        };
        let (phase, growth, has_newcomer, writes) = term.until(look).await;
        let should_stop = phase == Phase::Stopping || term.context.dismissed.get().is_some();
        if should_stop && term.with_array(Array::try_stop).await? {
            return Ok(take(term, true).await?);
        }
        if let Some(bytes) = growth {
            grow(term, bytes).await?;
        }
        if has_newcomer || (writes != covered && Instant::now() >= due) {
            take(term, false).await?;
            (covered, due) = (writes, Instant::now() + CHECKPOINT_PERIOD);
        }
        term.changed.notified().await;
    }
}

/// md's bitmap moves to the new end of the image.
async fn grow(term: &Term<'_>, bytes: u64) -> io::Result<()> {
    term.with_array(move |it| it.hold(bytes)).await?;
    let padding = term.context.disk.run(Files::pad).await?;
    let grow = move |array: &Array| {
        array.grow(bytes, padding)?;
        array.add_bitmap(bytes, padding)
    };
    let location = term.with_array(grow).await?;
    term.update(|state| {
        state.bytes = bytes;
        state.intent.locate(location, bytes);
    });
    // Without a bitmap of md, the local disk must have ours before the next write.
    term.context.disk.run(|it| it.require_health()).await?;
    term.with_array(Array::release).await
}

/// The local disk comes first, so a replica that is ahead proves that the primary was rolled back.
async fn take(term: &Term<'_>, is_clean: bool) -> io::Result<()> {
    let (position, legs) = term.update(|state| {
        (state.begun, state.is_pristine) = (state.begun.next(), false);
        state.intent.begin_checkpoint();
        (state.begun, state.peers.len())
    });
    term.context
        .disk
        .run(move |it| it.checkpoint(position, is_clean))
        .await?;
    join_all((0..legs).map(|leg| async move {
        if send(term, leg, position, is_clean).await.is_none() {
            term.excused(leg).await;
        }
    }))
    .await;
    term.update(|state| {
        state.finished = position;
        state.intent.finish_checkpoint(position);
    });
    Ok(())
}

/// `None` if the replica has not confirmed it.
pub(super) async fn send(
    term: &Term<'_>,
    leg: usize,
    position: Position,
    is_clean: bool,
) -> Option<()> {
    let link = {
        let peer = &mut term.state.borrow_mut().peers[leg];
        let is_equal = matches!(peer.stage, Stage::Copied | Stage::InSync);
        let link = peer.link.clone().filter(|_| is_equal)?;
        peer.has_whole_term = false;
        peer.unconfirmed.add(&std::mem::take(&mut peer.dirty));
        link
    };
    link.call(Request::Checkpoint {
        sequence: position.sequence,
        is_clean,
    })
    .await?;
    term.update(|state| {
        let peer = &mut state.peers[leg];
        if peer.has(&link) {
            (peer.baseline, peer.stage) = (Some(position), Stage::InSync);
            (peer.unconfirmed, peer.repair) = Default::default();
            peer.is_reconciling = false;
        }
    });
    Some(())
}
