//! The quota on the size of all objects
//! ([ADR 62](../../../../docs/adr/0062-the-store-has-a-quota.md)). The server that proposes a
//! transaction checks it, so `apply` knows no quota, and a larger store opens.
//!
//! Invariants:
//! - a transaction that does not grow the store is never refused;
//! - what a server has admitted counts until it is applied there.

mod capacity;
mod deletion;
mod demand;
#[cfg(test)]
mod tests;
mod usage;

pub use capacity::{Capacity, Limit, Source};
pub use deletion::{is_deletion, omit_journal_bodies};
pub(crate) use usage::cost;
pub use usage::{Largest, replaced_bytes, used_bytes};

use crate::command::Transaction;
use crate::limits::{QUOTA_STEP_BYTES, QUOTA_STEPS, QUOTA_WARNING_PERCENT};
use crate::replica::Replica;
use crate::view::View;
use demand::Demand;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use usage::Size;

/// The quota as one server enforces it. It refuses nothing before [`Quota::enforce`].
#[derive(Debug, Default)]
pub struct Quota(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    own: Option<Limit>,
    /// The growth of admitted transactions that have no outcome yet.
    pending: u64,
    /// A quota, and the size at which its headroom begins.
    base: Option<(u64, u64)>,
}

/// The growth of an admitted transaction. It counts until this is dropped.
#[derive(Debug)]
#[must_use]
pub struct Reservation<'a> {
    quota: &'a Quota,
    bytes: u64,
}

/// A transaction would grow a store that is full. Any user may get it, so it names no namespace.
#[derive(Debug, Clone, thiserror::Error)]
#[error(
    "the cluster's store is full: objects take {}, this write adds {}, and the quota is {limit}. The largest \
     resources are {resources}. Delete objects, or ask an administrator to raise the quota (see `pontoon why`)",
    Size(self.used),
    Size(self.growth)
)]
pub struct Exceeded {
    used: u64,
    growth: u64,
    limit: Limit,
    resources: Largest,
}

/// The store is full, or nearly so.
#[derive(Debug, Clone)]
pub struct Warning {
    used: u64,
    limit: Limit,
    resources: Largest,
    namespaces: Largest,
}

impl Quota {
    /// Sets what this server can hold.
    pub fn enforce(&self, member: u64, capacity: Capacity) {
        self.state().own = Some(Limit { member, capacity });
    }

    /// The quota of the smallest server. `None` while none is enforced here.
    #[must_use]
    pub fn limit(&self, view: &View) -> Option<Limit> {
        let own = self.state().own;
        own.map(|own| own.or_smaller(view))
    }

    /// Admits a transaction. `view` gives the newest view.
    ///
    /// # Errors
    /// [`Exceeded`] when it must not be proposed.
    pub fn admit(
        &self,
        view: impl Fn() -> Arc<View>,
        transaction: &Transaction,
    ) -> Result<Reservation<'_>, Exceeded> {
        let reserved = |bytes: u64| Reservation { quota: self, bytes };
        let Some(own) = self.state().own else {
            return Ok(reserved(0));
        };
        let present = view();
        let limit = own.or_smaller(&present);
        let quota = limit.capacity.bytes;
        // Far from the quota, no object is looked up or parsed.
        let estimate = demand::estimate(transaction);
        let mut state = self.state();
        if used_bytes(&present) + state.pending + estimate <= quota / 2 {
            state.base = None;
            state.pending += estimate;
            return Ok(reserved(estimate));
        }
        drop(state);
        let demand = Demand::of(&present, transaction, quota);
        let mut state = self.state();
        // Read under the lock, so that each admitted transaction is in this view or pending.
        let used = used_bytes(&view());
        let step = (quota / QUOTA_STEPS).max(QUOTA_STEP_BYTES);
        let base = state.base_of(quota, step, used);
        if demand.fits(used + state.pending, quota, base, step) {
            state.pending += demand.growth;
            return Ok(reserved(demand.growth));
        }
        drop(state);
        Err(Exceeded {
            used,
            growth: demand.growth,
            limit,
            resources: Largest::resources(&present),
        })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// A store that is found far above its quota needs headroom too. That begins near its size, and
    /// follows it down.
    fn base_of(&mut self, quota: u64, step: u64, used: u64) -> u64 {
        let base = match self.base {
            Some((known, base)) if known == quota => base.min(used),
            _ => used.saturating_sub(step),
        };
        self.base.insert((quota, base.max(quota))).1
    }
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        if self.bytes > 0 {
            self.quota.state().pending -= self.bytes;
        }
    }
}

/// Whether a replica would admit a transaction at present. Its own refusal is only text.
///
/// # Errors
/// [`Exceeded`].
pub fn check(replica: &dyn Replica, transaction: &Transaction) -> Result<(), Exceeded> {
    match replica.quota() {
        Some(quota) => quota.admit(|| replica.view(), transaction).map(drop),
        None => Ok(()),
    }
}

impl Warning {
    /// `None` while the store is far from its quota.
    #[must_use]
    pub fn of(view: &View, limit: Limit) -> Option<Self> {
        let used = used_bytes(view);
        (used >= limit.capacity.bytes / 100 * QUOTA_WARNING_PERCENT).then(|| Self {
            used,
            limit,
            resources: Largest::resources(view),
            namespaces: Largest::namespaces(view),
        })
    }
}

impl std::fmt::Display for Warning {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "the store is {} % full: objects take {}, and the quota is {}. Beyond it, new objects are refused. The \
             largest resources are {}. The largest namespaces are {}. Delete objects, or {}",
            self.used.saturating_mul(100) / self.limit.capacity.bytes.max(1),
            Size(self.used),
            self.limit,
            self.resources,
            self.namespaces,
            match self.limit.capacity.source {
                Source::Memory => "give the servers more memory",
                Source::Disk => "give the servers larger disks",
                Source::Setting => "raise --store-quota",
            }
        )
    }
}
