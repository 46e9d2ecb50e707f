//! Who gets how much of a server (docs/contributing/behaviour/core.md).
//!
//! - [`places`] count what is open: requests, watches, connections. Watches count apart, so that
//!   informers cannot starve requests.
//! - [`seats`] share the processors among flows, and [`levels`] says which flow a request is in.
//! - [`budgets`] bound the memory of a team's bodies, and [`memory`] that of all.
//! - A [`Ticket`] takes one request through seats and budgets. A [`Visitor`] is one connection.

mod budgets;
mod console;
mod levels;
mod memory;
mod seats;
mod ticket;
mod visitor;

pub(crate) use levels::nominal_seats;
pub(crate) use memory::Memory;
pub(crate) use pontoon_identity::places::{self, Holder, Place, Places};
pub(crate) use ticket::{Ticket, aside, memory_of_json};
pub(crate) use visitor::Visitor;

use crate::error::VerbError;
use crate::limits::{
    BODIES_WAITING, CONCURRENT_BACKUPS, CONCURRENT_CALLS, CONCURRENT_REQUESTS, CONCURRENT_WATCHES,
    CONNECTIONS, LISTS_PER_USER, OPEN_CALLS, PAUSED_REFUSALS, REFUSAL_PAUSE, RETRY_AFTER,
    STRANGER_CONNECTIONS, STREAMS_WITHOUT_RIGHTS, TEAM_BODY_BYTES, TEAM_DECODED_BYTES,
};
use crate::metrics::{Open, refused};
use budgets::Budgets;
use pontoon_identity::Identity;
use pontoon_identity::strangers::Strangers;
use pontoon_world::World;
use seats::Seats;
use std::sync::{Arc, OnceLock};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The gates.
pub(crate) struct Gates {
    requests: Places,
    watches: Places,
    /// gRPC calls from their headers until their answer begins.
    pub(crate) calls: Places,
    /// The same for those that need no credentials.
    pub(crate) open_calls: Places,
    /// gRPC streams that need credentials and no right.
    pub(crate) free_streams: Places,
    connections: Places,
    strangers: Strangers,
    pauses: Places,
    /// The requests of priority levels that have no queue, by level.
    rejecting: Places,
    waiting_bodies: Places,
    bodies: Budgets,
    decoded: Budgets,
    /// Unset where the size of the memory is not known.
    memory: OnceLock<Arc<Memory>>,
    lists: Budgets,
    backups: Arc<Semaphore>,
    seats: Arc<Seats>,
}

/// Leave to watch, kept as long as the watch lives.
pub(crate) struct WatchPermit {
    _place: Place,
    _open: Open,
}

impl Gates {
    pub(crate) fn new(world: World) -> Arc<Self> {
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        Arc::new(Self {
            requests: Places::new("requests", CONCURRENT_REQUESTS),
            watches: Places::new("watches", CONCURRENT_WATCHES),
            calls: Places::new("calls", CONCURRENT_CALLS),
            open_calls: Places::new("calls", OPEN_CALLS),
            free_streams: Places::new("streams", STREAMS_WITHOUT_RIGHTS),
            connections: Places::new("connections", CONNECTIONS),
            strangers: Strangers::new(STRANGER_CONNECTIONS),
            pauses: Places::new("refusals", PAUSED_REFUSALS),
            rejecting: Places::new("requests", CONCURRENT_REQUESTS),
            waiting_bodies: Places::new("bodies", BODIES_WAITING),
            bodies: Budgets::new(TEAM_BODY_BYTES),
            decoded: Budgets::new(TEAM_DECODED_BYTES),
            memory: OnceLock::new(),
            lists: Budgets::new(LISTS_PER_USER),
            backups: Arc::new(Semaphore::new(CONCURRENT_BACKUPS)),
            seats: Seats::new(processors, world),
        })
    }

    pub(crate) fn limit_memory(&self, memory: Arc<Memory>) {
        self.memory.get_or_init(|| memory);
    }

    /// Leave to serve a request.
    ///
    /// # Errors
    /// 429 when the user's share is used up.
    pub(crate) fn request(&self, identity: &Identity) -> Result<Place, VerbError> {
        self.requests.take(Holder::of(identity))
    }

    /// Waits behind the user's own lists.
    pub(crate) async fn turn_to_list(&self, identity: &Identity) -> Option<OwnedSemaphorePermit> {
        self.lists.take(Holder::of(identity).user, 1).await
    }

    /// Leave to make a backup, kept while it is sent. A backup keeps a view.
    ///
    /// # Errors
    /// 429 when others are being made.
    pub(crate) fn backup(&self) -> Result<OwnedSemaphorePermit, VerbError> {
        self.backups
            .clone()
            .try_acquire_owned()
            .map_err(|_| full("backups"))
    }

    /// Leave to watch.
    ///
    /// # Errors
    /// 429 when the user's share is used up.
    pub(crate) fn watch(&self, identity: &Identity) -> Result<WatchPermit, VerbError> {
        Ok(WatchPermit {
            _place: self.watches.take(Holder::of(identity))?,
            _open: Open::watch(),
        })
    }

    /// Holds a 429 back. A client that ignores `Retry-After` would else be refused thousands of times
    /// a second, and each refusal costs its headers and its token.
    pub(crate) async fn pause(&self, holder: Holder) {
        if !holder.is_administrator()
            && let Some(_place) = self.pauses.try_take(holder)
        {
            tokio::time::sleep(REFUSAL_PAUSE).await;
        }
    }
}

/// Places as the API gives them out.
pub(crate) trait Take {
    /// # Errors
    /// 429 when the holder's share is used up.
    fn take(&self, holder: Holder) -> Result<Place, VerbError>;
}

impl Take for Places {
    fn take(&self, holder: Holder) -> Result<Place, VerbError> {
        self.try_take(holder).ok_or_else(|| full(self.what()))
    }
}

fn full(what: &'static str) -> VerbError {
    too_many(
        what,
        format!("the server serves too many {what}, please try again later"),
    )
}

/// A 429, counted under `what`.
pub(crate) fn too_many(what: &'static str, message: String) -> VerbError {
    refused(what);
    VerbError::TooManyRequests {
        message,
        retry_after: RETRY_AFTER,
    }
}
