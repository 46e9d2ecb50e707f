//! Limits of prefetches.

use std::time::Duration;

/// Nodes that are asked for the images of one successor. If three fail, the node is hardly the cause.
pub const PREFETCH_CANDIDATES: usize = 3;

/// Successors of one rollout that get a node. It bounds the record and the pulls at once.
pub(crate) const PREFETCH_SUCCESSORS: usize = 1000;

/// The pause after a first failed pull. It doubles with each further one.
pub(crate) const PREFETCH_RETRY: Duration = Duration::from_secs(2);

/// Attempts on the same nodes: four minutes in all, about kubelet's longest back-off.
pub(crate) const PREFETCH_ATTEMPTS: u32 = 7;

/// Failed prefetches get new nodes together and at most so often, because that reads all pods.
pub const PREFETCH_REPLAN: Duration = Duration::from_secs(60);

/// Nodes keep a prefetched image for ten minutes, so one renewal may fail.
pub const PREFETCH_RENEWAL: Duration = Duration::from_secs(240);

/// How long a record outlasts its use. Controllers create the successors in this time.
pub(crate) const PREFETCH_LINGER: Duration = Duration::from_secs(60);

/// How soon a prefetch notices an uncordon or a lost node.
pub(crate) const PREFETCH_POLL: Duration = Duration::from_secs(1);

/// A node's error is stored, and becomes part of a condition.
pub const PREFETCH_ERROR_CHARS: usize = 1024;
