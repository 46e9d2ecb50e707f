//! The command line.

use crate::faults::Kind;
use crate::limits::{FROZEN_LEASE, TIMING, VOLUME_BYTES};
use clap::{Parser, ValueEnum};
use pontoon_mirror::internal::Timing;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

/// Injects faults into a replicated volume on three kernels, as root.
#[derive(Parser)]
pub struct Options {
    /// Chooses the faults and their victims [default: random]
    #[arg(long)]
    pub seed: Option<u64>,
    /// How many faults to inject [default: each kind once]
    #[arg(long)]
    pub faults: Option<usize>,
    /// The kinds of faults [default: all]
    #[arg(long, value_delimiter = ',')]
    pub kinds: Vec<Kind>,
    /// The number of replicas
    #[arg(long, default_value_t = 3, default_value_if("bench", "true", "2"), value_parser = clap::value_parser!(u8).range(2..=3))]
    pub copies: u8,
    /// Adds so many MB of static data. After a power cut, the disks must read less than that
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u64).range(..=3000))]
    pub data: u64,
    /// Builds a bug in. The run succeeds only if the checker finds a safety violation
    #[arg(long)]
    pub bug: Option<SeededBug>,
    /// A primary's lease never ends. This is the control run for ignored-epoch and early-drop
    #[arg(long)]
    pub frozen_clock: bool,
    /// Injects no faults, and measures two replicas beside a local volume and DRBD
    #[arg(long, conflicts_with_all = ["faults", "kinds", "copies", "bug", "frozen_clock"])]
    pub bench: bool,
    /// Multiplies all time-outs, for a busy machine
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=100))]
    pub slowdown: u32,
    /// The directory that kernel.sh has filled
    #[arg(long, default_value = "target/uml")]
    pub kernel: PathBuf,
    /// The directory for the guests' consoles and the log of events
    #[arg(long, default_value = "target/chaos/mirror")]
    pub out: PathBuf,
    /// This process has its own namespaces already
    #[arg(long, hide = true)]
    pub isolated: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
pub enum SeededBug {
    SkippedFlush,
    IgnoredEpoch,
    EarlyDrop,
}

impl Options {
    /// The lease hides two of the bugs, but the data must be safe without it.
    pub fn is_clock_frozen(&self) -> bool {
        self.frozen_clock || self.bug.is_some_and(|it| it != SeededBug::SkippedFlush)
    }

    pub const fn data_bytes(&self) -> u64 {
        self.data * 1_000_000
    }

    /// The file system needs space of its own.
    pub const fn volume_bytes(&self) -> u64 {
        VOLUME_BYTES + (self.data_bytes() * 9 / 8).next_multiple_of(1 << 20)
    }

    pub fn timing(&self) -> Timing {
        if self.bench {
            return Timing::PRODUCTION;
        }
        Timing {
            silence: TIMING.silence * self.slowdown,
            stall: TIMING.stall * self.slowdown,
            lease: match self.is_clock_frozen() {
                true => FROZEN_LEASE,
                false => TIMING.lease * self.slowdown,
            },
            expiry: TIMING.expiry * self.slowdown,
            scrub: match self.data {
                0 => TIMING.scrub * self.slowdown,
                _ => Timing::PRODUCTION.scrub,
            },
        }
    }

    pub fn chosen_kinds(&self) -> Vec<Kind> {
        if !self.kinds.is_empty() {
            self.kinds.clone()
        } else if self.is_clock_frozen() {
            vec![Kind::StalePrimary]
        } else if self.data > 0 {
            vec![Kind::PowerPrimary, Kind::PowerAll]
        } else if self.bug.is_some() {
            vec![Kind::PowerAllThenSecondary]
        } else {
            Kind::value_variants().to_vec()
        }
    }
}
