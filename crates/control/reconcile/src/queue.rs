//! Which keys to look at, and when. Knows no clock: time comes in as a [`Duration`] since the loop began.

use crate::limits::{BACKOFF_FIRST, BACKOFF_LONGEST, BACKOFF_WOKEN};
use crate::metrics::WorkQueue;
use pontoon_state::Key;
use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap, VecDeque};
use std::time::Duration;

/// A controller (by its place in the catalog) and one of its keys.
pub(crate) type Work = (usize, Key);

/// What became of a key's turn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Turn {
    /// There was nothing to do.
    Unchanged,
    /// Its writes are committed.
    Done,
    /// The plan was overtaken: plan again at once.
    Overtaken,
    /// It failed: wait longer each time.
    Failed,
    /// Admission refused it: the same, but a change shortens the wait.
    Refused,
}

/// Why a key joins the queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Cause {
    Change,
    Pacing,
    FullPass,
}

#[derive(Debug, Default)]
struct Entry {
    queued: bool,
    in_flight: bool,
    again: bool,
    swept: bool,
    failures: u32,
    /// When a change may bring its next turn, if the last one was refused.
    soonest: Option<Duration>,
    successes: u32,
    due: Option<Duration>,
    /// When it is woken for changes that could wait.
    deferred: Option<Duration>,
    /// Since when it has such changes, unless it has any others.
    paced_since: Option<Duration>,
    /// When its wait or its turn began, in microseconds that wrap after 71 minutes. A wider type
    /// would make every entry larger.
    lap_began: u32,
}

impl Entry {
    /// The time since the last call.
    fn lap(&mut self, now: Duration) -> Duration {
        let began = std::mem::replace(&mut self.lap_began, now.as_micros() as u32);
        Duration::from_micros(self.lap_began.wrapping_sub(began).into())
    }

    fn set_queued(&mut self, meter: Option<&WorkQueue>, now: Duration) {
        self.queued = true;
        self.lap(now);
        if let Some(meter) = meter {
            meter.added();
        }
    }

    const fn is_idle(&self) -> bool {
        self.awaits_nothing() && self.successes == 0
    }

    const fn awaits_nothing(&self) -> bool {
        !self.queued
            && !self.in_flight
            && !self.again
            && self.due.is_none()
            && self.deferred.is_none()
            && self.failures == 0
    }
}

/// Dedupes, delays and holds keys.
#[derive(Debug, Default)]
pub(crate) struct Queue {
    ready: VecDeque<Work>,
    entries: HashMap<Work, Entry>,
    timers: BinaryHeap<Reverse<(Duration, Work)>>,
    /// By the controller's place.
    meters: Vec<WorkQueue>,
    /// The latest time that the queue was told. Only metrics depend on it.
    now: Duration,
}

/// A key whose turn it is.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Next {
    pub(crate) work: Work,
    /// Committed plans in a row before this.
    pub(crate) successes: u32,
    /// Only the full pass asked for it.
    pub(crate) swept: bool,
    /// Since when it has changes that could wait, if nothing else asked for it.
    pub(crate) paced_since: Option<Duration>,
}

impl Queue {
    /// A queue with metrics for the controllers of these names.
    pub(crate) fn new(controllers: impl IntoIterator<Item = &'static str>) -> Self {
        Self {
            meters: controllers.into_iter().map(WorkQueue::new).collect(),
            ..Self::default()
        }
    }

    /// Tells the time for the calls that take none.
    pub(crate) fn advance(&mut self, now: Duration) {
        self.now = self.now.max(now);
    }

    /// Something relevant changed: look at the key as soon as it is free.
    pub(crate) fn wake(&mut self, work: Work) {
        self.enqueue(work, Cause::Change);
    }

    /// As [`Queue::wake`] at `due`, unless the key has its turn before. The change came at `since`.
    pub(crate) fn wake_by(&mut self, work: Work, since: Duration, due: Duration) {
        let entry = self.entries.entry(work.clone()).or_default();
        if !entry.queued && !entry.again && entry.deferred.is_none_or(|known| due < known) {
            entry.deferred = Some(due);
            entry.paced_since.get_or_insert(since);
            self.timers.push(Reverse((due, work)));
        }
    }

    /// [`Queue::wake_by`], or [`Queue::wake`] without `due`.
    pub(crate) fn wake_at(&mut self, work: Work, now: Duration, due: Option<Duration>) {
        self.advance(now);
        match due {
            Some(due) => self.wake_by(work, now, due),
            None => self.wake(work),
        }
    }

    /// The full pass comes by.
    pub(crate) fn sweep(&mut self, work: Work) {
        self.enqueue(work, Cause::FullPass);
    }

    /// Ends a full pass, which has queued every key that exists. Forgets the successes of all others,
    /// and the timers that later turns have replaced.
    pub(crate) fn prune(&mut self) {
        self.entries.retain(|_, entry| !entry.awaits_nothing());
        self.timers.retain(|Reverse((at, work))| {
            let entry = self.entries.get(work);
            entry.is_some_and(|it| [it.due, it.deferred].contains(&Some(*at)))
        });
    }

    fn enqueue(&mut self, work: Work, cause: Cause) {
        let entry = self.entries.entry(work.clone()).or_default();
        let swept = cause == Cause::FullPass;
        entry.paced_since.take_if(|_| cause != Cause::Pacing);
        // One that has a timer would have come back by itself.
        let is_awaited = entry.queued || entry.again || entry.due.or(entry.deferred).is_some();
        entry.swept = swept && (entry.swept || !is_awaited);
        // A change may mend a refused key, but must not turn a back-off into a busy loop.
        if entry.failures > 0 && entry.due.is_some() {
            if let Some(soon) = entry.soonest
                && !swept
                && entry.due > Some(soon)
            {
                entry.due = Some(soon);
                self.timers.push(Reverse((soon, work)));
            }
            return;
        }
        if entry.in_flight {
            entry.again = true;
        } else if !entry.queued {
            entry.set_queued(self.meters.get(work.0), self.now);
            self.ready.push_back(work);
        }
    }

    /// The next key; it is held until [`Queue::done`].
    pub(crate) fn pop(&mut self) -> Option<Next> {
        let work = self.ready.pop_front()?;
        let entry = self.entries.entry(work.clone()).or_default();
        entry.queued = false;
        entry.in_flight = true;
        if let Some(meter) = self.meters.get(work.0) {
            meter.taken(entry.lap(self.now));
        }
        (entry.due, entry.deferred) = (None, None);
        Some(Next {
            successes: entry.successes,
            swept: std::mem::take(&mut entry.swept),
            paced_since: entry.paced_since.take(),
            work,
        })
    }

    /// Gives a turn back before anything was planned, as [`Queue::wake_by`].
    pub(crate) fn postpone(&mut self, work: Work, since: Duration, due: Duration) {
        self.entries.entry(work.clone()).or_default().in_flight = false;
        self.wake_by(work, since, due);
    }

    /// The key's turn is over; `look_again` is when to come back though nothing changes.
    pub(crate) fn done(
        &mut self,
        work: Work,
        turn: Turn,
        look_again: Option<Duration>,
        now: Duration,
    ) {
        self.advance(now);
        let entry = self.entries.entry(work.clone()).or_default();
        entry.in_flight = false;
        if let Some(meter) = self.meters.get(work.0) {
            let is_retried = !matches!(turn, Turn::Unchanged | Turn::Done);
            meter.done(entry.lap(self.now), is_retried);
        }
        entry.soonest = (turn == Turn::Refused).then_some(now + BACKOFF_WOKEN);
        let mut again = std::mem::take(&mut entry.again);
        match turn {
            Turn::Unchanged => (entry.failures, entry.successes) = (0, 0),
            Turn::Done => {
                (entry.failures, entry.successes) = (0, entry.successes.saturating_add(1))
            }
            Turn::Overtaken => (again, entry.paced_since) = (true, None),
            Turn::Failed | Turn::Refused => {
                entry.successes = 0;
                entry.failures = entry.failures.saturating_add(1);
            }
        }
        let due = if matches!(turn, Turn::Failed | Turn::Refused) {
            again = false;
            Some(now + backoff(entry.failures))
        } else {
            look_again.map(|wait| now + wait)
        };
        entry.due = due;
        if let Some(due) = due {
            self.timers.push(Reverse((due, work.clone())));
        }
        if again {
            entry.set_queued(self.meters.get(work.0), self.now);
            self.ready.push_back(work);
        } else if entry.is_idle() {
            self.entries.remove(&work);
        }
    }

    /// When the next timer is due.
    pub(crate) fn next_due(&self) -> Option<Duration> {
        self.timers.peek().map(|Reverse((due, _))| *due)
    }

    /// Makes due keys ready.
    pub(crate) fn release(&mut self, now: Duration) {
        self.advance(now);
        while let Some(Reverse((due, _))) = self.timers.peek()
            && *due <= now
        {
            let Some(Reverse((due, work))) = self.timers.pop() else {
                return;
            };
            let entry = self.entries.get_mut(&work);
            if entry.is_some_and(|it| it.deferred.take_if(|at| *at == due).is_some()) {
                self.enqueue(work.clone(), Cause::Pacing);
            }
            // A timer that was set anew, or whose key had its turn meanwhile, is stale.
            let Some(entry) = self
                .entries
                .get_mut(&work)
                .filter(|entry| entry.due == Some(due))
            else {
                continue;
            };
            (entry.due, entry.paced_since) = (None, None);
            if entry.in_flight {
                entry.again = true;
            } else if !entry.queued {
                entry.set_queued(self.meters.get(work.0), self.now);
                self.ready.push_back(work);
            }
        }
    }

    /// Keys waiting for their turn.
    pub(crate) fn len(&self) -> usize {
        self.ready.len()
    }
}

fn backoff(failures: u32) -> Duration {
    BACKOFF_FIRST
        .saturating_mul(1 << failures.saturating_sub(1).min(20))
        .min(BACKOFF_LONGEST)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    const START: Duration = Duration::ZERO;

    fn work(name: &str) -> Work {
        (0, Key::new("things", "", name))
    }

    #[test]
    fn a_full_pass_forgets_deleted_keys_and_replaced_timers() {
        let (mut queue, hour) = (Queue::default(), Duration::from_secs(3_600));
        for name in ["deleted", "present"] {
            queue.done(work(name), Turn::Done, None, START);
        }
        for wait in [hour, 2 * hour] {
            queue.done(work("timed"), Turn::Unchanged, Some(wait), START);
        }
        queue.sweep(work("present"));
        queue.prune();
        assert_eq!((queue.entries.len(), queue.timers.len()), (2, 1));
        assert_eq!(queue.pop().unwrap().successes, 1);
        queue.release(2 * hour);
        assert_eq!(queue.pop().unwrap().work, work("timed"));
    }

    #[test]
    fn a_change_shortens_the_wait_after_refusals() {
        let (mut queue, work) = (Queue::default(), (0, Key::new("jobs.batch", "a", "b")));
        for _ in 0..20 {
            queue.done(work.clone(), Turn::Refused, None, Duration::ZERO);
        }
        queue.release(BACKOFF_WOKEN);
        queue.wake(work);
        assert_eq!(queue.len(), 0);
        queue.release(BACKOFF_WOKEN);
        assert_eq!(queue.len(), 1);
    }

    #[test]
    fn a_deferred_key_has_one_turn_at_its_first_time_or_when_it_is_woken() {
        let (mut queue, second) = (Queue::default(), Duration::from_secs(1));
        for (name, seconds) in [("a", 1), ("a", 2), ("b", 1)] {
            queue.wake_by(work(name), Duration::ZERO, seconds * second);
        }
        queue.wake(work("b"));
        assert_eq!(queue.pop().unwrap().work, work("b"));
        assert_eq!(queue.pop(), None);
        queue.release(second);
        assert_eq!(queue.pop().unwrap().work, work("a"));
        for name in ["a", "b"] {
            queue.done(work(name), Turn::Unchanged, None, second);
        }
        queue.release(3 * second);
        assert_eq!(queue.pop(), None);
        assert!(queue.entries.is_empty());
    }

    #[test]
    fn waits_and_turns_are_measured_and_no_depth_outlasts_the_queue() {
        let registry = pontoon_telemetry::Metrics::install();
        let shows = |metric: &str, value: u32| {
            let line = format!("workqueue_{metric}{{name=\"measured\"}} {value}\n");
            assert!(registry.render().contains(&line), "{line}");
        };
        // The microseconds wrap during the wait.
        let at = |seconds: u64| Duration::from_secs(4_294 + seconds);
        let mut queue = Queue::new(["measured"]);
        for name in ["a", "a", "b"] {
            queue.wake_at(work(name), at(0), None);
        }
        queue.advance(at(2));
        queue.pop().unwrap();
        queue.done(work("a"), Turn::Failed, None, at(5));
        shows("adds_total", 2);
        shows("retries_total", 1);
        shows("queue_duration_seconds_sum", 2);
        shows("work_duration_seconds_sum", 3);
        shows("depth", 1);
        drop(queue);
        shows("depth", 0);
    }

    #[test]
    fn a_key_woken_twice_has_one_turn() {
        let mut queue = Queue::default();
        queue.wake(work("a"));
        queue.wake(work("a"));
        assert_eq!(queue.pop().unwrap().work, work("a"));
        assert_eq!(queue.pop(), None);
    }

    #[test]
    fn a_key_in_flight_is_held_and_comes_again() {
        let mut queue = Queue::default();
        queue.wake(work("a"));
        queue.pop();
        queue.wake(work("a"));
        assert_eq!(queue.pop(), None);
        queue.done(work("a"), Turn::Done, None, START);
        let next = queue.pop().unwrap();
        assert_eq!((next.work, next.successes), (work("a"), 1));
    }

    #[test]
    fn failures_wait_longer_each_time_whatever_wakes_them() {
        let mut queue = Queue::default();
        queue.wake(work("a"));
        let mut now = START;
        let mut waits = Vec::new();
        for _ in 0..16 {
            queue.pop().unwrap();
            queue.done(work("a"), Turn::Failed, None, now);
            queue.wake(work("a"));
            assert_eq!(queue.pop(), None);
            let due = queue.next_due().unwrap();
            waits.push(due - now);
            now = due;
            queue.release(now);
        }
        assert!(waits.is_sorted());
        assert_eq!((waits[0], waits[1]), (BACKOFF_FIRST, BACKOFF_FIRST * 2));
        assert_eq!(*waits.last().unwrap(), BACKOFF_LONGEST);
    }

    #[test]
    fn a_timer_brings_a_key_back_once() {
        let mut queue = Queue::default();
        queue.wake(work("a"));
        queue.pop();
        queue.done(work("a"), Turn::Done, Some(Duration::from_secs(5)), START);
        queue.release(Duration::from_secs(4));
        assert_eq!(queue.pop(), None);
        queue.release(Duration::from_secs(5));
        assert!(queue.pop().is_some());
        queue.done(work("a"), Turn::Unchanged, None, Duration::from_secs(5));
        queue.release(Duration::from_secs(500));
        assert_eq!(queue.pop(), None);
        assert!(queue.entries.is_empty());
    }

    #[test]
    fn a_key_can_be_postponed_until_it_has_news_that_cannot_wait() {
        let (mut queue, second) = (Queue::default(), Duration::from_secs(1));
        queue.wake_by(work("a"), second, 2 * second);
        queue.release(2 * second);
        assert_eq!(queue.pop().unwrap().paced_since, Some(second));
        queue.postpone(work("a"), second, 4 * second);
        queue.wake_by(work("a"), 3 * second, 5 * second);
        assert_eq!(queue.pop(), None);
        queue.release(4 * second);
        assert_eq!(queue.pop().unwrap().paced_since, Some(second));
        queue.postpone(work("a"), second, 6 * second);
        queue.wake(work("a"));
        queue.wake_by(work("a"), 5 * second, 5 * second);
        assert_eq!(queue.pop().unwrap().paced_since, None);
    }

    #[test]
    fn only_a_key_that_nothing_woke_counts_as_swept() {
        let mut queue = Queue::default();
        queue.sweep(work("a"));
        queue.sweep(work("b"));
        queue.wake(work("b"));
        queue.wake(work("c"));
        queue.sweep(work("c"));
        let swept: Vec<bool> = std::iter::from_fn(|| queue.pop())
            .map(|next| next.swept)
            .collect();
        assert_eq!(swept, [true, false, false]);
    }
}
