//! Changes of membership without records of the members.

use super::{MembershipError, failed, node};
use crate::consensus::Consensus;
use openraft::ChangeMembers;
use std::collections::BTreeSet;

impl Consensus {
    /// Adds a member that gets the log but does not vote; returns when it has caught up. To be called at the leader, for
    /// clusters that keep no records of their members.
    ///
    /// # Errors
    /// [`MembershipError`].
    #[deprecated(note = "the leader follows the records of members")]
    pub async fn add_learner(&self, id: u64, address: &str) -> Result<(), MembershipError> {
        let _turn = self.membership.lock().await;
        self.raft
            .add_learner(id, node(address), true)
            .await
            .map_err(failed)?;
        Ok(())
    }

    /// Lets learners vote. To be called at the leader, as [`Consensus::add_learner`].
    ///
    /// # Errors
    /// [`MembershipError`].
    #[deprecated(note = "the leader follows the records of members")]
    pub async fn promote(&self, ids: BTreeSet<u64>) -> Result<(), MembershipError> {
        let _turn = self.membership.lock().await;
        self.change(ChangeMembers::AddVoterIds(ids)).await
    }
}
