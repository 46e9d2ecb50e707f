//! What other crates of Pontoon need, and no release promises.

use crate::consensus::Consensus;
use pontoon_wire::internal::Outage;

/// Why this replica refuses requests at present, if that lasts until a person acts.
#[must_use]
pub fn outage(replica: &Consensus) -> Option<Outage> {
    let no_quorum = replica.no_majority().map(|_| Outage::NoQuorum);
    no_quorum.or_else(|| replica.space.is_refusing().then_some(Outage::DiskFull))
}
