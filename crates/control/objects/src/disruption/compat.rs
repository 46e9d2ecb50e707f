//! The count of a budget's pods in its released form.

use super::{Budget, allowed};
use pontoon_state::{Object, Stored, View};
use std::sync::Arc;

/// How a budget's pods stand.
#[derive(Debug, Default)]
pub struct Balance<'a> {
    /// How many there should be.
    pub expected: usize,
    /// How many must be healthy.
    pub desired: usize,
    /// Those that are ready, and not being deleted.
    pub healthy: Vec<&'a Arc<Object>>,
}

impl Balance<'_> {
    /// How many healthy pods may be evicted.
    #[must_use]
    pub fn allowed(&self) -> usize {
        allowed(self.expected, self.desired, self.healthy.len())
    }
}

impl Budget {
    /// As [`Budget::count`]. It unpacks the healthy pods.
    ///
    /// # Errors
    /// Why the number of expected pods is not known.
    #[deprecated(note = "use `count`")]
    pub fn balance<'a>(&self, view: &'a View) -> Result<Balance<'a>, String> {
        let count = self.count(view)?;
        Ok(Balance {
            expected: count.expected,
            desired: count.desired,
            healthy: count.healthy.into_iter().map(Stored::as_object).collect(),
        })
    }
}
