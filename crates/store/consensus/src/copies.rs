//! Keeps the copies of a large request out of the log while the first is on its way to a quorum.
//!
//! A client sends a slow write again under the same id. `apply` would refuse the copy, but only after
//! it has crossed the narrow link too. So the leader lets it wait for the first.
//!
//! Only speed depends on this. The copy's proposer learns the first one's entry, finds no outcome of
//! its own there, and says that the outcome is unknown. Its caller then finds the request in the view.

use crate::batcher::{Batcher, LeadError};
use crate::durable::At;
use crate::limits::LARGE_REQUEST_BYTES;
use crate::types::Proposal;
use parking_lot::Mutex;
use pontoon_state::{Command, Feed, RequestTag};
use std::collections::HashMap;
use std::sync::Arc;
use tokio::sync::watch;

/// The way to a leader's log. Clones share it.
#[derive(Clone)]
pub(crate) struct Copies {
    batcher: Batcher,
    feed: Arc<Feed>,
    /// Requests that Raft has not answered yet. Each tells its entry when that is applied.
    in_flight: Arc<Mutex<HashMap<RequestTag, watch::Receiver<Option<At>>>>>,
}

/// The request of a command, if it has one and a copy would be costly.
pub(crate) fn large_request(command: &Command, bytes: usize) -> Option<RequestTag> {
    match command {
        Command::Transact(transaction) if bytes >= LARGE_REQUEST_BYTES => transaction.request,
        _ => None,
    }
}

impl Copies {
    pub(crate) fn new(batcher: Batcher, feed: Arc<Feed>) -> Self {
        Self {
            batcher,
            feed,
            in_flight: Arc::default(),
        }
    }

    /// As [`Batcher::lead`]. If a copy in flight does the request `tag`, the entry is that copy's.
    pub(crate) async fn lead(
        &self,
        proposal: Proposal,
        term: u64,
        tag: Option<RequestTag>,
    ) -> Result<At, LeadError> {
        match tag {
            None => self.batcher.lead(proposal, term).await,
            Some(tag) => Box::pin(self.lead_once(proposal, term, tag)).await,
        }
    }

    async fn lead_once(
        &self,
        proposal: Proposal,
        term: u64,
        tag: RequestTag,
    ) -> Result<At, LeadError> {
        let (applied, own) = watch::channel(None);
        while let Some(mut first) = self.enter(tag, &own) {
            let at = first
                .wait_for(Option::is_some)
                .await
                .ok()
                .and_then(|at| *at);
            // A transaction that was rejected has not done its request.
            if let Some(at) = at
                && self.feed.view().done(&tag.id).is_some()
            {
                return Ok(at);
            }
        }
        // The entry stays in the log when its proposer gives up, and that is when a copy comes.
        let (batcher, in_flight) = (self.batcher.clone(), self.in_flight.clone());
        let leading = tokio::spawn(async move {
            let led = batcher.lead(proposal, term).await;
            in_flight.lock().remove(&tag);
            applied.send_replace(led.as_ref().ok().copied());
            led
        });
        let led = leading.await;
        led.unwrap_or_else(|error| Err(LeadError::Unknown(error.to_string())))
    }

    /// The copy that is in flight. Without one, `own` takes that place.
    fn enter(
        &self,
        tag: RequestTag,
        own: &watch::Receiver<Option<At>>,
    ) -> Option<watch::Receiver<Option<At>>> {
        let mut in_flight = self.in_flight.lock();
        let first = in_flight
            .get(&tag)
            .filter(|it| it.has_changed().is_ok())
            .cloned();
        if first.is_none() {
            in_flight.insert(tag, own.clone());
        }
        first
    }
}
