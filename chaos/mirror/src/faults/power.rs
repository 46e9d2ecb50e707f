//! Power cuts, and machines that return with another disk.

use super::{Fault, require};
use crate::hub::State;
use crate::limits::{BALLAST_BYTES, NODES, OLDER_DISK_CHECKPOINTS, SLOW_FLUSH};
use crate::messages::Action;
use crate::setup::{NAMES, SCRATCH};
use anyhow::{Result, ensure};
use rand::RngExt as _;

impl Fault<'_> {
    pub(super) fn power_one(&mut self, node: usize) -> Result<String> {
        let before = self.disk_reads(Some(node))?;
        let undone = self.cut_power_in_flush(&[node])?;
        self.wait_for_drop(node)?;
        Ok(format!(
            "{} dropped, {undone} disk writes undone, {}",
            NAMES[node],
            self.rejoin_reading(before)?
        ))
    }

    pub(super) fn power_all(&mut self, preferred: usize) -> Result<String> {
        let undone = self.cut_power_in_flush(&self.replicas.clone())?;
        self.cluster
            .update(|it| it.leader.policy.preferred = Some(preferred));
        self.cluster.boot()?;
        self.wait_for_successor()?;
        let next = self.cluster.read(State::primary);
        require(
            preferred == self.primary || next != self.primary,
            "only the primary had the last checkpoint",
        )?;
        let (old, new) = (NAMES[self.primary], NAMES[next]);
        Ok(format!(
            "{new} follows {old}, {undone} disk writes undone, {}",
            self.rejoin_reading(0)?
        ))
    }

    /// What the disks have read since their boots.
    fn disk_reads(&self, except: Option<usize>) -> Result<u64> {
        let nodes = self.replicas.iter().filter(|it| Some(**it) != except);
        nodes
            .map(|it| self.cluster.act(*it, &Action::CountDiskReads))
            .sum()
    }

    /// Checks too that the repair has left the static data alone.
    fn rejoin_reading(&mut self, before: u64) -> Result<String> {
        let evidence = self.rejoin()?;
        let (read, data) = (self.disk_reads(None)? - before, self.cluster.data_bytes);
        ensure!(data == 0 || read < data, "the disks have read {read} bytes");
        Ok(format!("{evidence}, {} MB read", read / 1_000_000))
    }

    /// The nodes in `cut` lose power, and `node` returns from a snapshot. Placement prefers it.
    pub(super) fn older_disk(&mut self, node: usize, cut: &[usize]) -> Result<String> {
        let sequence = |state: &State, node| {
            state
                .status(node)
                .map(|it| it.report.state.position.sequence)
        };
        let snapshot = format!("{SCRATCH}/older-disk");

        self.cluster.machines[node].snapshot(&snapshot)?;
        self.cluster.heal()?;
        let goal = self
            .cluster
            .read(|it| sequence(it, node))
            .map(|it| it + OLDER_DISK_CHECKPOINTS);
        self.cluster.wait("later checkpoints", |state| {
            state.is_healthy() && self.replicas.iter().all(|it| sequence(state, *it) >= goal)
        })?;
        self.cluster.cut_power(cut)?;
        self.require_other_copy(node)?;
        self.cluster.machines[node].restore(&snapshot)?;
        self.cluster
            .update(|it| it.leader.policy.preferred = Some(node));
        self.cluster.boot()?;
        let mut returned = None;
        self.cluster.wait("the older disk's report", |it| {
            returned = sequence(it, node);
            returned.is_some()
        })?;
        let age = goal
            .zip(returned)
            .map_or(0, |(new, old)| new.saturating_sub(old));
        require(age >= OLDER_DISK_CHECKPOINTS, "the disk was too recent")?;
        self.cluster.wait_for_writes()?;
        Ok(format!(
            "{} returned {age} checkpoints older, {}",
            NAMES[node],
            self.rejoin()?
        ))
    }

    /// A replica is lost. It is rebuilt on the spare node if there is one, or else on a new disk.
    pub(super) fn replace(&mut self, node: usize) -> Result<String> {
        self.wipe(node)?;
        let target = (0..NODES)
            .find(|it| !self.replicas.contains(it))
            .unwrap_or(node);
        self.cluster.update(|it| {
            it.leader.replicas.remove(NAMES[node]);
            it.leader.replicas.insert(NAMES[target].to_owned());
        });
        self.cluster.heal()?;
        let mut bytes = self.cluster.read(State::resynced_bytes);
        if self.cluster.read(|it| it.config().term) == self.before.term {
            bytes -= self.resynced_before;
        }
        require(
            bytes >= BALLAST_BYTES as u64,
            "an earlier term did the rebuild",
        )?;
        Ok(format!(
            "{} wiped, {} KiB rebuilt on {}",
            NAMES[node],
            bytes >> 10,
            NAMES[target]
        ))
    }

    pub(super) fn wipe(&mut self, node: usize) -> Result<()> {
        self.cluster.cut_power(&[node])?;
        self.require_other_copy(node)?;
        self.cluster.machines[node].format(None)
    }

    /// Flushes are so fast that a cut at a random time finds nothing unflushed. So two of three
    /// cuts come during a slow flush of one disk.
    fn cut_power_in_flush(&mut self, nodes: &[usize]) -> Result<u64> {
        if self.random.random_ratio(2, 3) {
            let slow = nodes[self.random.random_range(0..nodes.len())];
            let disk = self.cluster.machines[slow].disk_faults();
            // A commit has several flushes.
            let goal = disk.injected() + self.random.random_range(1..=3);
            disk.slow_syncs(SLOW_FLUSH);
            self.cluster.wait("a flush", |_| disk.injected() >= goal)?;
        }
        self.cluster.cut_power(nodes)
    }

    /// Nothing survives the loss of the only current replica.
    fn require_other_copy(&self, node: usize) -> Result<()> {
        let has_other = |state: &State| (0..NODES).any(|it| it != node && state.is_current(it));
        require(
            self.cluster.read(has_other),
            "the victim had the only current replica",
        )
    }
}
