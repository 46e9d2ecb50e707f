//! Tells for which files the change time can be trusted.
//!
//! A page that is mapped and dirty changes without a new change time, until it is flushed. So the
//! caller notes a time and then flushes the file system. A file with an earlier change time is
//! *settled*: each further change gives it another one.

use crate::limits::{CHANGE_TIME_GRAIN, DIRECT_WRITE_TIME};
use crate::node::Entry;
use jiff::Timestamp;
use std::collections::HashSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A time after which the caller flushes the file system, before it uses this.
#[derive(Clone, Debug)]
pub struct Cutoff {
    time: Timestamp,
    /// Both clocks at one time. They tell whether the first has been set back since.
    clocks: (Timestamp, Instant),
    direct: Arc<HashSet<u64>>,
}

impl Cutoff {
    /// `time` is of the kernel's clock.
    pub fn at(time: Timestamp) -> Self {
        Self {
            time,
            clocks: (Timestamp::now(), Instant::now()),
            direct: Arc::default(),
        }
    }

    /// No file is settled.
    pub fn never() -> Self {
        Self::at(Timestamp::MIN)
    }

    /// Names the inodes that are open for writes with `O_DIRECT`. They settle later.
    pub fn with_direct_io(mut self, inodes: HashSet<u64>) -> Self {
        self.direct = Arc::new(inodes);
        self
    }

    /// For a reader that cannot wait for writes in flight. All files settle as late as with `O_DIRECT`.
    pub fn without_waiting(mut self) -> Self {
        self.time = self
            .time
            .checked_sub(DIRECT_WRITE_TIME)
            .unwrap_or(self.time);
        self
    }

    /// Whether an entry is settled.
    pub(super) fn covers(&self, entry: &Entry) -> bool {
        self.is_after(entry.stat.inode, entry.stat.changed)
    }

    fn is_after(&self, inode: u64, changed: Timestamp) -> bool {
        let expected = self.clocks.0 + self.clocks.1.elapsed();
        let set_back = Duration::try_from(expected.duration_since(Timestamp::now()));
        let mut margin = CHANGE_TIME_GRAIN + set_back.unwrap_or_default();
        // Some file systems keep only whole seconds.
        if changed.subsec_nanosecond() == 0 {
            margin += Duration::from_secs(1);
        }
        if self.direct.contains(&inode) {
            margin += DIRECT_WRITE_TIME;
        }
        changed.checked_add(margin).is_ok_and(|it| it < self.time)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn direct_io_and_a_clock_that_was_set_back_keep_a_file_from_settling() {
        let now = Timestamp::now();
        let ago = |seconds| now - Duration::from_secs(seconds);
        let mut cutoff = Cutoff::at(now).with_direct_io([2].into());
        assert!(cutoff.is_after(1, ago(10)) && !cutoff.is_after(1, now));
        assert!(cutoff.is_after(2, ago(100)) && !cutoff.is_after(2, ago(10)));
        cutoff.clocks.0 += Duration::from_secs(3600);
        assert!(cutoff.is_after(1, ago(4000)) && !cutoff.is_after(1, ago(100)));
        assert!(!Cutoff::never().is_after(1, ago(4000)));
    }
}
