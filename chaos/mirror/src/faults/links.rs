//! Partitions between nodes, and between nodes and the leader.

use super::{Fault, require};
use crate::hub::State;
use crate::limits::PROOF_WRITES;
use crate::network;
use crate::setup::NAMES;
use anyhow::Result;
use rand::RngExt as _;
use std::time::Instant;

impl Fault<'_> {
    pub(super) fn isolate(&mut self, node: usize) -> Result<String> {
        self.cluster.isolate(node)?;
        self.wait_for_drop(node)?;
        Ok(format!(
            "{} dropped, {}, {}",
            NAMES[node],
            reconnect()?,
            self.rejoin()?
        ))
    }

    /// One of the two must go. That is the primary if it cannot reach the leader either.
    pub(super) fn partition(&mut self, directions: &[(usize, usize)]) -> Result<String> {
        let loser = if self.random.random() {
            self.primary
        } else {
            self.secondary
        };
        self.cluster
            .update(|it| it.nodes[self.primary].is_cut_from_leader = loser == self.primary);
        network::cut(directions.iter().copied())?;
        self.cluster.wait("a drop", |it| {
            !it.is_current(self.primary) || !it.is_current(self.secondary)
        })?;
        if loser == self.primary {
            self.wait_for_drop(loser)?;
        }
        self.cluster.wait_for_writes()?;
        let current = self.cluster.read(|it| it.config().current.clone());
        Ok(format!(
            "{current:?} went on, {}, {}",
            reconnect()?,
            self.rejoin()?
        ))
    }

    /// A deposed primary reaches its replicas again, but does not hear from the leader.
    pub(super) fn stale_primary(&mut self) -> Result<String> {
        let since = Instant::now();
        self.cluster.isolate(self.primary)?;
        self.wait_for_drop(self.primary)?;
        let lost = reconnect()?;
        // TCP doubles its pauses, so it retransmits within the time that the cut has lasted.
        self.cluster
            .hold(since.elapsed() + self.cluster.timing.silence)?;
        Ok(format!(
            "{} deposed unawares, {lost}, {}",
            NAMES[self.primary],
            self.rejoin()?
        ))
    }

    /// All are cut off for most of the lease. TCP alone would be silent until that is over.
    pub(super) fn short_outage(&mut self) -> Result<String> {
        for &node in &self.replicas {
            self.cluster
                .update(|it| it.nodes[node].is_cut_from_leader = true);
        }
        self.cluster.isolate(self.primary)?;
        self.cluster.hold(2 * self.cluster.timing.silence)?;
        let lost = reconnect()?;
        // Under load, the outage can outlast the lease. No term follows without the leader.
        let goal = self.cluster.read(|it| it.checker.acknowledged()) + PROOF_WRITES;
        self.cluster.wait("writes, or the end of the term", |it| {
            let status = it.status(self.primary);
            it.checker.acknowledged() >= goal || status.is_some_and(|it| it.device.is_none())
        })?;
        self.expect_same_term()?;
        let resynced = self.cluster.read(State::resynced_bytes);
        require(resynced == self.resynced_before, "a replica was dropped")?;
        Ok(format!("{lost}, and no replica dropped"))
    }

    pub(super) fn no_leader(&mut self) -> Result<String> {
        self.cluster.update(|state| {
            state
                .nodes
                .iter_mut()
                .for_each(|it| it.is_cut_from_leader = true)
        });
        let writes = self.expect_no_effect()?;
        self.expect_same_term()?;
        Ok(format!("{writes} writes without a leader"))
    }
}

pub(super) fn reconnect() -> Result<String> {
    let packets = network::heal()?;
    require(packets > 0, "the partition dropped no packet")?;
    Ok(format!("{packets} packets lost"))
}
