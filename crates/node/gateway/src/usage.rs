//! What the rules of one object share between requests. It outlives changes of the table.

use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::sync::Arc;

#[derive(Default)]
pub(crate) struct Usage {
    /// Held while a password is hashed, so that guesses at one Ingress leave room for the others.
    pub(crate) hashing: Arc<tokio::sync::Mutex<()>>,
    /// Digests of stored hashes together with the passwords that fit them.
    pub(crate) accepted: Mutex<BTreeSet<Vec<u8>>>,
}
