//! What consensus counts.

use metrics::{Counter, Histogram, Unit, describe_counter, describe_gauge, describe_histogram};

/// Time from a proposal to its outcome.
pub const PROPOSE_SECONDS: &str = "pontoon_consensus_propose_seconds";
/// Proposals, by `result`: `done`, `unavailable`, `indeterminate`, `too_large`.
pub const PROPOSALS: &str = "pontoon_consensus_proposals_total";
/// Proposals of this replica that wait for their outcome.
pub const PROPOSALS_WAITING: &str = "pontoon_consensus_proposals_waiting";
/// Reads that wait to be confirmed.
pub const READS_WAITING: &str = "pontoon_consensus_reads_waiting";
/// Time to confirm a linearizable read.
pub const READ_SECONDS: &str = "pontoon_consensus_read_seconds";
/// Entries applied in one batch.
pub const APPLIED_ENTRIES: &str = "pontoon_consensus_apply_batch_entries";
/// Time to apply one batch.
pub const APPLY_SECONDS: &str = "pontoon_consensus_apply_seconds";
/// Index of the last entry applied.
pub const APPLIED_INDEX: &str = "pontoon_consensus_applied_index";
/// The present term.
pub const TERM: &str = "pontoon_consensus_term";
/// 1 where this replica leads and is ready, else 0.
pub const LEADS: &str = "pontoon_consensus_leader";
/// Changes of leader seen.
pub const LEADER_CHANGES: &str = "pontoon_consensus_leader_changes_total";
/// Messages refused because they named another cluster or member, or another one sent them.
pub const MISDIRECTED: &str = "pontoon_consensus_misdirected_messages_total";
/// Connections to the peers' port refused in their handshake, by `reason`.
pub const REFUSED: &str = "pontoon_consensus_handshakes_refused_total";
/// Snapshots installed from a leader.
pub const INSTALLED: &str = "pontoon_consensus_snapshots_installed_total";
/// 1 where this replica's state has diverged from a majority's, or nobody can tell, else 0.
pub const DIVERGED: &str = "pontoon_consensus_diverged";
/// Generation of the key that is sealed with.
pub const KEY_GENERATION: &str = "pontoon_consensus_key_generation";
/// Keys that this replica has.
pub const KEYS_HELD: &str = "pontoon_consensus_keys";
/// 1 where values sealed with older keys may be left, else 0.
pub const RESEALING: &str = "pontoon_consensus_resealing";

/// 1 where this replica's disk has less room than is kept in reserve, else 0.
pub const DISK_FULL: &str = "pontoon_consensus_disk_full";
/// 1 where this replica's disk takes seconds to sync, else 0.
pub const DISK_SLOW: &str = "pontoon_consensus_disk_slow";
/// 1 while this replica reaches no majority of the voters, else 0.
pub const NO_MAJORITY: &str = "pontoon_consensus_no_majority";
/// Times that this replica handed over leadership since its disk was full or slow.
pub const STEPPED_ASIDE: &str = "pontoon_consensus_stepped_aside_total";

/// How long the leader's oldest entry that is not applied has waited, since the last one was.
pub(crate) const COMMIT_WAIT_SECONDS: &str = "pontoon_consensus_commit_wait_seconds";

/// The series that every successful proposal updates, looked up once.
pub(crate) struct ProposalMetrics {
    pub seconds: Histogram,
    pub done: Counter,
}

impl ProposalMetrics {
    pub(crate) fn register() -> Self {
        Self {
            seconds: metrics::histogram!(PROPOSE_SECONDS),
            done: metrics::counter!(PROPOSALS, "result" => "done"),
        }
    }
}

/// Counts a refused handshake.
pub(crate) fn refused(why: &'static str) {
    metrics::counter!(REFUSED, "reason" => why).increment(1);
}

/// Tells how much waits.
pub(crate) fn waiting(proposals: usize, reads: usize) {
    let depth = |count: usize| f64::from(u32::try_from(count).unwrap_or(u32::MAX));
    metrics::gauge!(PROPOSALS_WAITING).set(depth(proposals));
    metrics::gauge!(READS_WAITING).set(depth(reads));
}

/// Says what each metric is. Called once at start.
pub fn describe() {
    describe_histogram!(
        PROPOSE_SECONDS,
        Unit::Seconds,
        "Time from a proposal to its outcome"
    );
    describe_counter!(PROPOSALS, Unit::Count, "Proposals by result");
    describe_gauge!(
        PROPOSALS_WAITING,
        Unit::Count,
        "Proposals of this replica that wait for their outcome"
    );
    describe_gauge!(
        READS_WAITING,
        Unit::Count,
        "Linearizable reads that wait to be confirmed"
    );
    describe_histogram!(
        READ_SECONDS,
        Unit::Seconds,
        "Time to confirm a linearizable read"
    );
    describe_histogram!(
        APPLIED_ENTRIES,
        Unit::Count,
        "Log entries applied in one batch"
    );
    describe_histogram!(
        APPLY_SECONDS,
        Unit::Seconds,
        "Time to apply one batch of log entries"
    );
    describe_gauge!(
        APPLIED_INDEX,
        Unit::Count,
        "Index of the last log entry applied"
    );
    describe_gauge!(
        COMMIT_WAIT_SECONDS,
        Unit::Seconds,
        "How long this leader has committed nothing while log entries wait"
    );
    describe_gauge!(TERM, Unit::Count, "The present Raft term");
    describe_gauge!(
        LEADS,
        Unit::Count,
        "Whether this replica leads and is ready"
    );
    describe_counter!(LEADER_CHANGES, Unit::Count, "Changes of leader seen");
    describe_counter!(
        MISDIRECTED,
        Unit::Count,
        "Messages of replicas refused as misdirected"
    );
    describe_gauge!(
        KEY_GENERATION,
        Unit::Count,
        "Generation of the key that stored data is sealed with"
    );
    describe_gauge!(
        KEYS_HELD,
        Unit::Count,
        "Keys that stored data may be sealed with"
    );
    describe_gauge!(
        RESEALING,
        Unit::Count,
        "1 where values sealed with older keys may be left"
    );
    describe_gauge!(
        DIVERGED,
        Unit::Count,
        "Whether this replica's state has diverged, or members differ and nobody can tell who is right"
    );
    describe_gauge!(
        DISK_FULL,
        Unit::Count,
        "Whether this replica's disk has less free space than is kept in reserve"
    );
    describe_gauge!(
        NO_MAJORITY,
        Unit::Count,
        "Whether this replica reaches no quorum of the voters"
    );
    describe_gauge!(
        DISK_SLOW,
        Unit::Count,
        "Whether this replica's disk takes seconds to sync"
    );
    describe_counter!(
        STEPPED_ASIDE,
        Unit::Count,
        "Times that leadership was handed over since the disk was full or slow"
    );
    describe_counter!(
        REFUSED,
        Unit::Count,
        "Connections to the peers' port refused in their handshake"
    );
    describe_counter!(INSTALLED, Unit::Count, "Snapshots installed from a leader");
}
