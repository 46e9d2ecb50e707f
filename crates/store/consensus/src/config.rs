//! How a replica is set up.

use crate::tls::TlsParts;
use pontoon_identity::Vault;
use pontoon_world::World;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// Everything that [`crate::Consensus::open`] needs.
#[derive(Debug, Clone)]
pub struct Config {
    /// This member's id: above zero, never reused in the cluster.
    pub node: u64,
    /// The cluster's id.
    pub cluster: String,
    /// Where everything is kept.
    pub data_dir: PathBuf,
    /// The members of a cluster that is made at the first start, with their addresses; `None` for a
    /// member that will be added to a cluster. It does nothing later.
    pub founders: Option<BTreeMap<u64, String>>,
    /// Certificates; `None` for a single member and for tests.
    pub tls: Option<TlsParts>,
    /// Time and size settings.
    pub tuning: Tuning,
    /// Clock and entropy.
    pub world: World,
    /// What is stored is sealed with.
    pub vault: Arc<Vault>,
}

/// Time and size settings of a replica. They should be the same on all members.
#[derive(Debug, Clone, Copy)]
pub struct Tuning {
    /// Between two heartbeats of a leader.
    pub heartbeat: Duration,
    /// How long a candidate waits for votes before it stands again, without the network's delay
    /// ([`crate::limits::MAX_ROUND_TRIP`]).
    pub election_min: Duration,
    /// Time without a leader before an election, without the network's delay; also the leader's
    /// lease.
    pub election_max: Duration,
    /// Log entries between two snapshots.
    pub snapshot_entries: u64,
    /// Log entries kept behind a snapshot: followers that lag less get the log.
    pub kept_entries: u64,
    /// Bytes by which the log may grow between two snapshots, however few entries that are, and
    /// that stay behind one.
    pub log_bytes: u64,
    /// Between two comparisons of what the members hold.
    pub compare: Duration,
}

impl Tuning {
    /// For servers: a lost leader is replaced within a second.
    #[must_use]
    pub const fn standard() -> Self {
        Self {
            heartbeat: Duration::from_millis(100),
            election_min: Duration::from_millis(300),
            election_max: Duration::from_millis(500),
            snapshot_entries: 100_000,
            kept_entries: 100_000,
            log_bytes: 64 << 20,
            compare: Duration::from_secs(2),
        }
    }
}

pub(crate) fn milliseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

impl Config {
    pub(crate) fn raft(&self) -> openraft::Config {
        let tuning = &self.tuning;
        let lease = milliseconds(tuning.election_max);
        openraft::Config {
            cluster_name: self.cluster.clone(),
            // Heartbeats and elections have timers of their own (`timing`). Of these only the last
            // matters as what it is called: the lease, in which a member that hears its leader
            // gives nobody else its vote. The first is how long a heartbeat may take, the second
            // how long a request for a vote may. openraft demands that each is longer than the one
            // before.
            enable_tick: false,
            enable_elect: false,
            heartbeat_interval: lease.saturating_sub(2),
            election_timeout_min: lease.saturating_sub(1),
            election_timeout_max: lease,
            enable_pre_vote: Some(true),
            // As in the paper: who led starts as a follower.
            enable_leader_restore: Some(false),
            // `rollback` decides when openraft sees that a follower has lost entries.
            allow_log_reversion: Some(true),
            snapshot_policy: openraft::SnapshotPolicy::LogsSinceLast(tuning.snapshot_entries),
            max_in_snapshot_log_to_keep: tuning.kept_entries,
            replication_lag_threshold: tuning.snapshot_entries + tuning.kept_entries,
            purge_batch_size: (tuning.kept_entries / 8).max(1),
            max_payload_entries: 1_024,
            install_snapshot_timeout: milliseconds(crate::limits::SNAPSHOT_DEADLINE),
            ..openraft::Config::default()
        }
    }
}
