//! The outcome of a command.

use crate::key::Key;
use crate::object::Object;
use pontoon_types::{Revision, Term};
use std::sync::Arc;

/// The outcome of a command. It is deterministic: every replica computes the same.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// The command was done.
    Committed {
        /// The revision of the transaction. If nothing had to change, the current revision of the
        /// store.
        revision: Revision,
        /// For each write: the object as a put stored it, or as it was before a delete.
        objects: Vec<Option<Arc<Object>>>,
    },
    /// Nothing was changed, for this reason.
    Refused(Refusal),
}

/// The revision of a committed transaction. For each write, the object as it was stored or as it
/// was before its removal.
pub type Committed = (Revision, Vec<Option<Arc<Object>>>);

/// Why a command changed nothing.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// A precondition does not hold.
    #[error("precondition on {key} does not hold")]
    Precondition {
        /// Index into the transaction's preconditions; their number when a tally refuses.
        index: usize,
        /// The key that it checks.
        key: Key,
        /// The object that is stored there.
        found: Option<Arc<Object>>,
    },
    /// It was planned in another term.
    #[error("planned in term {planned}, applied in term {current}")]
    Fenced {
        /// The term in which it was planned.
        planned: Term,
        /// The term of the log entry.
        current: Term,
    },
    /// The same request was done before.
    #[error("the request was done at revision {0}")]
    Repeated(Revision),
    /// The command is malformed.
    #[error("malformed transaction: {0}")]
    Malformed(String),
}

impl Outcome {
    /// The revision and objects of a committed transaction.
    ///
    /// # Errors
    /// The [`Refusal`] otherwise.
    pub fn committed(self) -> Result<Committed, Refusal> {
        match self {
            Self::Committed { revision, objects } => Ok((revision, objects)),
            Self::Refused(refusal) => Err(refusal),
        }
    }
}
