//! Kinds of fault, and what shows that one happened.

mod heal;
mod inject;
mod large;
mod lasting;

pub(crate) use inject::inject;

use crate::cluster::Cluster;
use anyhow::{Result, bail};

/// A kind of fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Kill,
    KillMajority,
    KillAll,
    PowerCut,
    PowerCutAll,
    Pause,
    PauseMajority,
    Halves,
    OneWay,
    Ring,
    Bridge,
    IsolateLeader,
    NodesCut,
    NodesKill,
    Loss,
    Delay,
    Hold,
    ClockJump,
    ClockRate,
    WriteError,
    SyncError,
    SlowSync,
    DiskFull,
    BitFlip,
    Truncate,
    Transfer,
    Replace,
    SnapshotStorm,
    RotateKey,
    Distance,
    IdleReaders,
    Rollback,
    Narrow,
    LargeWrites,
}

/// What shows that a fault took effect: one that did not is not counted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Sign {
    /// The servers that were hit do not run.
    Ended,
    /// They are stopped where they are.
    Stopped,
    /// They run with another clock.
    Clock,
    /// The switch stopped, held, delayed or doubled frames.
    Frames,
    /// Disks made calls fail or wait.
    Calls,
    /// Whoever did it saw it happen.
    Deed,
}

use Sign::{Calls, Clock, Deed, Ended, Frames, Stopped};

/// Each kind: its name, the fewest servers that can have it and come back without loss, and its
/// sign.
const KINDS: [(Kind, &str, usize, Sign); 34] = [
    (Kind::Kill, "kill", 1, Ended),
    (Kind::KillMajority, "kill-majority", 3, Ended),
    (Kind::KillAll, "kill-all", 1, Ended),
    (Kind::PowerCut, "power-cut", 1, Ended),
    (Kind::PowerCutAll, "power-cut-all", 1, Ended),
    (Kind::Pause, "pause", 1, Stopped),
    (Kind::PauseMajority, "pause-majority", 3, Stopped),
    (Kind::Halves, "halves", 3, Frames),
    (Kind::OneWay, "one-way", 3, Frames),
    (Kind::Ring, "ring", 5, Frames),
    (Kind::Bridge, "bridge", 3, Frames),
    (Kind::IsolateLeader, "isolate-leader", 3, Frames),
    (Kind::NodesCut, "nodes-cut", 1, Frames),
    (Kind::NodesKill, "nodes-kill", 1, Deed),
    (Kind::Loss, "loss", 1, Frames),
    (Kind::Delay, "delay", 1, Frames),
    (Kind::Hold, "hold", 3, Frames),
    (Kind::ClockJump, "clock-jump", 1, Clock),
    (Kind::ClockRate, "clock-rate", 1, Clock),
    (Kind::WriteError, "write-error", 1, Calls),
    (Kind::SyncError, "sync-error", 1, Calls),
    (Kind::SlowSync, "slow-sync", 1, Calls),
    (Kind::DiskFull, "disk-full", 1, Calls),
    (Kind::BitFlip, "bit-flip", 3, Deed),
    (Kind::Truncate, "truncate", 3, Deed),
    (Kind::Transfer, "transfer", 3, Deed),
    (Kind::Replace, "replace", 3, Deed),
    (Kind::SnapshotStorm, "snapshot-storm", 3, Deed),
    (Kind::RotateKey, "rotate-key", 1, Ended),
    (Kind::Distance, "distance", 3, Deed),
    (Kind::IdleReaders, "idle-readers", 1, Deed),
    (Kind::Rollback, "rollback", 3, Deed),
    (Kind::Narrow, "narrow", 3, Frames),
    (Kind::LargeWrites, "large-writes", 1, Deed),
];

/// A fault that is there.
#[derive(Debug)]
pub(crate) struct Injected {
    /// What exactly, in words.
    pub(crate) story: String,
    /// The servers that it was done to.
    pub(crate) hit: Vec<usize>,
    /// Whether whoever did it saw it happen.
    pub(crate) done: bool,
    /// What a power cut took.
    pub(crate) cut: pontoon_nemesis::disk::Cut,
}

/// A fault while it lasts.
#[derive(Debug)]
pub(crate) struct There {
    pub(crate) kind: Kind,
    pub(crate) injected: Injected,
    /// Seconds since the run began.
    pub(crate) from: f64,
    /// Whether it was seen to have an effect.
    pub(crate) fired: bool,
}

/// What is counted before and after a fault.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Counts {
    frames: u64,
    calls: u64,
}

impl Kind {
    /// All of them.
    pub(crate) fn all() -> impl Iterator<Item = Self> {
        KINDS.iter().map(|(kind, ..)| *kind)
    }

    fn entry(self) -> &'static (Self, &'static str, usize, Sign) {
        let found = KINDS.iter().find(|(kind, ..)| *kind == self);
        found.expect("every kind has its line")
    }

    pub(crate) fn name(self) -> &'static str {
        self.entry().1
    }

    /// Whether a cluster of `count` can have it, and be expected to come back without loss.
    pub(crate) fn fits(self, count: usize) -> bool {
        count >= self.entry().2
    }

    /// Whether servers may end by themselves because of it.
    pub(crate) fn may_end_servers(self) -> bool {
        matches!(
            self,
            Self::WriteError
                | Self::SyncError
                | Self::DiskFull
                | Self::BitFlip
                | Self::Truncate
                | Self::Replace
        )
    }

    /// Whether `second` may come on top of it, and the cluster be expected to come back all the
    /// same. Whoever changes members needs a majority that hears itself, and a disk fails only
    /// under a server that writes.
    pub(crate) fn goes_with(self, second: Self) -> bool {
        let crash = matches!(
            second,
            Self::Kill
                | Self::KillMajority
                | Self::KillAll
                | Self::PowerCut
                | Self::PowerCutAll
                | Self::Pause
                | Self::PauseMajority
        );
        let other = matches!(
            second,
            Self::WriteError
                | Self::SyncError
                | Self::SlowSync
                | Self::DiskFull
                | Self::Transfer
                | Self::Replace
        );
        match self {
            Self::Halves | Self::OneWay | Self::Ring | Self::Bridge | Self::IsolateLeader => crash,
            Self::Loss | Self::Delay => crash || other,
            Self::LargeWrites => crash,
            _ => false,
        }
    }

    /// Whether the files of a server were changed under it: it may never be what it was.
    pub(crate) fn is_damage(self) -> bool {
        matches!(self, Self::BitFlip | Self::Truncate)
    }

    /// Whether the fault is seen to be there.
    pub(crate) fn took_effect(
        self,
        cluster: &mut Cluster,
        injected: &Injected,
        before: Counts,
    ) -> bool {
        let after = Counts::of(cluster);
        let machines = &mut cluster.machines;
        let mut each = |holds: &dyn Fn(&mut pontoon_nemesis::machines::Machine) -> bool| {
            !injected.hit.is_empty()
                && injected
                    .hit
                    .iter()
                    .all(|number| holds(machines.machine_mut(*number)))
        };
        match self.entry().3 {
            Ended => each(&|machine| !machine.program.is_running()),
            Stopped => each(&|machine| machine.is_paused()),
            Clock => each(&|machine| machine.has_another_clock()),
            Frames => after.frames > before.frames,
            Calls => after.calls > before.calls,
            Deed => injected.done,
        }
    }
}

impl Counts {
    pub(crate) fn of(cluster: &Cluster) -> Self {
        let disks = (0..cluster.machines.count()).map(|number| cluster.machines.machine(number));
        Self {
            frames: cluster.machines.switch().stopped(),
            calls: disks
                .map(|machine| machine.disk().wishes().injected())
                .sum(),
        }
    }
}

/// The kinds named, or all that fit.
pub(crate) fn chosen(names: &[String], servers: usize) -> Result<Vec<Kind>> {
    for name in names {
        let Some(kind) = Kind::all().find(|kind| kind.name() == name) else {
            bail!("{name:?} is no kind of fault; --list prints them");
        };
        if !kind.fits(servers) {
            bail!(
                "{name} takes {} servers, there are {servers}",
                kind.entry().2
            );
        }
    }
    let wanted = |kind: &Kind| names.is_empty() || names.iter().any(|name| name == kind.name());
    Ok(Kind::all()
        .filter(|kind| kind.fits(servers))
        .filter(wanted)
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_has_one_name_and_fits_five_servers() {
        let mut names: Vec<&str> = Kind::all().map(Kind::name).collect();
        names.sort_unstable();
        names.dedup();
        assert_eq!(names.len(), KINDS.len());
        assert!(Kind::all().all(|kind| kind.fits(5)));
    }

    #[test]
    fn what_is_no_kind_or_does_not_fit_is_refused_by_name() {
        let refused = |name: &str, servers| {
            let names = [name.to_owned()];
            chosen(&names, servers).map_err(|error| error.to_string())
        };
        assert!(refused("earthquake", 5).is_err_and(|why| why.contains("earthquake")));
        assert!(refused("ring", 3).is_err_and(|why| why.contains("takes 5 servers")));
        assert_eq!(refused("ring", 5), Ok(vec![Kind::Ring]));
    }
}
