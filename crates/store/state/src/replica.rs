//! The port through which services use the replicated store: propose, read, watch.

use crate::apply::History;
use crate::command::{Command, Transaction};
use crate::digest::Digest;
use crate::feed::{Watch, WatchEnd};
use crate::outcome::Outcome;
use crate::quota::Quota;
use crate::view::View;
use pontoon_types::{Revision, Term};
use std::sync::Arc;

/// Who leads, as this replica knows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Leadership {
    /// The current term.
    pub term: Term,
    /// The member that leads, if known.
    pub leader: Option<u64>,
    /// Whether this replica leads and has applied everything up to its own term. Only then may
    /// controllers plan.
    pub ready: bool,
}

/// A proposal returned no outcome.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ProposeError {
    /// It was certainly not done. It is safe to try again.
    #[error("no leader can take writes at present: {0}")]
    Unavailable(String),
    /// It may be done or not, because the answer was lost.
    #[error("the write's outcome is not known: {0}")]
    Indeterminate(String),
    /// It is larger than a transaction may be, in bytes.
    #[error("the transaction has {size} bytes, at most {limit} are allowed")]
    TooLarge {
        /// Its size.
        size: usize,
        /// The limit.
        limit: usize,
    },
}

/// A linearizable read could not be confirmed.
#[derive(Debug, Clone, thiserror::Error)]
#[error("no quorum confirms the read at present: {0}")]
pub struct ReadError(pub String);

/// A problem of a replica: it is not ready for requests.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Trouble {
    /// The problem, in words.
    pub detail: String,
    /// Whether it must not serve its data at all.
    pub withdrawn: bool,
}

/// What is known of one member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberStatus {
    /// Its id.
    pub id: u64,
    /// Where the other members reach it.
    pub address: String,
    /// Whether it votes.
    pub voter: bool,
    /// The last digest that it reported, with its revision. `None` while nothing is known.
    pub digest: Option<(Revision, Digest)>,
}

/// The replicated store, as every service sees it.
#[async_trait::async_trait]
pub trait Replica: Send + Sync + 'static {
    /// Replicates and applies a transaction. Returns when it is durable on a majority and applied
    /// here or at the leader. Then [`Replica::view`] of this replica is at the revision of the
    /// outcome or later.
    async fn propose(&self, transaction: Transaction) -> Result<Outcome, ProposeError> {
        self.submit(Command::Transact(transaction)).await
    }

    /// Like [`Replica::propose`], for any command.
    async fn submit(&self, command: Command) -> Result<Outcome, ProposeError>;

    /// A view that contains everything acknowledged before the call (read-index).
    async fn read(&self) -> Result<Arc<View>, ReadError>;

    /// The newest view that is applied here. It never goes back, and may lag behind the leader.
    fn view(&self) -> Arc<View>;

    /// Waits until the view here is at `revision` or later. `None` when the store closes.
    async fn reached(&self, revision: Revision) -> Option<Arc<View>>;

    /// Changes after `after`, as they are applied here.
    ///
    /// # Errors
    /// [`WatchEnd::Expired`] when they are compacted.
    fn watch(&self, after: Revision) -> Result<Watch, WatchEnd>;

    /// The history of the store.
    fn history(&self) -> Arc<dyn History>;

    /// Who leads.
    fn leadership(&self) -> Leadership;

    /// Waits until leadership differs from `known`, and returns it.
    async fn leadership_changed(&self, known: Leadership) -> Leadership;

    /// The members that this replica knows.
    fn members(&self) -> Vec<MemberStatus>;

    /// The index of the last log entry that is applied here.
    fn applied_index(&self) -> u64;

    /// The problem of this replica. `None` when there is none.
    fn trouble(&self) -> Option<Trouble> {
        None
    }

    /// The quota that its proposals must pass.
    #[doc(hidden)]
    fn quota(&self) -> Option<&Quota> {
        None
    }
}
