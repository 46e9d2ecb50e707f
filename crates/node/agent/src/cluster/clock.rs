//! The node's clock: a steady time for timers, and the comparison with a server's clock. The server
//! keeps the result of that as the condition `ClockSkew`.

use super::Cluster;
use crate::limits::{CLOCK_PERIOD, CLOCK_SKEW_SECONDS};
use jiff::Timestamp;
use pontoon_wire::internal::node::v1::ClockReport;
use pontoon_world::World;
use std::sync::Arc;
use std::time::Duration;
use tonic::Status;

/// The shortest sleep: a timer that stays due must not spin.
const SLEEP_MIN: Duration = Duration::from_millis(1);

/// A time that begins as the time of day and then follows the monotonic clock, so it never steps.
#[derive(Debug)]
pub(crate) struct SteadyClock {
    world: World,
    origin: Timestamp,
    monotonic_origin: Duration,
}

impl SteadyClock {
    pub(crate) fn start(world: &World) -> Self {
        Self {
            world: world.clone(),
            origin: world.now(),
            monotonic_origin: world.clock().monotonic(),
        }
    }

    pub(crate) fn now(&self) -> Timestamp {
        let monotonic = self.world.clock().monotonic();
        let passed = monotonic.saturating_sub(self.monotonic_origin);
        self.origin.checked_add(passed).unwrap_or(Timestamp::MAX)
    }

    /// Sleeps until `at`, for ever without one.
    pub(crate) async fn sleep_until(&self, at: Option<Timestamp>) {
        let Some(at) = at else {
            return std::future::pending().await;
        };
        let left = Duration::try_from(at.duration_since(self.now())).unwrap_or_default();
        tokio::time::sleep(left.max(SLEEP_MIN)).await;
    }
}

/// Runs as long as one session.
pub(crate) async fn compare(cluster: Arc<Cluster>) {
    let mut told: Option<i64> = None;
    loop {
        if let Ok(ahead) = ahead(&cluster).await
            && told.is_none_or(|told| (told - ahead).abs() >= CLOCK_SKEW_SECONDS)
            && let ahead_seconds = Some(ahead)
            && cluster
                .compare_clocks(ClockReport { ahead_seconds })
                .await
                .is_ok()
        {
            told = Some(ahead);
        }
        tokio::time::sleep(CLOCK_PERIOD).await;
    }
}

/// By how many seconds this clock is ahead at least, however long the answer took. Zero for a small difference.
pub(crate) async fn ahead(cluster: &Cluster) -> Result<i64, Status> {
    let before = cluster.world.now().as_second();
    let answer = cluster.compare_clocks(ClockReport::default()).await?;
    let theirs = answer.unix_seconds;
    let ahead = theirs.max(before).min(cluster.world.now().as_second()) - theirs;
    Ok(if ahead.abs() < CLOCK_SKEW_SECONDS {
        0
    } else {
        ahead
    })
}
