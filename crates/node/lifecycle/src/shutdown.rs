//! How a pod ends: regular containers together, then sidecars in reverse order, then what they
//! stood on.

use crate::action::{Action, EventType};
use crate::fit::Refusal;
use crate::input::Input;
use crate::limits::{GRACE_LATE, GRACE_MIN};
use crate::machine::{End, Machine, Provision, Teardown, Why};
use crate::restart::{Policy, later, since};
use crate::slot::{Role, Run};
use jiff::Timestamp;
use std::time::Duration;

impl Machine {
    /// Decides that the pod is to end. A later decision can only hasten it, and a deletion stays
    /// one.
    pub(crate) fn begin_end(&mut self, why: Why, grace: Duration, now: Timestamp) {
        let deadline = later(now, grace.max(GRACE_MIN));
        self.end = Some(match self.end {
            None => End { why, deadline },
            Some(old) => End {
                why: if why == Why::Deleted { why } else { old.why },
                deadline: old.deadline.min(deadline),
            },
        });
        for slot in &mut self.slots {
            if matches!(slot.run, Run::Fetching | Run::Fetched) {
                slot.run = Run::Idle;
            }
        }
    }

    /// Ends a pod that uses too much of the node. One that ends already goes on with that.
    pub(crate) fn evict(&mut self, message: String, now: Timestamp) {
        if self.end.is_some() {
            return;
        }
        self.reason = Some(("Evicted".to_owned(), message.clone()));
        self.event(EventType::Warning, "Evicted", message, None);
        self.begin_end(Why::Evicted, GRACE_MIN, now);
    }

    pub(crate) fn fail(
        &mut self,
        reason: &'static str,
        message: String,
        grace: Duration,
        now: Timestamp,
    ) {
        if self.end.is_none() {
            self.disrupted = true;
            self.reason = Some((reason.to_owned(), message.clone()));
            self.event(EventType::Warning, reason, message, None);
        }
        self.begin_end(Why::Evicted, grace.min(self.grace()), now);
    }

    /// Stops the pod within `grace` and keeps its phase, so that the next agent starts it again.
    /// `None` unless all its regular containers always restart: the exit of another one would count
    /// as the result of its work.
    #[doc(hidden)]
    pub fn suspend(&mut self, now: Timestamp, grace: Duration) -> Option<Vec<Action>> {
        let restarts = self
            .pod
            .spec
            .as_ref()?
            .containers
            .iter()
            .all(|it| Policy::parse(it.restart_policy.as_deref()) == Policy::Always);
        if self.policy != Policy::Always || !restarts || self.end.is_some() {
            return None;
        }
        let message = "The node shuts down. The pod starts again with it.".to_owned();
        self.event(EventType::Normal, "NodeShutdown", message, None);
        self.begin_end(Why::Suspended, grace.min(self.grace()), now);
        Some(self.handle(now, Input::Tick))
    }

    pub(crate) fn is_suspended(&self) -> bool {
        self.end.is_some_and(|end| end.why == Why::Suspended)
    }

    pub(crate) fn reject(&mut self, Refusal { reason, message }: Refusal, now: Timestamp) {
        self.reason = Some((reason.to_owned(), format!("Pod was rejected: {message}")));
        self.event(EventType::Warning, reason, message, None);
        self.begin_end(Why::Evicted, GRACE_MIN, now);
    }

    /// Whether the pod has ended and given up its network and its volumes.
    #[must_use]
    pub fn is_at_rest(&self) -> bool {
        matches!(self.teardown, Teardown::Stopped | Teardown::Removed)
    }

    /// Asks for the next stops, and notes when nothing is left to stop.
    pub(crate) fn wind_down(&mut self, now: Timestamp) {
        let Some(end) = self.end else { return };
        if self.ended {
            return;
        }
        let regular: Vec<usize> = (0..self.slots.len())
            .filter(|index| self.slots[*index].role != Role::Sidecar)
            .collect();
        for index in &regular {
            self.wind_down_container(*index, end, now);
        }
        if regular.iter().all(|index| !self.slots[*index].is_live()) {
            let last = self.slots.iter().rposition(crate::slot::Slot::is_live);
            if let Some(index) = last {
                self.wind_down_container(index, end, now);
            }
        }
        let settled = self.sandbox != Provision::Pending && self.volumes != Provision::Pending;
        self.ended = settled && self.slots.iter().all(|slot| !slot.is_live());
    }

    fn wind_down_container(&mut self, index: usize, end: End, now: Timestamp) {
        let slot = &self.slots[index];
        if slot.running().is_none() {
            return;
        }
        let late = later(now, GRACE_LATE);
        let (first, due) = match slot.stopping {
            None => (true, true),
            Some(stopping) => {
                let slow = stopping.deadline > end.deadline.max(late);
                (false, slow || stopping.retry_at.is_some_and(|at| at <= now))
            }
        };
        if !due {
            return;
        }
        let name = slot.name.clone();
        if first {
            let message = format!("Stopping container {name}");
            self.event(EventType::Normal, "Killing", message, Some(&name));
        }
        let left = since(end.deadline, now);
        let grace = if left.is_zero() { GRACE_LATE } else { left };
        self.stop_container(&name, grace, now);
    }

    /// Repeats stops that failed while the pod is to run (after a probe's verdict or a changed
    /// image).
    pub(crate) fn retry_stops(&mut self, now: Timestamp) {
        for index in 0..self.slots.len() {
            if let Some(stopping) = self.slots[index].stopping
                && stopping.retry_at.is_some_and(|at| at <= now)
            {
                let name = self.slots[index].name.clone();
                self.stop_container(&name, since(stopping.deadline, now).max(GRACE_LATE), now);
            }
        }
    }

    /// Takes away what the containers stood on, once they are gone.
    pub(crate) fn tear_down(&mut self, now: Timestamp) {
        let Some(end) = self.end.filter(|_| self.ended) else {
            return;
        };
        let deleted = end.why == Why::Deleted;
        match self.teardown {
            Teardown::Not(at) if at <= now && !deleted => {
                self.teardown = Teardown::Stopping;
                self.out.push(Action::StopSandbox);
            }
            Teardown::Not(at) if at <= now => self.remove(),
            Teardown::Stopped if deleted => self.remove(),
            Teardown::Not(_)
            | Teardown::Stopping
            | Teardown::Stopped
            | Teardown::Removing
            | Teardown::Removed => {}
        }
    }

    fn remove(&mut self) {
        self.teardown = Teardown::Removing;
        self.out.push(Action::RemoveSandbox);
    }
}
