//! The stored plan with its progress, and what an administrator may do to it. It is pure.
//!
//! Leaders of the old and of the new version take turns on one run. So a change of these types
//! needs a new state level.

use pontoon_release::internal::Failure;
use pontoon_state::records::{MAINTENANCE, Record};
use pontoon_types::internal::suggest;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The names of the two records, which are also the verbs of the CLI.
pub(crate) const UPGRADE: &str = "upgrade";
pub(crate) const REBOOT: &str = "reboot";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Run {
    pub(crate) id: String,
    /// Part of the ids of orders, because an updater answers each id once.
    pub(crate) attempt: u32,
    pub(crate) goal: Goal,
    pub(crate) state: State,
    pub(crate) releases: Vec<Release>,
    pub(crate) machines: Vec<Machine>,
    pub(crate) timeout_seconds: u32,
    pub(crate) needs_backup: bool,
    /// The faults that do not stop it. `None` until the first survey of an attempt.
    pub(crate) known_faults: Option<BTreeSet<String>>,
    /// Without them, a tenant could hold up every run.
    pub(crate) ignored_namespaces: BTreeSet<String>,
    /// Only for people.
    pub(crate) waiting_for: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Goal {
    Upgrade,
    Undo,
    Finish,
    Reboot,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum State {
    Running,
    /// Machines that have begun to restart are completed.
    Cancelling,
    Cancelled,
    Stopped(Cause),
    Done,
}

/// Why a run has stopped.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub(crate) enum Cause {
    #[error("{0}: {1}")]
    Refused(String, Failure),
    #[error("{0} has returned to its old version: {1}")]
    RolledBack(String, Failure),
    #[error("{0} no longer runs the new version")]
    Outdated(String),
    #[error(
        "the {1} of {0} has crashed or was restarted since its upgrade: see `{command}` there",
        command = suggest!("journalctl -u pontoon-{}", .1)
    )]
    Restarted(String, String),
    #[error("there is a new fault: {0}")]
    NewFault(String),
    #[error("the backup failed: {0}")]
    BackupFailed(String),
    #[error("it timed out waiting for {0}")]
    TimedOut(String),
    #[error("{0} was uncordoned before its reboot")]
    Uncordoned(String),
    #[error("its next step was refused: {0}")]
    WriteRefused(String),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Release {
    pub(crate) file: u64,
    pub(crate) version: String,
    pub(crate) digest: String,
}

/// A server, an agent, or both with one updater.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Machine {
    /// That of its node, if it is one.
    pub(crate) name: String,
    pub(crate) member: Option<u64>,
    pub(crate) is_node: bool,
    /// Before the run.
    pub(crate) version: String,
    /// An index into [`Run::releases`]. A reboot does not use it.
    pub(crate) release: usize,
    pub(crate) stage: Stage,
    /// The run has cordoned the node. The node changes in the same transaction as this field.
    pub(crate) owns_cordon: bool,
    /// The `Status::reader` of its upgraded server and of its agent.
    #[serde(default)]
    pub(crate) processes: [Option<u32>; 2],
    /// The boot that a reboot ends, or that of `processes`.
    pub(crate) boot_id: String,
    /// The attempt in which it was drained.
    pub(crate) drained_in: u32,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Stage {
    /// It needs an order that restarts nothing: to stage, discard or finish the release.
    #[default]
    Pending,
    /// It waits for its turn.
    Queued,
    Draining,
    Restarting,
    Checking,
    Confirming,
    Done,
}

/// Why a command does not apply to a run.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ControlError {
    #[error("it is done already")]
    Done,
    #[error("a reboot cannot be undone or finished")]
    NotAnUpgrade,
    #[error("--finish has allowed new formats, so the upgrade cannot be undone")]
    Finished,
    #[error("not all machines run the new version: see `pontoon cluster upgrade --status`")]
    Incomplete,
    #[error(
        "{0} does not answer, so its version is unknown: start its server and its updater, or remove the server"
    )]
    Silent(String),
}

impl Record for Run {
    const RESOURCE: &'static str = MAINTENANCE;
    const KIND: &'static str = "MaintenanceRun";
}

impl Machine {
    pub(crate) fn is_in_progress(&self) -> bool {
        (Stage::Draining..Stage::Done).contains(&self.stage)
    }
}

impl Run {
    pub(crate) fn name(&self) -> &'static str {
        if self.goal == Goal::Reboot {
            REBOOT
        } else {
            UPGRADE
        }
    }

    pub(crate) fn is_active(&self) -> bool {
        matches!(self.state, State::Running | State::Cancelling)
    }

    /// Whether a machine may yet restart for it, or has its cordon. The other kind of run waits.
    pub(crate) fn is_busy(&self) -> bool {
        let is_given_up = self.goal == Goal::Reboot && self.state == State::Cancelled;
        let holds = |it: &Machine| it.owns_cordon || (it.is_in_progress() && !is_given_up);
        self.is_active() || self.machines.iter().any(holds)
    }

    /// Whether another run of its kind must not replace it.
    pub(crate) fn is_open(&self) -> bool {
        self.is_busy()
            || match self.goal {
                Goal::Upgrade => self.machines.iter().any(|it| it.stage == Stage::Done),
                Goal::Undo => self.state != State::Done,
                Goal::Finish => matches!(self.state, State::Stopped(_)),
                Goal::Reboot => false,
            }
    }

    /// Whether a server may still have to return to the old version.
    pub(crate) fn holds_formats(&self) -> bool {
        matches!(self.goal, Goal::Upgrade | Goal::Undo) && self.is_open()
    }

    /// Whether machines may keep their old program beside this release, although formats have risen.
    /// A new run of it could be undone, and their servers would then refuse to start.
    pub(crate) fn is_partly_finished(&self, digest: &str) -> bool {
        self.goal == Goal::Finish
            && self.state != State::Done
            && self.releases.iter().any(|it| it.digest == digest)
    }

    pub(crate) fn resume(&mut self) -> Result<(), ControlError> {
        match self.state {
            State::Done => return Err(ControlError::Done),
            State::Running | State::Cancelling => self.state = State::Running,
            State::Cancelled | State::Stopped(_) => self.begin(self.goal),
        }
        Ok(())
    }

    pub(crate) fn cancel(&mut self) -> Result<(), ControlError> {
        self.state = match self.state {
            State::Done => return Err(ControlError::Done),
            State::Running | State::Cancelling => State::Cancelling,
            State::Cancelled | State::Stopped(_) => State::Cancelled,
        };
        Ok(())
    }

    /// A cancel holds when its last machine stays away, or returns too late to be confirmed.
    pub(crate) fn stop(&mut self, cause: Cause) {
        let is_late = matches!(
            cause,
            Cause::TimedOut(_) | Cause::RolledBack(_, Failure::NotConfirmed { .. })
        );
        self.state = match self.state {
            State::Cancelling if is_late => State::Cancelled,
            _ => State::Stopped(cause),
        };
    }

    pub(crate) fn undo(&mut self) -> Result<(), ControlError> {
        match self.goal {
            Goal::Reboot => return Err(ControlError::NotAnUpgrade),
            Goal::Finish => return Err(ControlError::Finished),
            Goal::Undo if self.state == State::Done => return Ok(()),
            Goal::Undo => return self.resume(),
            Goal::Upgrade => {}
        }
        for machine in &mut self.machines {
            machine.stage = match machine.stage {
                Stage::Pending | Stage::Queued => Stage::Pending,
                Stage::Done => Stage::Queued,
                // Its watchdog may restart it at any time, so it goes first.
                _ => Stage::Restarting,
            };
        }
        self.needs_backup = false;
        self.begin(Goal::Undo);
        Ok(())
    }

    pub(crate) fn finish(&mut self) -> Result<(), ControlError> {
        match (self.goal, self.state == State::Done) {
            (Goal::Reboot, _) => return Err(ControlError::NotAnUpgrade),
            (Goal::Finish, true) => return Ok(()),
            (Goal::Finish, false) => return self.resume(),
            (Goal::Undo, _) | (Goal::Upgrade, false) => return Err(ControlError::Incomplete),
            (Goal::Upgrade, true) => {}
        }
        for machine in &mut self.machines {
            machine.stage = Stage::Pending;
        }
        self.begin(Goal::Finish);
        Ok(())
    }

    fn begin(&mut self, goal: Goal) {
        self.goal = goal;
        self.state = State::Running;
        self.attempt += 1;
        self.known_faults = None;
        for machine in &mut self.machines {
            machine.processes = [None; 2];
        }
        self.waiting_for.clear();
    }
}
