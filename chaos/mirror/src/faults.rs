//! The faults. To add one, add a [`Kind`] and a method like [`Fault::pause`]. It begins with a
//! healthy volume, and returns evidence that it took effect. The campaign heals the cluster.

mod disks;
mod links;
mod operations;
mod power;
mod processes;
mod resyncs;
mod sectors;

use crate::cluster::Cluster;
use crate::hub::State;
use crate::limits::RESYNC_DIVISOR;
use crate::messages::Action;
use anyhow::{Result, ensure};
use clap::ValueEnum;
use pontoon_replication::internal::Config;
use rand::RngExt as _;
use rand::rngs::StdRng;
use std::fmt;
use std::time::Duration;

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Kind {
    PowerPrimary,
    PowerSecondary,
    PowerAll,
    PowerAllThenSecondary,
    IsolatePrimary,
    IsolateSecondary,
    Partition,
    OneWayFromPrimary,
    OneWayToPrimary,
    StalePrimary,
    NoLeader,
    ShortOutage,
    PausePrimary,
    PauseSecondary,
    HungMirror,
    FrozenVolume,
    FullDisk,
    FailWritesPrimary,
    FailWritesSecondary,
    FailFlushesPrimary,
    FailFlushesSecondary,
    BadSectorPrimary,
    BadSectorSecondary,
    BadSectorPowerAll,
    Signals,
    KillAgent,
    KillAgentAndPod,
    KillAgentAndEvict,
    KillMirrorPrimary,
    KillMirrorSecondary,
    KillMirrorAndAgent,
    MemoryPressure,
    Switchover,
    OlderDisk,
    OlderDiskPowerAll,
    OlderRecord,
    Replace,
    Grow,
    Scrub,
    ResyncCopying,
    ResyncCommitting,
}

/// The fault missed its moment, or a time-out under load got in its way. It is repeated.
#[derive(Debug)]
pub struct Inconclusive(&'static str);

/// One fault, with the roles at its beginning.
pub struct Fault<'a> {
    cluster: &'a mut Cluster,
    random: &'a mut StdRng,
    before: Config,
    resynced_before: u64,
    replicas: Vec<usize>,
    primary: usize,
    secondary: usize,
}

impl<'a> Fault<'a> {
    pub fn new(cluster: &'a mut Cluster, random: &'a mut StdRng) -> Self {
        let (replicas, primary) = cluster.read(|it| (it.replicas(), it.primary()));
        let others: Vec<_> = replicas.iter().filter(|it| **it != primary).collect();
        Self {
            before: cluster.read(|it| it.config().clone()),
            resynced_before: cluster.read(State::resynced_bytes),
            secondary: *others[random.random_range(0..others.len())],
            primary,
            replicas,
            cluster,
            random,
        }
    }

    pub fn inject(mut self, kind: Kind) -> Result<String> {
        let (primary, secondary) = (self.primary, self.secondary);
        let either = if self.random.random() {
            primary
        } else {
            secondary
        };
        // Otherwise each fault would come just after an acknowledgement and a checkpoint.
        std::thread::sleep(Duration::from_secs_f64(self.random.random()));
        match kind {
            Kind::PowerPrimary => self.power_one(primary),
            Kind::PowerSecondary => self.power_one(secondary),
            Kind::PowerAll => self.power_all(primary),
            Kind::PowerAllThenSecondary => self.power_all(secondary),
            Kind::IsolatePrimary => self.isolate(primary),
            Kind::IsolateSecondary => self.isolate(secondary),
            Kind::Partition => self.partition(&[(primary, secondary), (secondary, primary)]),
            Kind::OneWayFromPrimary => self.partition(&[(primary, secondary)]),
            Kind::OneWayToPrimary => self.partition(&[(secondary, primary)]),
            Kind::StalePrimary => self.stale_primary(),
            Kind::NoLeader => self.no_leader(),
            Kind::ShortOutage => self.short_outage(),
            Kind::PausePrimary => self.pause(primary),
            Kind::PauseSecondary => self.pause(secondary),
            Kind::HungMirror => self.hung_mirror(),
            Kind::FrozenVolume => self.frozen_volume(),
            Kind::FullDisk => self.full_disk(either),
            Kind::FailWritesPrimary => self.fail_writes(primary),
            Kind::FailWritesSecondary => self.fail_writes(secondary),
            Kind::FailFlushesPrimary => self.fail_flushes(primary),
            Kind::FailFlushesSecondary => self.fail_flushes(secondary),
            Kind::BadSectorPrimary => self.bad_sector_under_pod(),
            Kind::BadSectorSecondary => self.bad_sector_in_scrub(),
            Kind::BadSectorPowerAll => self.bad_sector_after_power_cut(either),
            Kind::Signals => self.signals(),
            Kind::KillAgent => self.kill_agents(),
            Kind::KillAgentAndPod => self.lose_agent(|it| it.kill(primary, &Action::KillWriter)),
            Kind::KillAgentAndEvict => self.lose_agent(|it| {
                let term = it.before.term;
                it.cluster
                    .update(|it| it.leader.policy.sealing = Some(term));
                Ok(())
            }),
            Kind::KillMirrorPrimary => self.kill_mirror(primary),
            Kind::KillMirrorSecondary => self.kill_mirror(secondary),
            Kind::KillMirrorAndAgent => self.kill_mirror_and_agent(),
            Kind::MemoryPressure => self.memory_pressure(),
            Kind::Switchover => self.switchover(),
            Kind::OlderDisk => self.older_disk(either, &[either]),
            Kind::OlderDiskPowerAll => self.older_disk(either, &self.replicas.clone()),
            Kind::OlderRecord => self.older_record(),
            Kind::Replace => self.replace(either),
            Kind::Grow => self.grow(),
            Kind::Scrub => self.scrub(),
            Kind::ResyncCopying => self.during_resync(0..=99),
            Kind::ResyncCommitting => self.during_resync(100..=100),
        }
    }

    fn wait_for_drop(&self, node: usize) -> Result<()> {
        require(
            self.cluster.wait_for_drop(node)?,
            "the victim had the only current replica",
        )
    }

    fn wait_for_successor(&self) -> Result<()> {
        let term = self.before.term.0;
        self.cluster.wait("a write in a later term", |it| {
            it.checker.newest_term() > term
        })
    }

    /// Heals the cluster, and checks that the returning replicas got little.
    fn rejoin(&mut self) -> Result<String> {
        self.cluster.heal()?;
        let (term, total) = self
            .cluster
            .read(|it| (it.config().term, it.resynced_bytes()));
        let (bytes, returned) = match term == self.before.term {
            true => (total - self.resynced_before, 1),
            false => (total, self.replicas.len() as u64 - 1),
        };
        let limit = returned * self.before.bytes / RESYNC_DIVISOR;
        ensure!(
            bytes <= limit,
            "resyncs copied {bytes} bytes, and the limit is {limit}"
        );
        Ok(format!("{} KiB resynced", bytes >> 10))
    }

    /// Checks that the term writes without an error for longer than a failover would take.
    fn expect_no_effect(&self) -> Result<usize> {
        let counts = || {
            self.cluster
                .read(|it| (it.checker.acknowledged(), it.io_errors))
        };
        let (first, errors) = counts();
        self.cluster.hold(self.cluster.timing.expiry)?;
        let (late, _) = counts();
        self.cluster.hold(self.cluster.timing.silence)?;
        let (last, errors_after) = counts();
        ensure!(errors == errors_after, "the writer got an IO error");
        require(last > late, "the writes stopped")?;
        Ok(last - first)
    }

    fn expect_same_term(&mut self) -> Result<()> {
        self.cluster.heal()?;
        require(
            self.cluster.read(|it| it.config().term) == self.before.term,
            "the term ended",
        )
    }
}

pub fn require(holds: bool, otherwise: &'static str) -> Result<()> {
    ensure!(holds, Inconclusive(otherwise));
    Ok(())
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.to_possible_value().ok_or(fmt::Error)?.get_name())
    }
}

impl fmt::Display for Inconclusive {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }
}

impl std::error::Error for Inconclusive {}
