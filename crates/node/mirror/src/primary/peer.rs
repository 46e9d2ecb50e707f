//! Keeps the replica of one leg connected.

use super::comparison::Comparison;
use super::link::{Link, LinkError};
use super::state::{Repair, Stage, State};
use super::{Term, TermError, checkpoint, resumption, resync};
use crate::chunks::Chunks;
use crate::limits::{RECONCILE_BYTES, RECONNECT_MAX, TICK};
use crate::transport::{self, Greeting, Outgoing, Rejection, Resumption, Welcome};
use pontoon_replication::internal::{Admission, Hello, Refusal};
use std::io;
use std::rc::Rc;
use std::time::Instant;
use tokio::time::{sleep, timeout};

/// Why a replica is not connected.
#[derive(Debug, thiserror::Error)]
pub(super) enum PeerError {
    #[error("the primary cannot reach it on the kubelet port: {0}")]
    Unreachable(#[from] io::Error),
    #[error(transparent)]
    Rejected(#[from] Rejection),
    #[error(transparent)]
    Link(#[from] LinkError),
    #[error("the primary cannot resync it: {0}")]
    Resync(io::Error),
    #[error("its image still differs after the resync; check its disk")]
    Differs,
    #[error(
        "the primary's disk cannot read the MiB at byte {0} of the volume, and no other replica is current; restore a backup, or switch the primary off and promote an untouched replica by force"
    )]
    Unreadable(u64),
    #[error("too much was in flight to compare it before the first write")]
    TooBusy,
    #[error("the volume has changed during the greeting")]
    Overtaken,
}

/// It never ends.
pub(super) async fn keep(term: &Term<'_>, leg: usize) -> Result<(), TermError> {
    let mut pause = TICK / 2;
    loop {
        let due = |state: &State| {
            let node = state.peers[leg].node.clone();
            node.filter(|_| state.may_greet(leg, Instant::now()))
        };
        let node = term.until(due).await;
        let Err(error) = Box::pin(session(term, leg, &node)).await else {
            continue;
        };
        pause = match error {
            PeerError::Link(_) | PeerError::Overtaken | PeerError::TooBusy => TICK,
            PeerError::Resync(_) | PeerError::Differs | PeerError::Unreadable(_) => {
                term.context.timing.stall
            }
            _ => RECONNECT_MAX.min(pause * 5 / 4),
        };
        term.update(|state| {
            if matches!(error, PeerError::Rejected(_)) {
                state.pass_turn(leg, Instant::now());
            }
            let peer = &mut state.peers[leg];
            peer.disconnect();
            match error {
                PeerError::Link(LinkError::Failed) | PeerError::Rejected(Rejection::Fault(_)) => {
                    (peer.baseline, peer.has_whole_term, peer.can_stay) = (None, false, false);
                }
                PeerError::TooBusy
                | PeerError::Rejected(Rejection::Refused(Refusal::StillCurrent)) => {
                    peer.can_stay = false;
                }
                _ => {}
            }
            peer.error = Some(error);
        });
        sleep(pause).await;
    }
}

async fn session(term: &Term<'_>, leg: usize, node: &str) -> Result<(), PeerError> {
    let began = Instant::now();
    let greeted = timeout(
        term.context.timing.silence,
        Box::pin(greet(term, leg, node)),
    )
    .await;
    let (stream, mut greeting, welcome) = greeted.map_err(|_| LinkError::Closed)??;
    let link = Rc::new(Link::new(began));
    term.update(|state| {
        let peer = &state.peers[leg];
        let is_same = peer.node.as_deref() == Some(node)
            && peer.baseline == greeting.hello.baseline
            && (peer.has_whole_term || greeting.hello.former.is_none())
            && state.membership.config().bytes == greeting.bytes;
        if !is_same {
            return Err(PeerError::Overtaken);
        }
        attach(state, leg, &link, &greeting.hello, welcome)
    })?;
    let ticket = term.state.borrow().peers[leg].ticket;
    greeting.resumes = ticket.map(|ticket| Resumption { ticket, attempt: 0 });
    greeting.bitmap = None;
    let carrying = resumption::carry(term, (leg, node), &link, stream, greeting);
    tokio::try_join!(biased; carrying, join(term, leg, &link)).map(drop)
}

async fn greet(
    term: &Term<'_>,
    leg: usize,
    node: &str,
) -> Result<(Outgoing, Greeting, Welcome), PeerError> {
    let orders = term.context.orders();
    let mut stream = transport::connect(&orders, node, term.context.timing.silence).await?;
    let greeting = {
        let (mut state, now) = (term.state.borrow_mut(), Instant::now());
        if !state.may_greet(leg, now) {
            return Err(PeerError::Overtaken);
        }
        let is_required = state.requires(leg);
        if !is_required {
            state.take_turn(node, now);
        }
        let peer = &state.peers[leg];
        let (former, bitmap) = state.former.clone().filter(|_| peer.has_whole_term).unzip();
        Greeting {
            volume: orders.volume.clone(),
            bytes: state.membership.config().bytes,
            hello: Hello {
                position: state.begun,
                baseline: peer.baseline,
                is_pristine: state.is_pristine,
                former,
                is_required,
            },
            takes_tickets: true,
            bitmap,
            resumes: None,
        }
    };
    let welcome = greeting.ask(&mut stream).await??;
    Ok((stream, greeting, welcome))
}

/// From here on the replica gets every write. Its repair has the chunks in which it may differ.
fn attach(
    state: &mut State,
    leg: usize,
    link: &Rc<Link>,
    hello: &Hello,
    welcome: Welcome,
) -> Result<(), PeerError> {
    let (admission, ticket, bitmap) = match welcome {
        Welcome::Full {
            admission,
            ticket,
            bitmap,
        } => (admission, Some(ticket), bitmap),
        Welcome::Plain(admission) => (admission, None, None),
    };
    let (is_required, size) = (state.requires(leg), state.membership.config().bytes);
    let peer = &mut state.peers[leg];
    if admission == Admission::InSync {
        (peer.baseline, peer.has_whole_term) = (Some(hello.position), false);
    }
    let mut suspects = match (admission, bitmap) {
        (Admission::InSync, _) if state.is_pristine => Chunks::default(),
        (Admission::Reconcile, Some(bitmap)) if is_required => bitmap.chunks(size),
        (Admission::Bitmap, Some(bitmap)) if !is_required => bitmap.chunks(size),
        (Admission::Incremental, _) if !is_required => peer.unconfirmed.clone(),
        (Admission::Compare, _) if !is_required => Chunks::all(size),
        _ => return Err(PeerError::Overtaken),
    };
    suspects.add(&peer.dirty);
    if admission == Admission::Reconcile && suspects.bytes() > RECONCILE_BYTES {
        return Err(PeerError::TooBusy);
    }
    let is_continued = (ticket.zip(peer.ticket)).is_some_and(|(new, old)| new.continues(old));
    if admission == Admission::InSync {
        peer.repair = None;
    } else if !is_continued || peer.repair.is_none() {
        let is_full = admission == Admission::Compare;
        peer.baseline = peer.baseline.filter(|_| !is_full);
        peer.repair = Some(Repair {
            remaining: suspects,
            done_bytes: 0,
            is_full,
        });
    }
    peer.stage = (peer.repair.as_ref()).map_or(Stage::InSync, |_| Stage::Resyncing);
    peer.is_reconciling = admission == Admission::Reconcile;
    (peer.link, peer.ticket) = (Some(link.clone()), ticket);
    (peer.sent_bitmap, peer.error) = (0, None);
    Ok(())
}

/// Makes the images equal. The next checkpoint confirms a resync.
async fn join(term: &Term<'_>, leg: usize, link: &Rc<Link>) -> Result<(), PeerError> {
    let (stage, is_reconciling) = {
        let peer = &term.state.borrow().peers[leg];
        (peer.stage, peer.is_reconciling)
    };
    if stage != Stage::Resyncing {
        return Ok(());
    }
    // The array does not grow during a reconciliation.
    let grown = |state: &State| {
        (is_reconciling || state.bytes >= state.membership.config().bytes).then_some(state.bytes)
    };
    let comparison = Comparison {
        term,
        leg,
        link: link.clone(),
        bytes: term.until(grown).await,
    };
    resync::run(&comparison).await?;
    if is_reconciling {
        let position = term.state.borrow().begun;
        let sent = checkpoint::send(term, leg, position, false).await;
        sent.ok_or(LinkError::Closed)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::control::Timing;
    use crate::disk::Promotion;
    use crate::limits::CHUNK_BYTES;
    use crate::transport::Ticket;
    use pontoon_replication::internal::{Config, Epoch, Incarnation, Position};

    #[test]
    fn a_resync_keeps_its_progress_unless_the_replica_has_had_a_fault() {
        let mut config = Config::first("a", 2, Epoch(1));
        config.replicas.insert("b".into());
        config.bytes = 8 * CHUNK_BYTES;
        let (position, now) = (Position::default(), Instant::now());
        let promotion = Promotion {
            config,
            position,
            clean: None,
            former: None,
            predecessor: None,
        };
        let mut state = State::new(promotion, Timing::PRODUCTION, now);
        let hello = Hello {
            position,
            baseline: None,
            is_pristine: false,
            former: None,
            is_required: false,
        };
        for (admissions, faults, remaining) in [(1, 0, 8), (2, 0, 5), (3, 1, 8)] {
            let welcome = Welcome::Full {
                admission: Admission::Compare,
                ticket: Ticket {
                    incarnation: Incarnation(1),
                    faults,
                    admissions,
                },
                bitmap: None,
            };
            attach(&mut state, 0, &Rc::new(Link::new(now)), &hello, welcome).unwrap();
            let peer = &mut state.peers[0];
            let left = peer.repair.as_ref().unwrap().remaining.bytes();
            assert_eq!(left, remaining * CHUNK_BYTES);
            peer.advance(&Chunks::all(3 * CHUNK_BYTES));
            peer.disconnect();
        }
    }
}
