//! What the rules of one object share between requests. It outlives changes of the table.

use parking_lot::Mutex;
use std::collections::{BTreeSet, HashMap};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

#[derive(Default)]
pub(crate) struct Usage {
    /// Held while a password is hashed, so that guesses at one Ingress leave room for the others.
    pub(crate) hashing: Arc<tokio::sync::Mutex<()>>,
    /// Digests of stored hashes together with the passwords that fit them.
    pub(crate) accepted: Mutex<BTreeSet<Vec<u8>>>,
    /// When each client has its whole burst again, by the interval of the limit.
    pub(crate) rates: Mutex<HashMap<(IpAddr, Duration), Instant>>,
    /// The requests of each client that are under way.
    pub(crate) open: Mutex<HashMap<IpAddr, u32>>,
}
