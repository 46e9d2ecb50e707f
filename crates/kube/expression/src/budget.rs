//! What evaluations may still cost.

use crate::EvalError;
use crate::limits::{MAX_EVALUATION_COST, MAX_REQUEST_COST};

/// The cost that the evaluations for one request have left.
#[derive(Debug, Clone)]
pub struct Budget {
    left: u64,
}

impl Default for Budget {
    fn default() -> Self {
        Self::new(MAX_REQUEST_COST)
    }
}

impl Budget {
    /// A budget of so many units.
    pub fn new(units: u64) -> Self {
        Self { left: units }
    }

    /// Whether each further evaluation would fail.
    pub fn is_spent(&self) -> bool {
        self.left == 0
    }

    /// Runs `work` with the share that one evaluation may use.
    pub(crate) fn share<T>(&mut self, work: impl FnOnce(&mut Budget) -> T) -> T {
        let mut share = Self::new(self.left.min(MAX_EVALUATION_COST));
        self.left -= share.left;
        let result = work(&mut share);
        self.left += share.left;
        result
    }

    /// Pays for work before it is done.
    pub(crate) fn pay(&mut self, units: usize) -> Result<(), EvalError> {
        let left = self.left.checked_sub(units as u64);
        self.left = left.unwrap_or(0);
        left.map(drop).ok_or(EvalError::TooCostly)
    }

    pub(crate) fn pay_bytes(&mut self, bytes: usize) -> Result<(), EvalError> {
        self.pay(bytes / 10)
    }

    /// The units that are not spent.
    pub fn left(&self) -> u64 {
        self.left
    }
}
