//! Shares the processors among flows: start-time fair queuing over measured time.
//!
//! A request holds a seat only while its future is polled. While it waits for its body, the store or
//! a webhook it holds none. So nothing slow can block a seat, and many writes still share a sync.
//!
//! - A flow that is alone may use every processor. Beside others, all busy flows together get half,
//!   so that a worker is free when a quiet flow comes.
//! - A quiet flow that asks for one seat at a time never waits.
//! - Beside others, a busy flow has only a few requests under way, each for a few milliseconds.
//! - Of the flows that wait, the one that has had least for its shares goes next. The users of a flow
//!   take turns.
//!
//! [`queues`] decides, and has no clock. This file gives it the time, and takes back seats that were
//! offered to a future which nobody polls.

mod queues;

use super::budgets::Budgets;
use crate::limits::{SEAT_OFFER, UNDER_WAY_PER_PROCESSOR};
use parking_lot::Mutex;
use pontoon_world::World;
use queues::{Queues, Seat};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::sync::OwnedSemaphorePermit;

/// Requests that share a queue.
#[derive(Debug, Clone, Copy)]
pub(super) struct Flow {
    pub(super) id: u64,
    /// The flows of one level divide its shares.
    pub(super) level: u64,
    pub(super) shares: u32,
    pub(super) standing: Standing,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Standing {
    /// Never waits.
    Exempt,
    Limited,
    /// Never counts as alone, and does not make others count as not alone.
    Stranger,
}

impl Flow {
    /// Everybody whose credentials are not checked yet.
    pub(super) const STRANGERS: Self = Self {
        id: 0,
        level: 0,
        shares: 5,
        standing: Standing::Stranger,
    };
}

/// Inside a flow, what takes turns with the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Lane {
    /// The requests of a user.
    Requests(u64),
    /// The bodies of their answers. One change can wake thousands of watches.
    Answers(u64),
}

pub(super) struct Seats {
    world: World,
    queues: Mutex<Queues>,
    under_way: Budgets,
}

/// A request that [`Queues::hold_back`] counts.
struct HeldBack<'a>(&'a Seats, Flow);

impl Drop for HeldBack<'_> {
    fn drop(&mut self) {
        self.0.queues.lock().let_go(self.1);
    }
}

impl Seats {
    pub(super) fn new(processors: usize, world: World) -> Arc<Self> {
        Arc::new(Self {
            world,
            queues: Mutex::new(Queues::new(processors)),
            under_way: Budgets::new(processors * UNDER_WAY_PER_PROCESSOR),
        })
    }

    /// Waits until a request may begin. With `None`, it does not count among those under way.
    pub(super) async fn begin(&self, flow: Flow) -> Option<OwnedSemaphorePermit> {
        let now = self.now();
        if !self.queues.lock().hold_back(flow, now) {
            return None;
        }
        let _held = HeldBack(self, flow);
        self.under_way.take(flow.id, 1).await
    }

    /// The requests of a flow that wait for a seat.
    pub(super) fn queued(&self, flow: Flow) -> usize {
        self.queues.lock().queued(flow)
    }

    fn now(&self) -> Duration {
        self.world.clock().monotonic()
    }

    /// A client that stops reading can keep its answer from being polled.
    async fn take_offers_back(self: Arc<Self>) {
        loop {
            tokio::time::sleep(SEAT_OFFER).await;
            if !self.queues.lock().expire(self.now()) {
                return;
            }
        }
    }
}

/// The place of one future in the queues.
pub(super) struct Turn {
    seats: Arc<Seats>,
    flow: Flow,
    lane: Lane,
    /// Its number while it waits.
    waiting: Option<u64>,
}

/// Gives the seat back, also after a panic.
struct Seated<'a>(&'a Seats, Seat);

impl Turn {
    pub(super) fn new(seats: &Arc<Seats>, flow: Flow, lane: Lane) -> Self {
        Self {
            seats: seats.clone(),
            flow,
            lane,
            waiting: None,
        }
    }

    /// Polls `work` once it has a seat: off the runtime's workers if it is known to be large, or if
    /// its flow has just been slow.
    pub(super) fn poll<T>(
        &mut self,
        context: &mut Context<'_>,
        is_large: bool,
        work: impl FnOnce(&mut Context<'_>) -> Poll<T>,
    ) -> Poll<T> {
        let now = self.seats.now();
        let mut queues = self.seats.queues.lock();
        let Some(seat) = queues.ask(
            self.flow,
            self.lane,
            &mut self.waiting,
            context.waker(),
            now,
        ) else {
            let is_watched = std::mem::replace(&mut queues.is_watched, true);
            drop(queues);
            if !is_watched {
                tokio::spawn(self.seats.clone().take_offers_back());
            }
            return Poll::Pending;
        };
        drop(queues);
        let _seated = Seated(&self.seats, seat);
        if is_large || seat.is_slow {
            super::aside(|| work(context))
        } else {
            work(context)
        }
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        if let Some(number) = self.waiting {
            self.seats.queues.lock().leave(number, self.seats.now());
        }
    }
}

impl Drop for Seated<'_> {
    fn drop(&mut self) {
        let now = self.0.now();
        self.0.queues.lock().give_back(self.1, now);
    }
}
