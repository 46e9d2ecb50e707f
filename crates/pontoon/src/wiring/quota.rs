//! Measures what this server can hold, and tells its replica and the other servers.

use crate::limits::CAPACITY_PERIOD;
use crate::metrics::{STORE_QUOTA_BYTES, STORE_USED_BYTES};
use pontoon_consensus::Consensus;
use pontoon_runtime::internal::machine;
use pontoon_state::Replica as _;
use pontoon_state::internal::quota::{Capacity, Source, Warning, used_bytes};
use std::path::PathBuf;
use std::sync::Arc;

/// Keeps this server's capacity current: a cgroup's limit and a disk can change while it runs.
pub(super) struct CapacityKeeper {
    pub(super) consensus: Arc<Consensus>,
    pub(super) directory: PathBuf,
    /// `--store-quota`.
    pub(super) setting: Option<u64>,
}

impl CapacityKeeper {
    pub(super) async fn run(self) {
        loop {
            tokio::time::sleep(CAPACITY_PERIOD).await;
            self.refresh().await;
        }
    }

    pub(super) async fn refresh(&self) {
        let Some(quota) = self.consensus.quota() else {
            return;
        };
        let (member, capacity) = (self.consensus.node(), self.measure());
        quota.enforce(member, capacity);
        let announcement = capacity.announcement(member, &self.consensus.view());
        if let Some(transaction) = announcement
            && let Err(error) = self.consensus.propose(transaction).await
        {
            tracing::debug!(%error, "this server's capacity is not recorded yet");
        }
        let view = self.consensus.view();
        let limit = quota.limit(&view).map_or(0, |it| it.capacity.bytes);
        metrics::gauge!(STORE_USED_BYTES).set(used_bytes(&view) as f64);
        metrics::gauge!(STORE_QUOTA_BYTES).set(limit as f64);
    }

    fn measure(&self) -> Capacity {
        let source = Source::Setting;
        match self.setting {
            Some(0) => Capacity {
                bytes: u64::MAX,
                source,
            },
            Some(bytes) => Capacity { bytes, source },
            None => {
                let disk = machine::file_system(&self.directory).bytes.capacity;
                Capacity::of_machine(machine::own_memory_bytes(), disk)
            }
        }
    }
}

/// That the store is nearly full. The server that decides the quota says so, or the leader for it.
pub(super) fn fault(consensus: &Consensus) -> Option<String> {
    let view = consensus.view();
    let limit = consensus.quota()?.limit(&view)?;
    let stands_in = consensus.leadership().ready && consensus.silent().contains(&limit.member);
    if limit.member != consensus.node() && !stands_in {
        return None;
    }
    Warning::of(&view, limit).map(|it| it.to_string())
}
