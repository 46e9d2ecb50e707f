//! A run as clients get it.

use crate::run::{Cause, Goal, Machine, Run, Stage, State};
use pontoon_types::internal::suggest;
use pontoon_wire::internal::pontoon::v1::{MaintenanceMachine, MaintenanceRun, maintenance_run};

impl Run {
    pub(crate) fn version(&self) -> &str {
        self.releases.first().map_or("", |it| it.version.as_str())
    }

    pub(crate) fn title(&self) -> String {
        let version = self.version();
        match self.goal {
            Goal::Upgrade => format!("The upgrade to {version}"),
            Goal::Undo => format!("The undo of the upgrade to {version}"),
            Goal::Finish => format!("Finishing the upgrade to {version}"),
            Goal::Reboot => "The reboot".to_owned(),
        }
    }

    pub(crate) fn advice(&self) -> String {
        let (flag, effect) = match (&self.state, self.goal == Goal::Upgrade && self.is_open()) {
            (State::Running | State::Cancelling, _) => {
                ("attach", "follows it, and `--cancel` ends it")
            }
            (State::Done, true) => (
                "finish",
                "makes it final. Until then, `--undo` returns to the old version",
            ),
            (State::Done, false) => return String::new(),
            (_, true) => (
                "resume",
                "continues it, and `--undo` returns to the old version",
            ),
            (State::Cancelled, false) => ("resume", "continues it"),
            (State::Stopped(Cause::Outdated(_)), false) if self.goal == Goal::Finish => (
                "resume",
                "finishes the other machines. Then upgrade with the same release again",
            ),
            (State::Stopped(_), false) => ("resume", "tries again, and `--cancel` ends it"),
        };
        let command = suggest!("pontoon cluster {} --{}", self.name(), flag);
        format!("`{command}` {effect}.")
    }

    pub(crate) fn message(&self) -> MaintenanceRun {
        let (state, detail) = match &self.state {
            State::Running | State::Cancelling => {
                (maintenance_run::State::Running, self.waiting_for.clone())
            }
            State::Stopped(cause) => (maintenance_run::State::Stopped, cause.to_string()),
            State::Cancelled => (maintenance_run::State::Cancelled, String::new()),
            State::Done => (maintenance_run::State::Done, String::new()),
        };
        MaintenanceRun {
            id: format!("{}-{:?}", self.id, self.goal),
            state: state.into(),
            title: self.title(),
            detail,
            advice: self.advice(),
            machines: self
                .machines
                .iter()
                .map(|it| machine(self.goal, it))
                .collect(),
        }
    }
}

fn machine(goal: Goal, machine: &Machine) -> MaintenanceMachine {
    let stage = match (machine.stage, goal) {
        (Stage::Queued, Goal::Upgrade) => "verified",
        (Stage::Pending | Stage::Queued, _) => "pending",
        (Stage::Draining, _) => "draining",
        (Stage::Restarting, Goal::Reboot) => "rebooting",
        (Stage::Restarting, _) => "restarting",
        (Stage::Checking | Stage::Confirming, _) => "checking",
        (Stage::Done, _) => "done",
    };
    MaintenanceMachine {
        name: machine.name.clone(),
        member: machine.member,
        is_node: machine.is_node,
        version: machine.version.clone(),
        stage: stage.to_owned(),
    }
}
