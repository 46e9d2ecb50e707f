//! What older agents and servers need.

use crate::records::JobResult;
use pontoon_state::{View, level};

/// The level from which on there are groups, follow-ups and cancellations.
const LEVEL: u32 = level::REPLICATED_VOLUMES;

/// Whether no server runs 0.2.0, which drops the fields that it does not know from each record
/// that it changes.
pub(crate) fn is_upgraded(view: &View) -> bool {
    level::of(view) >= LEVEL
}

/// Agents and servers up to 0.2.0 pass on only the text of an error.
pub(crate) fn is_damaged(result: &JobResult) -> bool {
    let by_text = || pontoon_repository::Error::tells_of_damage(&result.error);
    result.is_damaged.unwrap_or_else(by_text)
}
