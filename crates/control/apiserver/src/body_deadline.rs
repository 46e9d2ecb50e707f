//! The deadline of a body or a message, which moves on as its bytes arrive.

use crate::limits::{BODY_SLOWEST_BYTES_PER_SECOND, BODY_TIMEOUT};
use std::time::Duration;
use tokio::time::Instant;

/// The deadline after so many more bytes. A fast beginning earns no time for a later pause.
pub(crate) fn extend(deadline: Instant, bytes: usize) -> Instant {
    let earned = Duration::from_secs(bytes as u64) / BODY_SLOWEST_BYTES_PER_SECOND;
    (deadline + earned).min(Instant::now() + BODY_TIMEOUT)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_slow_body_goes_on_and_a_trickle_ends() {
        for (bytes_per_second, lasts) in [(125_000, true), (1_000, false)] {
            let mut deadline = Instant::now() + BODY_TIMEOUT;
            for _ in 0..2 * BODY_TIMEOUT.as_secs() {
                tokio::time::advance(Duration::from_secs(1)).await;
                deadline = extend(deadline, bytes_per_second);
            }
            assert_eq!(deadline > Instant::now(), lasts);
            assert!(deadline <= Instant::now() + BODY_TIMEOUT);
        }
    }
}
