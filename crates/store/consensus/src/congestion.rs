//! Notices that a transfer fills a narrow link.
//!
//! Heartbeats then wait in the link's queue, or are lost in it. An election would end the transfer,
//! and the next leader would fare no better. So heartbeats, connections and elections get more time
//! while some member receives a message slowly. Only liveness depends on this.

use crate::limits::{APPEND_STALL, CONGESTION_KEPT, SLOW_MESSAGE};
use http_body_util::BodyExt as _;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use tonic::body::Body;

/// A gRPC message begins with a flag and four bytes of length.
const PREFIX_BYTES: usize = 5;

/// When a part of a slow message last arrived.
#[derive(Debug, Default)]
pub(crate) struct Congestion {
    here: Arc<Mutex<Option<Instant>>>,
    /// By another member's report.
    elsewhere: Mutex<Option<Instant>>,
}

/// The message that a body is in the middle of.
#[derive(Debug, Default)]
struct Unfinished {
    begun: Option<Instant>,
    prefix_read: usize,
    /// The length while the prefix is read, and then what is left of it.
    missing: u32,
}

impl Congestion {
    /// A request's body that notes its slow messages.
    pub(crate) fn watch(&self, body: Body) -> Body {
        let (here, mut message) = (self.here.clone(), Unfinished::default());
        Body::new(body.map_frame(move |frame| {
            let now = Instant::now();
            if let Some(data) = frame.data_ref()
                && message.advance(data, now) >= SLOW_MESSAGE
            {
                *here.lock() = Some(now);
            }
            frame
        }))
    }

    /// What this member tells the others. It leaves out their reports, which would go round for ever.
    pub(crate) fn is_here(&self) -> bool {
        is_within(&self.here, APPEND_STALL)
    }

    /// Another member says that it [is congested](Self::is_here).
    pub(crate) fn note_report(&self) {
        *self.elsewhere.lock() = Some(Instant::now());
    }

    pub(crate) fn is_anywhere(&self) -> bool {
        is_within(&self.here, CONGESTION_KEPT) || is_within(&self.elsewhere, CONGESTION_KEPT)
    }
}

fn is_within(last: &Mutex<Option<Instant>>, period: Duration) -> bool {
    last.lock().is_some_and(|at| at.elapsed() < period)
}

impl Unfinished {
    /// Takes the next bytes. Gives for how long the message that they continue has been arriving.
    fn advance(&mut self, mut data: &[u8], now: Instant) -> Duration {
        let age = self.begun.map_or(Duration::ZERO, |begun| now - begun);
        while let [byte, rest @ ..] = data {
            self.begun.get_or_insert(now);
            if self.prefix_read < PREFIX_BYTES {
                // The length shifts the flag out.
                self.missing = self.missing << 8 | u32::from(*byte);
                self.prefix_read += 1;
                data = rest;
            } else {
                let taken =
                    u32::try_from(data.len()).map_or(self.missing, |it| it.min(self.missing));
                self.missing -= taken;
                data = &data[taken as usize..];
            }
            if self.prefix_read == PREFIX_BYTES && self.missing == 0 {
                *self = Self::default();
            }
        }
        age
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_time_within_one_message_counts() {
        let (mut message, start) = (Unfinished::default(), Instant::now());
        let frames: [(&[u8], u64); 8] = [
            (&[0, 0, 0, 0, 1, 9], 0),
            (&[0, 0, 0, 0, 0], 0),
            (&[1, 0, 0], 0),
            (&[1, 1, 9], 1),
            (&[9; 255], 2),
            (&[9, 0, 0, 0, 0, 2, 9], 3),
            (&[9], 1),
            (&[0], 0),
        ];
        for (second, (data, age)) in (0..).zip(frames) {
            let now = start + Duration::from_secs(second);
            assert_eq!(message.advance(data, now).as_secs(), age, "{second}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_report_counts_for_a_while_and_is_not_passed_on() {
        let congestion = Congestion::default();
        congestion.note_report();
        assert!(congestion.is_anywhere() && !congestion.is_here());
        tokio::time::advance(CONGESTION_KEPT).await;
        assert!(!congestion.is_anywhere());
    }
}
