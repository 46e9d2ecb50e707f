//! Who gets the next seat. The rules are in [`super`].
//!
//! Invariant: while somebody waits, a seat is in use or on offer, and its return calls the next.

use super::{Flow, Lane, Standing};
use crate::limits::{
    CONTENTION, COSTLY_DRAFT, QUIET_BURST, QUIET_RATIO, SEAT_OFFER, SLOW_POLL, SLOW_POLLS_ASIDE,
};
use std::collections::{HashMap, VecDeque};
use std::task::Waker;
use std::time::Duration;

/// Leave to run.
#[derive(Debug, Clone, Copy)]
pub(super) struct Seat {
    flow: u64,
    since: Duration,
    /// Whether fair queuing gave it.
    is_queued: bool,
    /// Whether its flow has just blocked a thread for long.
    pub(super) is_slow: bool,
}

#[derive(Default)]
pub(super) struct Queues {
    processors: usize,
    flows: HashMap<u64, Usage>,
    /// The flows that have a lane.
    backlog: Vec<u64>,
    waiting: HashMap<u64, Waiter>,
    offers: Vec<(u64, Seat)>,
    numbers: u64,
    /// Seats in use or on offer, and how many of them fair queuing gave.
    taken: usize,
    queued_taken: usize,
    /// [`Usage::served`] of the flow that went last.
    virtual_time: u128,
    latest: Option<(u64, Duration)>,
    contended_until: Duration,
    /// Whether a task calls [`Queues::expire`].
    pub(super) is_watched: bool,
}

struct Waiter {
    flow: u64,
    lane: Lane,
    waker: Waker,
}

struct Usage {
    flow: Flow,
    running: usize,
    /// Numbers of those who wait, and of some who have left.
    lanes: VecDeque<(Lane, VecDeque<u64>)>,
    queued_requests: usize,
    /// Requests that have not begun, because others of the flow are under way.
    held_back: usize,
    /// Nanoseconds for each share.
    served: u128,
    /// When a flow that used what this one did would have become quiet.
    busy_until: Duration,
    slow_polls: usize,
}

impl Usage {
    fn is_quiet(&self, now: Duration) -> bool {
        self.busy_until <= now + QUIET_BURST * QUIET_RATIO
    }

    fn next_in_turn(&mut self) -> Option<u64> {
        let (lane, mut numbers) = self.lanes.pop_front()?;
        let number = numbers.pop_front();
        if !numbers.is_empty() {
            self.lanes.push_back((lane, numbers));
        }
        number
    }
}

impl Queues {
    pub(super) fn new(processors: usize) -> Self {
        Self {
            processors,
            ..Self::default()
        }
    }

    pub(super) fn queued(&self, flow: Flow) -> usize {
        self.flows
            .get(&flow.id)
            .map_or(0, |usage| usage.queued_requests + usage.held_back)
    }

    /// Whether a new request belongs to a busy flow beside others. Then it counts as waiting until
    /// [`Queues::let_go`].
    pub(super) fn hold_back(&mut self, flow: Flow, now: Duration) -> bool {
        let is_limited = flow.standing == Standing::Limited && now < self.contended_until;
        let usage = self.flows.get_mut(&flow.id);
        let busy = usage.filter(|usage| is_limited && !usage.is_quiet(now));
        busy.map(|usage| usage.held_back += 1).is_some()
    }

    pub(super) fn let_go(&mut self, flow: Flow) {
        if let Some(usage) = self.flows.get_mut(&flow.id) {
            usage.held_back -= 1;
        }
    }

    /// A seat, or a number in `waiting` with which to ask again when the waker is called.
    pub(super) fn ask(
        &mut self,
        flow: Flow,
        lane: Lane,
        waiting: &mut Option<u64>,
        waker: &Waker,
        now: Duration,
    ) -> Option<Seat> {
        if let Some(waiter) = waiting.and_then(|number| self.waiting.get_mut(&number)) {
            waiter.waker.clone_from(waker);
            return None;
        }
        let called = waiting.take();
        if let Some(seat) = called.and_then(|number| self.take_offer(number)) {
            return Some(Seat { since: now, ..seat });
        }
        self.notice(flow, now);
        let is_free = self.backlog.is_empty() && self.taken < self.seats(flow, now);
        let usage = self.usage(flow, now);
        let is_first = usage.running == 0 && (usage.lanes.is_empty() || usage.is_quiet(now));
        // Who comes after the offer has expired has waited already, and has paid for it.
        if is_free || is_first || called.is_some() || flow.standing == Standing::Exempt {
            return self.seat(flow.id, false, now);
        }
        *waiting = Some(self.enqueue(flow, lane, waker, now));
        None
    }

    pub(super) fn give_back(&mut self, seat: Seat, now: Duration) {
        self.taken -= 1;
        self.queued_taken -= usize::from(seat.is_queued);
        self.charge(seat, now);
        let is_next =
            |usage: &Usage| usage.running == 0 && !usage.lanes.is_empty() && usage.is_quiet(now);
        while self.flows.get(&seat.flow).is_some_and(is_next) {
            self.offer(seat.flow, false, now);
        }
        self.call_next(now);
    }

    /// The future of a number is dropped.
    pub(super) fn leave(&mut self, number: u64, now: Duration) {
        self.stop_waiting(number);
        if let Some(seat) = self.take_offer(number) {
            self.give_back(seat, now);
        }
    }

    /// Takes back old offers, at the cost of their flow. Says whether to call it again.
    pub(super) fn expire(&mut self, now: Duration) -> bool {
        let old = self
            .offers
            .extract_if(.., |(_, seat)| seat.since + SEAT_OFFER <= now);
        for (_, seat) in old.collect::<Vec<_>>() {
            self.give_back(seat, now);
        }
        self.is_watched = !(self.backlog.is_empty() && self.offers.is_empty());
        self.is_watched
    }

    fn notice(&mut self, flow: Flow, now: Duration) {
        if flow.standing != Standing::Stranger
            && let Some((other, at)) = self.latest.replace((flow.id, now))
            && other != flow.id
        {
            self.contended_until = at + CONTENTION;
        }
    }

    fn seats(&self, flow: Flow, now: Duration) -> usize {
        if now < self.contended_until || flow.standing == Standing::Stranger {
            self.processors.div_ceil(2)
        } else {
            self.processors
        }
    }

    fn usage(&mut self, flow: Flow, now: Duration) -> &mut Usage {
        if self.flows.len() == self.flows.capacity() && !self.flows.contains_key(&flow.id) {
            self.flows.retain(|_, it| {
                it.running + it.held_back > 0 || !it.lanes.is_empty() || it.busy_until > now
            });
        }
        let usage = self.flows.entry(flow.id).or_insert_with(|| Usage {
            flow,
            running: 0,
            lanes: VecDeque::new(),
            queued_requests: 0,
            held_back: 0,
            served: 0,
            busy_until: now,
            slow_polls: 0,
        });
        usage.flow = flow;
        usage
    }

    fn seat(&mut self, flow: u64, is_queued: bool, now: Duration) -> Option<Seat> {
        let usage = self.flows.get_mut(&flow)?;
        usage.running += 1;
        self.taken += 1;
        self.queued_taken += usize::from(is_queued);
        let is_slow = usage.slow_polls > 0;
        usage.slow_polls = usage.slow_polls.saturating_sub(1);
        Some(Seat {
            flow,
            since: now,
            is_queued,
            is_slow,
        })
    }

    fn enqueue(&mut self, flow: Flow, lane: Lane, waker: &Waker, now: Duration) -> u64 {
        self.numbers += 1;
        let (number, virtual_time) = (self.numbers, self.virtual_time);
        let waiter = Waiter {
            flow: flow.id,
            lane,
            waker: waker.clone(),
        };
        self.waiting.insert(number, waiter);
        let usage = self.usage(flow, now);
        let is_new = usage.lanes.is_empty();
        usage.queued_requests += usize::from(matches!(lane, Lane::Requests(_)));
        match usage.lanes.iter_mut().find(|(own, _)| *own == lane) {
            Some((_, numbers)) => numbers.push_back(number),
            None => usage.lanes.push_back((lane, [number].into())),
        }
        if is_new {
            // A flow saves nothing up while it asks for nothing.
            usage.served = usage.served.max(virtual_time);
            self.backlog.push(flow.id);
        }
        number
    }

    fn charge(&mut self, seat: Seat, now: Duration) {
        let took = now.saturating_sub(seat.since);
        let level = |id: &u64| self.flows.get(id).map(|usage| usage.flow.level);
        let is_peer = |id: &&u64| **id != seat.flow && level(id) == level(&seat.flow);
        let peers = self.backlog.iter().filter(is_peer).count() as u128;
        let Some(usage) = self.flows.get_mut(&seat.flow) else {
            return;
        };
        usage.running -= 1;
        let longest = now + 10 * QUIET_BURST * QUIET_RATIO;
        usage.busy_until = longest.min(usage.busy_until.max(now) + took * QUIET_RATIO);
        if took > COSTLY_DRAFT || (took > SLOW_POLL && now < self.contended_until) {
            usage.slow_polls = SLOW_POLLS_ASIDE;
        }
        // What a flow uses while nobody waits is not held against it.
        if !self.backlog.is_empty() {
            usage.served += took.as_nanos() * (1 + peers) / u128::from(usage.flow.shares.max(1));
        }
    }

    fn call_next(&mut self, now: Duration) {
        loop {
            let backlog = self.backlog.iter().filter_map(|id| self.flows.get(id));
            let Some(next) = backlog.min_by_key(|usage| usage.served) else {
                return;
            };
            // Quiet and exempt flows cannot take the last seat from those that wait.
            let is_starving = self.queued_taken == 0 && next.running == 0;
            if self.taken >= self.seats(next.flow, now) && !is_starving {
                return;
            }
            let (flow, served) = (next.flow.id, next.served);
            self.virtual_time = self.virtual_time.max(served);
            self.offer(flow, true, now);
        }
    }

    /// Offers a seat to the flow's next number, unless that has left.
    fn offer(&mut self, flow: u64, is_queued: bool, now: Duration) {
        let Some(usage) = self.flows.get_mut(&flow) else {
            return;
        };
        let number = usage.next_in_turn();
        if usage.lanes.is_empty() {
            self.backlog.retain(|id| *id != flow);
        }
        if let Some(number) = number
            && let Some(waiter) = self.stop_waiting(number)
            && let Some(seat) = self.seat(flow, is_queued, now)
        {
            self.offers.push((number, seat));
            waiter.waker.wake();
        }
    }

    fn stop_waiting(&mut self, number: u64) -> Option<Waiter> {
        let waiter = self.waiting.remove(&number)?;
        if let (Lane::Requests(_), Some(usage)) = (waiter.lane, self.flows.get_mut(&waiter.flow)) {
            usage.queued_requests -= 1;
        }
        Some(waiter)
    }

    fn take_offer(&mut self, number: u64) -> Option<Seat> {
        let place = self.offers.iter().position(|(own, _)| *own == number)?;
        Some(self.offers.swap_remove(place).1)
    }
}

#[cfg(test)]
mod tests;
