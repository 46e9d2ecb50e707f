//! A member's narrow link: all that it sends shares one queue, which empties at a fixed rate.
//!
//! Connections take turns with one segment each, as TCP shares a bottleneck. So a heartbeat waits for the queue, and not for
//! all of a large entry.

use super::{Connection, Link, Pipe};
use std::collections::BTreeMap;
use std::time::Duration;

/// The payload of a TCP segment on Ethernet.
const SEGMENT_BYTES: usize = 1_448;

/// How long a full queue takes to empty.
const QUEUE: Duration = Duration::from_millis(50);

#[derive(Debug)]
pub(super) struct Uplink {
    bytes_per_second: u64,
    /// When the queue is empty.
    free_at: Duration,
    /// The connection that had the last turn.
    served: u64,
}

impl Uplink {
    pub(super) const fn new(bytes_per_second: u64) -> Self {
        Self {
            bytes_per_second,
            free_at: Duration::ZERO,
            served: 0,
        }
    }

    /// Fills the queue with what `member` has written.
    pub(super) fn fill(
        &mut self,
        member: u64,
        now: Duration,
        connections: &mut BTreeMap<u64, Connection>,
        links: &BTreeMap<(u64, u64), Link>,
    ) {
        let sending_end = |open: &Connection| {
            let end = open.members.iter().position(|it| *it == member)?;
            let link = links.get(&(member, open.members[1 - end]));
            let pipe = &open.pipes[end];
            let is_stopped = open.dead || pipe.broken || link.is_some_and(|link| link.cut);
            (!is_stopped && !pipe.unsent.is_empty()).then_some(end)
        };
        while self.free_at < now + QUEUE {
            let later = connections.range(self.served + 1..);
            let next = later
                .chain(connections.range(..=self.served))
                .find_map(|(id, open)| Some((*id, sending_end(open)?)));
            let Some((id, end)) = next else { return };
            self.served = id;
            if let Some(open) = connections.get_mut(&id) {
                self.send_segment(now, &mut open.pipes[end]);
            }
        }
    }

    fn send_segment(&mut self, now: Duration, pipe: &mut Pipe) {
        let Some((delay, mut rest)) = pipe.unsent.pop_front() else {
            return;
        };
        let segment = rest.split_to(rest.len().min(SEGMENT_BYTES));
        if !rest.is_empty() {
            pipe.unsent.push_front((delay, rest));
        }
        let nanos = segment.len() as u64 * 1_000_000_000 / self.bytes_per_second;
        self.free_at = self.free_at.max(now) + Duration::from_nanos(nanos);
        pipe.send(self.free_at + delay, segment);
    }
}
