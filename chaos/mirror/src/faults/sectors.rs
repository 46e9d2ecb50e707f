//! Sectors that cannot be read until they are written again.

use super::Fault;
use crate::hub::State;
use crate::messages::Action;
use crate::setup::NAMES;
use anyhow::{Result, ensure};

/// The files of the volume, as debugfs names them.
const BALLAST: &str = "/ballast";
const JOURNAL: &str = "<8>";

impl Fault<'_> {
    /// The pod gets the block from another replica, and goes on.
    pub(super) fn bad_sector_under_pod(&mut self) -> Result<String> {
        let node = self.primary;
        self.spoil(node, BALLAST)?;
        let bytes = self.cluster.act(node, &Action::ReadBallast)?;
        self.expect_same_term()?;
        let is_healed = !self.cluster.machines[node].has_bad_sector();
        ensure!(is_healed, "the sector was not written again");
        Ok(format!("{} MiB read, and the sector healed", bytes >> 20))
    }

    pub(super) fn bad_sector_in_scrub(&mut self) -> Result<String> {
        self.spoil(self.secondary, BALLAST)?;
        self.wait_for_healing(self.secondary)?;
        self.expect_same_term()?;
        Ok("a scrub found the sector, and a resync healed it".to_owned())
    }

    /// The journal is always in flight, so the comparison after the cut reads the sector.
    pub(super) fn bad_sector_after_power_cut(&mut self, node: usize) -> Result<String> {
        let offset = self.cluster.locate(node, JOURNAL)?;
        self.cluster.cut_power(&self.replicas)?;
        self.cluster.machines[node].spoil(offset)?;
        self.cluster
            .update(|it| it.leader.policy.preferred = Some(node));
        self.cluster.boot()?;
        self.wait_for_successor()?;
        self.wait_for_healing(node)?;
        let primary = NAMES[self.cluster.read(State::primary)];
        Ok(format!("healed on {}, {primary} serves", NAMES[node]))
    }

    fn spoil(&self, node: usize, file: &str) -> Result<()> {
        self.cluster.machines[node].spoil(self.cluster.locate(node, file)?)
    }

    fn wait_for_healing(&self, node: usize) -> Result<()> {
        let machine = &self.cluster.machines[node];
        self.cluster
            .wait("a write to the sector", |_| !machine.has_bad_sector())
    }
}
