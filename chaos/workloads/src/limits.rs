//! How much clients do and how long they wait.

use std::time::Duration;

/// How long a client waits for an answer. Longer than an election, shorter than a fault.
pub const CALL_DEADLINE: Duration = Duration::from_secs(3);

/// The shortest pause of a client between two operations.
pub const PACE: Duration = Duration::from_millis(5);

/// How many times as long as an operation took its client rests behind it: servers that are slow already are not buried.
pub const REST: u32 = 2;

/// The pause after an operation that was not done: a refused connection answers at once.
pub const PACE_OF_FAILURE: Duration = Duration::from_millis(100);

/// Operations of one register. Jepsen's etcd suite takes 200: short histories are quick to judge and quick to read.
pub const OPERATIONS_PER_KEY: u64 = 300;

/// Registers in use at once.
pub const KEYS_AT_ONCE: u64 = 5;

/// Elements of one set: some fifteen bytes each in one object, all of which each addition writes again.
pub const ELEMENTS_PER_SET: u64 = 200;

/// Lists that transactions work on at once: few enough that clients meet.
pub const LISTS_AT_ONCE: u64 = 16;

/// Transactions on one set of lists, each of which is read whole by each of them.
pub const TRANSACTIONS_PER_LIST_SET: u64 = 500;

/// Locks: fewer than clients, so that they are taken away from each other.
pub const LOCKS: u64 = 2;

/// How long a holder may dally between two writes: long enough for another to take the lock.
pub const DALLY: Duration = Duration::from_millis(30);

/// Objects of the churning namespace.
pub const CHURNING: u64 = 12;

/// Items of a page: small, so that lists take many.
pub const PAGE_ITEMS: u32 = 3;

/// Changes that a watcher may have seen when it leaves a good stream to come back, as clients do; a few stay many times longer.
pub const CHANGES_PER_STREAM: usize = 400;

/// The most changes of a brief stream. Most are brief, so that many end inside a transaction.
pub(crate) const CHANGES_PER_BRIEF_STREAM: usize = 8;

/// Objects that one transaction of the churn writes, at most.
pub(crate) const CHURNED_AT_ONCE: usize = 4;

/// Streams of which some must have resumed inside a transaction. About one in three does.
pub(crate) const STREAMS_WITH_CUTS: usize = 100;

/// How long a REST watcher waits for its next event before it asks another server. It has no pings that tell a dead one.
pub(crate) const WATCH_SILENCE: Duration = Duration::from_secs(3);

/// How long watchers may take to see the last change, once all is healed, on a busy machine.
pub const CATCH_UP_PATIENCE: Duration = Duration::from_secs(60);

/// Things that are made once, of one label: what is listed at once stays small.
pub const MADE_PER_BATCH: u64 = 200;

/// The longest pause of somebody who changes a deployment: long enough for some rollouts to end, and for some to be overtaken.
pub const DEPLOYMENT_PACE: Duration = Duration::from_millis(2_500);

/// How long deployments may take to be as they were asked to be, once all is healed, on a busy machine.
pub const SETTLE_PATIENCE: Duration = Duration::from_secs(120);

/// The pause between two looks at whether they are.
pub const SETTLE_LOOK: Duration = Duration::from_millis(500);

/// Pods that a watcher of a campaign may see change. Ten minutes of rollouts are some ten thousand.
pub const SIGHTS: usize = 1_000_000;
