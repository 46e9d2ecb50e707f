//! Counts the open requests of a service, and holds them while its Deployment sleeps.
//!
//! Invariant: a request is counted before it looks at the gate, and the count is read under the
//! gate's lock. So a request either keeps the gate open, or finds it closed.

use crate::gateway::Shared;
use crate::limits::{
    HELD_COUNT, HOLD_TIMEOUT, LISTEN_PAUSE, LISTEN_PAUSE_DIVISOR, UNANSWERED_TIMEOUT,
};
use crate::refusal::Refusal;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::time::Duration;
use tokio::sync::{Notify, Semaphore, SemaphorePermit};
use tokio::time::{Instant, sleep, timeout_at};

/// The requests for one port of a service.
pub(crate) struct Gate {
    /// Requests and tunnels, held ones too. They count before the service may sleep, because a tunnel
    /// can be older than the annotation.
    open: AtomicUsize,
    may_sleep: AtomicBool,
    state: Mutex<State>,
    changed: Notify,
    room: Semaphore,
}

struct State {
    is_closed: bool,
    /// When a request first found it closed.
    wanted: Option<Instant>,
    /// Since when the service has had pods.
    served: Option<Instant>,
    used: Instant,
}

/// One request or tunnel. It is open until this is dropped.
pub(crate) struct Visit {
    gate: Arc<Gate>,
    /// When it began to wait.
    since: Option<Instant>,
}

impl Default for Gate {
    fn default() -> Self {
        Self {
            open: AtomicUsize::new(0),
            may_sleep: AtomicBool::new(false),
            state: Mutex::new(State {
                is_closed: false,
                wanted: None,
                served: None,
                used: Instant::now(),
            }),
            changed: Notify::new(),
            room: Semaphore::new(HELD_COUNT),
        }
    }
}

impl Gate {
    pub(crate) fn visit(self: &Arc<Self>) -> Visit {
        self.open.fetch_add(1, SeqCst);
        Visit {
            gate: Arc::clone(self),
            since: None,
        }
    }

    pub(crate) fn set_served(&self, has_pods: bool) {
        let mut state = self.state.lock();
        state.served = has_pods.then(|| state.served.unwrap_or_else(Instant::now));
        self.changed.notify_waiters();
    }

    /// Idle time counts from the change.
    pub(crate) fn set_may_sleep(&self, may_sleep: bool) {
        if self.may_sleep.swap(may_sleep, SeqCst) != may_sleep {
            self.state.lock().used = Instant::now();
            self.changed.notify_waiters();
        }
    }

    pub(crate) fn reopen(&self) {
        let mut state = self.state.lock();
        if std::mem::take(&mut state.is_closed) {
            state.wanted = None;
            self.changed.notify_waiters();
        }
    }

    /// Returns whether a request has asked for the service.
    pub(crate) fn close(&self) -> bool {
        let mut state = self.state.lock();
        state.is_closed = true;
        self.is_in_use(&state)
    }

    /// Closes if no request was open for so long. Otherwise it returns how long ago one was.
    pub(crate) fn close_if_idle(&self, needed: Duration) -> Option<Duration> {
        let mut state = self.state.lock();
        if self.is_in_use(&state) {
            return Some(Duration::ZERO);
        }
        let idle = state.used.elapsed();
        state.is_closed |= idle >= needed;
        (idle < needed).then_some(idle)
    }

    fn is_in_use(&self, state: &State) -> bool {
        state.wanted.is_some() || self.open.load(SeqCst) > 0
    }

    /// `None` lets a request pass. Otherwise it waits for a change, at most until the returned time.
    fn blocks(&self, shared: &Shared, end: Instant) -> Option<Instant> {
        let (mut state, now) = (self.state.lock(), Instant::now());
        if state.is_closed && state.wanted.is_none() {
            state.wanted = Some(now);
            shared.bell.ring();
        }
        match (state.served, state.wanted) {
            _ if !self.may_sleep.load(SeqCst) => None,
            (None, _) => Some(end),
            (Some(_), None) => None,
            // Pods that are ready must serve even if no server answers.
            (Some(_), Some(wanted)) => Some(wanted + UNANSWERED_TIMEOUT).filter(|due| now < *due),
        }
    }

    fn place<'a>(&'a self, shared: &'a Shared) -> Result<[SemaphorePermit<'a>; 2], Refusal> {
        match (self.room.try_acquire(), shared.holding.try_acquire()) {
            (Ok(own), Ok(common)) => Ok([own, common]),
            _ => Err(Refusal::MANY_HELD),
        }
    }
}

impl Visit {
    pub(crate) fn may_wait(&self) -> bool {
        self.gate.may_sleep.load(SeqCst)
    }

    /// Waits until the request may go to a pod. Returns whether it had to wait.
    pub(crate) async fn hold(&mut self, shared: &Shared) -> Result<bool, Refusal> {
        let end = *self.since.get_or_insert_with(Instant::now) + HOLD_TIMEOUT;
        let mut place = None;
        loop {
            let changed = self.gate.changed.notified();
            let Some(due) = self.gate.blocks(shared, end) else {
                return Ok(place.is_some());
            };
            if Instant::now() >= end {
                return Err(Refusal::NOT_AWAKE);
            } else if place.is_none() {
                place = Some(self.gate.place(shared)?);
            }
            // Either way, the gate is looked at again.
            let _ = timeout_at(due.min(end), changed).await;
        }
    }

    /// Pauses after no pod took a connection, and returns whether to try again. A pod without a
    /// readiness probe is ready before it listens, and no event tells when it does.
    pub(crate) async fn pause(&self, shared: &Shared) -> bool {
        let served = self.gate.state.lock().served;
        let is_starting = self.may_wait() && served.is_none_or(|it| it.elapsed() < HOLD_TIMEOUT);
        let waited = self.since.map_or(HOLD_TIMEOUT, |it| it.elapsed());
        if !is_starting || waited >= HOLD_TIMEOUT {
            return false;
        }
        let Ok(_place) = self.gate.place(shared) else {
            return false;
        };
        sleep(LISTEN_PAUSE.max(waited / LISTEN_PAUSE_DIVISOR)).await;
        true
    }
}

impl Drop for Visit {
    fn drop(&mut self) {
        if self.may_wait() {
            self.gate.state.lock().used = Instant::now();
        }
        self.gate.open.fetch_sub(1, SeqCst);
    }
}
