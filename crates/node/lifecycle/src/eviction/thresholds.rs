//! How much has to be free, in the words of kubelet's `--eviction-hard`.

use super::{Level, Resource};
use crate::limits::{DISK_FREE_PERCENT, MEMORY_FREE_BYTES, PIDS_FREE_PERCENT};
use pontoon_types::quantity::Quantity;
use std::collections::BTreeMap;
use std::str::FromStr;

/// Something that a node measures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Signal {
    name: &'static str,
    resource: Resource,
    default: Threshold,
}

/// The smaller of a share of the capacity and an amount.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Threshold {
    thousandths_of_percent: u64,
    amount: u64,
}

const WHOLE: u64 = 100_000;

// The amounts keep a large disk that is mostly used from counting as full.
impl Signal {
    /// The machine's memory.
    pub const MEMORY: Self =
        Self::new("memory.available", Resource::Memory, 100, MEMORY_FREE_BYTES);
    /// Its process ids.
    pub const PIDS: Self = Self::new("pid.available", Resource::Pids, PIDS_FREE_PERCENT, 10_000);
    /// Bytes and files where the agent's directory is.
    pub const NODE_FS: [Self; 2] = Self::disk("nodefs.available", "nodefs.inodesFree");
    /// Bytes and files where a runtime's images are.
    pub const IMAGE_FS: [Self; 2] = Self::disk("imagefs.available", "imagefs.inodesFree");

    const fn disk(bytes: &'static str, inodes: &'static str) -> [Self; 2] {
        [
            Self::new(bytes, Resource::Disk, DISK_FREE_PERCENT, 2 << 30),
            Self::new(inodes, Resource::Inodes, 5, 50_000),
        ]
    }

    const fn new(name: &'static str, resource: Resource, percent: u64, amount: u64) -> Self {
        let default = Threshold {
            thousandths_of_percent: percent * 1000,
            amount,
        };
        Self {
            name,
            resource,
            default,
        }
    }
}

/// The thresholds that differ from the defaults.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Thresholds(BTreeMap<&'static str, Threshold>);

impl Thresholds {
    /// Judges a measurement. With a capacity of 0 nothing is counted, as inodes on btrfs.
    #[must_use]
    pub fn level(&self, signal: Signal, capacity: u64, available: u64) -> Level {
        let set = self.0.get(signal.name).unwrap_or(&signal.default);
        let share =
            u128::from(capacity) * u128::from(set.thousandths_of_percent) / u128::from(WHOLE);
        let threshold = u64::try_from(share).unwrap_or(capacity).min(set.amount);
        Level {
            resource: signal.resource,
            available,
            threshold,
        }
    }
}

impl FromStr for Thresholds {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let signals = [
            [Signal::MEMORY, Signal::PIDS],
            Signal::NODE_FS,
            Signal::IMAGE_FS,
        ];
        let names: Vec<&'static str> = signals.iter().flatten().map(|signal| signal.name).collect();
        let read = |entry: &str| {
            let (name, value) = entry.split_once('<').unwrap_or((entry, ""));
            let name = names.iter().find(|known| **known == name.trim());
            let name = *name.ok_or_else(|| {
                format!(
                    "{entry:?} must be SIGNAL<AMOUNT with one of {}",
                    names.join(", ")
                )
            })?;
            let threshold = threshold(value.trim()).ok_or_else(|| {
                format!("{name} needs an amount such as <500Mi, or a share from <0% to <100%")
            })?;
            Ok((name, threshold))
        };
        let entries = text.split(',').filter(|entry| !entry.trim().is_empty());
        entries.map(read).collect::<Result<_, String>>().map(Self)
    }
}

fn threshold(text: &str) -> Option<Threshold> {
    let percent = text.strip_suffix('%');
    let number: Quantity = percent.unwrap_or(text).parse().ok()?;
    let (thousandths_of_percent, amount) = match percent {
        // 100% turns a threshold off, as in kubelet.
        Some(_) => (
            u64::try_from(number.millis())
                .ok()
                .filter(|it| *it <= WHOLE)?
                % WHOLE,
            u64::MAX,
        ),
        None => (
            WHOLE,
            u64::try_from(number.units())
                .ok()
                .filter(|_| number.is_whole())?,
        ),
    };
    Some(Threshold {
        thousandths_of_percent,
        amount,
    })
}
