//! An amount that each holder has for itself. Who has used it up waits behind their own requests.

use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

pub(super) struct Budgets {
    size: usize,
    by_holder: Mutex<HashMap<u64, Arc<Semaphore>>>,
}

impl Budgets {
    pub(super) fn new(size: usize) -> Self {
        Self {
            size,
            by_holder: Mutex::default(),
        }
    }

    /// Waits for an amount, or for the whole budget if that is less.
    pub(super) async fn take(&self, holder: u64, amount: usize) -> Option<OwnedSemaphorePermit> {
        self.of(holder)
            .acquire_many_owned(self.permits(amount))
            .await
            .ok()
    }

    pub(super) fn try_take(&self, holder: u64, amount: usize) -> Option<OwnedSemaphorePermit> {
        self.of(holder)
            .try_acquire_many_owned(self.permits(amount))
            .ok()
    }

    fn permits(&self, amount: usize) -> u32 {
        amount.min(self.size).try_into().unwrap_or(u32::MAX)
    }

    fn of(&self, holder: u64) -> Arc<Semaphore> {
        let mut all = self.by_holder.lock();
        if all.len() == all.capacity() {
            all.retain(|_, budget| Arc::strong_count(budget) > 1);
        }
        let new = || Arc::new(Semaphore::new(self.size));
        all.entry(holder).or_insert_with(new).clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_budget_that_is_used_up_holds_up_only_its_holder_and_unused_ones_are_forgotten() {
        let budgets = Budgets::new(10);
        let whole = budgets.try_take(0, 99);
        assert!((1..1_000).all(|other| budgets.try_take(other, 10).is_some()));
        assert!(budgets.try_take(0, 1).is_none());
        drop(whole);
        assert!(budgets.try_take(0, 1).is_some());
        assert!(budgets.by_holder.lock().len() < 10);
    }
}
