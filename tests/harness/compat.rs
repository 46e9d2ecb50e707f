//! The released forms of what `pontoon_fixtures` and `pontoon_launcher` do.

use crate::{Following, Replacing};
use std::time::Duration;

/// Blocks until `probe` succeeds, for at most [`crate::PATIENCE`].
#[track_caller]
pub fn eventually<T>(what: &str, probe: impl FnMut() -> Result<T, String>) -> T {
    pontoon_fixtures::eventually(what, probe)
}

/// Blocks until `probe` succeeds, for at most `patience`.
#[track_caller]
pub fn eventually_within<T>(
    patience: Duration,
    what: &str,
    probe: impl FnMut() -> Result<T, String>,
) -> T {
    pontoon_fixtures::eventually_within(patience, what, probe)
}

impl Drop for Following {
    fn drop(&mut self) {
        self.0.kill();
    }
}

impl Drop for Replacing {
    fn drop(&mut self) {
        self.0.kill();
    }
}
