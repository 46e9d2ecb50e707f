//! What this runtime keeps of one attempt of one container.

use jiff::Timestamp;
use pontoon_runtime::cgroup::Group;
use pontoon_runtime::{ContainerState, signals};
use serde::{Deserialize, Serialize};
use std::io;

use super::{Inner, driver};
use crate::layout::{self, ContainerDirectory};

/// `plan.json`: what of an attempt's specification is needed after its start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ContainerRecord {
    pub name: String,
    pub attempt: u32,
    /// As the pod names it.
    pub image: String,
    /// What could not be enforced, in words; part of the status.
    pub warnings: Vec<String>,
    /// The signal that asks its program to end.
    pub stop_signal: i32,
    /// Whether it has a terminal.
    pub tty: bool,
    /// Whether its standard input is open.
    pub stdin: bool,
    /// Whether that ends with the first caller who had some.
    pub stdin_once: bool,
}

impl ContainerRecord {
    /// Whether the agent has started its logger, because containerd's binary loggers have no input.
    pub(super) fn is_interactive(&self) -> bool {
        self.tty || self.stdin
    }
}

/// `begun.json`: the program may have been started.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct BegunRecord {
    pub at: Timestamp,
    pub boot_id: String,
}

impl BegunRecord {
    /// The state of the container while its program runs as this process.
    pub(super) fn running(&self, pid: u32) -> ContainerState {
        ContainerState::Running {
            pid: i32::try_from(pid).ok(),
            started_at: self.at,
        }
    }
}

pub(super) type Container = driver::Container<Attempt>;

/// Where the files of an attempt are.
pub struct Attempt {
    pub(super) directory: ContainerDirectory,
}

impl Attempt {
    /// The signal that asks its program to end.
    pub(super) fn stop_signal(&self) -> io::Result<i32> {
        let record = layout::read_record::<ContainerRecord>(&self.directory.plan())?;
        let named = record.map(|record| record.stop_signal);
        Ok(named.filter(|signal| *signal != 0).unwrap_or(signals::TERM))
    }
}

impl Inner {
    /// The container's control group.
    pub(super) fn group_of(&self, container: &Container) -> Group {
        let status = container.status();
        let name = layout::group_of(&status.name, status.attempt);
        self.cgroups.group(container.sandbox.as_str(), Some(&name))
    }
}
