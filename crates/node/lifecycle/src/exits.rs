//! `pontoon/restart`: which exits are final.
//!
//! Only an exit that the node saw while the pod was to run can be final. A shutdown or a power cut
//! interrupts a container, and it comes back. The pod's status tells the two apart for the next agent.

use crate::action::EventType;
use crate::limits::{COMEBACK_RESTARTS_COUNT, COMEBACK_RUN};
use crate::machine::Machine;
use crate::restart::{Policy, since};
use crate::slot::{Role, Slot};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use pontoon_types::internal::reports::NODE_SHUTDOWN;
use pontoon_types::internal::restart::{Outcome, RESTART, RESTART_NOW, Restart, RestartRequest};

/// What is remembered of a container's exits. As in Docker, the counts begin anew with the daemon.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Exits {
    /// The newest attempt is the last one.
    pub(crate) is_final: bool,
    restarts: u16,
    /// Pods start in no order after a reboot, so one may fail until its database is up.
    comeback_restarts: u8,
}

pub(crate) fn annotation<'a>(pod: &'a Pod, name: &str) -> Option<&'a str> {
    pod.metadata
        .annotations
        .as_ref()?
        .get(name)
        .map(String::as_str)
}

impl Slot {
    pub(crate) fn stays_exited(&self) -> bool {
        self.exits.is_final && !self.must_restart
    }

    /// Whether it was seen to end, and not for a shutdown.
    pub(crate) fn has_own_exit(&self) -> bool {
        let interruptions = [NODE_SHUTDOWN, "ContainerStatusUnknown"];
        self.ended
            .as_ref()
            .is_some_and(|it| !interruptions.contains(&it.exit.reason.as_str()))
    }

    pub(crate) fn blame_shutdown(&mut self) {
        if self.has_own_exit()
            && let Some(ended) = &mut self.ended
        {
            NODE_SHUTDOWN.clone_into(&mut ended.exit.reason);
        }
    }

    /// Decides, once for each exit, whether it is final.
    pub(crate) fn judge_exit(&mut self, restart: Restart) {
        let Some(exit) = self.ended.as_ref().map(|it| &it.exit) else {
            return;
        };
        // A higher status stands for a signal.
        let has_failed_early = (1..=128).contains(&exit.exit_code)
            && exit
                .started_at
                .is_none_or(|it| since(exit.finished_at, it) < COMEBACK_RUN);
        if !self.has_own_exit() {
            self.exits.comeback_restarts = COMEBACK_RESTARTS_COUNT;
        } else if has_failed_early && self.exits.comeback_restarts > 0 {
            self.exits.comeback_restarts -= 1;
        } else if !self.must_restart {
            self.exits = Exits {
                is_final: !restart.allows(exit.exit_code, self.exits.restarts),
                restarts: self.exits.restarts.saturating_add(1),
                comeback_restarts: 0,
            };
        }
    }
}

impl Machine {
    /// How its regular containers have exited for good, if all have.
    #[doc(hidden)]
    #[must_use]
    pub fn outcome(&self) -> Option<Outcome> {
        let mut outcome = None;
        for slot in self.slots.iter().filter(|it| it.role == Role::Main) {
            outcome = match slot.exit_code().filter(|_| slot.stays_exited())? {
                0 => outcome.or(Some(Outcome::Completed)),
                _ => Some(Outcome::Failed),
            };
        }
        outcome
    }

    pub(crate) fn annotated_restart(&self) -> Option<Restart> {
        Restart::parse(annotation(&self.pod, RESTART)?).filter(|_| self.policy == Policy::Always)
    }

    /// Carries out `pontoon/restart-now`, also for a container that has exited or backs off.
    pub(crate) fn restart_on_request(&mut self, now: Timestamp) {
        let request = annotation(&self.pod, RESTART_NOW).and_then(RestartRequest::parse);
        let Some(request) = request.filter(|_| self.annotated_restart().is_some()) else {
            return;
        };
        for index in 0..self.slots.len() {
            let slot = &mut self.slots[index];
            if slot.role != Role::Main || slot.attempt != Some(request.attempt) || slot.must_restart
            {
                continue;
            }
            (slot.must_restart, slot.exits) = (true, Exits::default());
            (slot.waiting, slot.not_before) = (None, None);
            if slot.running().is_some() && slot.stopping.is_none() {
                let name = slot.name.clone();
                let message = format!("Container {name} will be restarted on request");
                self.event(EventType::Normal, "Killing", message, Some(&name));
                self.stop_container(&name, request.grace.min(self.grace()), now);
            }
        }
    }

    /// Follows the end of an attempt.
    pub(crate) fn note_exit(&mut self, name: &str) {
        let Some(restart) = self.annotated_restart() else {
            return;
        };
        let (is_suspended, is_up) = (self.is_suspended(), self.end.is_none());
        match self.slot(name).filter(|it| it.role == Role::Main) {
            Some(slot) if is_suspended => slot.blame_shutdown(),
            Some(slot) if is_up => slot.judge_exit(restart),
            _ => {}
        }
    }
}
