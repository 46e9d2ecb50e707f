//! Moves a silent link to a new connection. TCP doubles its pauses, so after an outage of seven seconds
//! the old one would stay silent until the lease is over.

use super::Term;
use super::link::{Link, LinkError};
use super::peer::PeerError;
use super::state::{Stage, State};
use crate::transport::{self, Greeting, Outgoing, Resumption};
use std::time::Instant;
use tokio::time::{sleep, timeout};

/// Carries the link's requests until it fails. `greeting` has the ticket of the admission, if the
/// replica gives such.
pub(super) async fn carry(
    term: &Term<'_>,
    (leg, node): (usize, &str),
    link: &Link,
    mut stream: Outgoing,
    mut greeting: Greeting,
) -> Result<(), PeerError> {
    // The writes of a resync must not be repeated after later ones.
    let (timing, can_resume) = (term.context.timing, greeting.resumes.is_some());
    let is_due = |state: &State| {
        let is_silent = link.is_silent(&timing, Instant::now());
        (can_resume && is_silent && state.peers[leg].stage == Stage::InSync).then_some(())
    };
    let redial = async || loop {
        term.until(is_due).await;
        // The kernel too repeats its first packet only after seconds.
        let (patience, began) = (timing.silence / 6, Instant::now());
        let orders = term.context.orders();
        let connected = timeout(timing.silence, transport::connect(&orders, node, patience));
        match Box::pin(connected).await {
            Ok(Ok(stream)) if is_due(&term.state.borrow()).is_some() => return (stream, began),
            _ => sleep(patience.saturating_sub(began.elapsed())).await,
        }
    };
    loop {
        let (mut fresh, mut began) = tokio::select! {
            biased;
            ended = link.drive(stream) => return Ok(ended?),
            fresh = redial() => fresh,
        };
        loop {
            if let Some(Resumption { attempt, .. }) = &mut greeting.resumes {
                *attempt += 1;
            }
            if let Ok(Ok(answer)) = timeout(timing.silence, greeting.ask(&mut fresh)).await {
                answer?;
                break;
            }
            (fresh, began) = tokio::select! {
                biased;
                () = link.closed() => return Err(LinkError::Closed.into()),
                fresh = redial() => fresh,
            };
        }
        link.resume(began);
        stream = fresh;
    }
}
