//! What older agents and servers need.

use crate::records::JobResult;

/// Agents and servers up to 0.2.0 pass on only the text of an error.
pub(crate) fn is_damaged(result: &JobResult) -> bool {
    let by_text = || pontoon_repository::Error::tells_of_damage(&result.error);
    result.is_damaged.unwrap_or_else(by_text)
}
