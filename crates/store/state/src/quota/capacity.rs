//! How much each server can hold. All hold the same objects, so the smallest decides.

use super::usage::Size;
use crate::command::Transaction;
use crate::level;
use crate::limits::{CAPACITY_DRIFT, FIXED_DISK_BYTES, FIXED_MEMORY_BYTES, QUOTA_SHARE};
use crate::records::{self, Member, Record, Wish};
use crate::view::View;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The quota that one server asks for. Its record has the name of its member's.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Capacity {
    /// What all objects may cost. `u64::MAX` for no limit.
    pub bytes: u64,
    /// What decided that.
    pub source: Source,
}

/// What decides a server's capacity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Source {
    /// The memory of its machine or cgroup.
    Memory,
    /// The size of its file system.
    Disk,
    /// `--store-quota`.
    Setting,
}

/// The capacity of a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limit {
    /// Its id.
    pub member: u64,
    /// What it can hold.
    pub capacity: Capacity,
}

impl Record for Capacity {
    const RESOURCE: &'static str = "capacities.pontoon";
    const KIND: &'static str = "Capacity";
}

impl Capacity {
    /// The default for so many bytes of memory and disk. Zero stands for an unknown size.
    #[must_use]
    pub fn of_machine(memory: u64, disk: u64) -> Self {
        // A very small machine also needs less than the fixed part, because its caches stay empty.
        let share = |size: u64, fixed: u64| match size {
            0 => u64::MAX,
            _ => size.saturating_sub(fixed).max(size / 2) / QUOTA_SHARE,
        };
        let (memory, disk) = (
            share(memory, FIXED_MEMORY_BYTES),
            share(disk, FIXED_DISK_BYTES),
        );
        Self {
            bytes: memory.min(disk),
            source: if disk < memory {
                Source::Disk
            } else {
                Source::Memory
            },
        }
    }

    /// The write that tells the other servers. `None` when they know it, or cannot be told yet.
    #[must_use]
    pub fn announcement(self, member: u64, view: &View) -> Option<Transaction> {
        let name = member.to_string();
        let drift = match self.source {
            Source::Setting => 0,
            Source::Memory | Source::Disk => self.bytes / CAPACITY_DRIFT,
        };
        let is_known = Self::find(view, &name).is_some_and(|(known, _)| {
            known.source == self.source && known.bytes.abs_diff(self.bytes) <= drift
        });
        (!is_known && level::is_reached(view, level::OBJECT_REVISIONS))
            .then(|| Transaction::default().put(Self::key(&name), self.encoded(&name)))
    }
}

impl Limit {
    /// The smallest among the present members. A member's record stands for it, so that all servers
    /// choose the same.
    pub(super) fn or_smaller(self, view: &View) -> Self {
        struct Recorded(Vec<Limit>);
        let recorded = view.derived(&[Member::RESOURCE, Capacity::RESOURCE], |view, _| {
            let members = records::members(view).into_iter();
            let present = members.filter(|(_, member)| member.wish != Wish::Removed);
            let limits = present.filter_map(|(member, _)| {
                let (capacity, _) = Capacity::find(view, &member.to_string())?;
                Some(Self { member, capacity })
            });
            Recorded(limits.collect())
        });
        let is_recorded = recorded.0.iter().any(|it| it.member == self.member);
        let all = recorded
            .0
            .iter()
            .copied()
            .chain((!is_recorded).then_some(self));
        all.min_by_key(|it| (it.capacity.bytes, it.member))
            .unwrap_or(self)
    }
}

impl fmt::Display for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let source = match self.capacity.source {
            Source::Memory => "the memory",
            Source::Disk => "the disk",
            Source::Setting => "--store-quota",
        };
        let size = Size(self.capacity.bytes);
        write!(f, "{size}, set by {source} of member {}", self.member)
    }
}
