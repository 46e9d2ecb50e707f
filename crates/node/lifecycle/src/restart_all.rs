//! The rule `RestartAllContainers` (KEP-5532): the pod begins again with its init containers, and
//! keeps its sandbox and its volumes.

use crate::machine::Machine;
use crate::restart;
use crate::slot::{Role, Run, Slot};
use jiff::Timestamp;
use std::time::Duration;

impl Machine {
    /// The container whose end asks for it.
    pub(crate) fn restart_trigger(&self) -> Option<usize> {
        self.slots.iter().position(|slot| {
            let code = slot
                .exit_code()
                .filter(|_| slot.ended_here && !slot.must_restart);
            let action = code.and_then(|code| restart::action(self.spec_of(&slot.name)?, code));
            action == Some("RestartAllContainers")
        })
    }

    /// Takes the next step. True while nothing else may start.
    pub(crate) fn restart_all(&mut self, now: Timestamp) -> bool {
        let Some(trigger) = self.restart_trigger() else {
            return false;
        };
        let count = self
            .slots
            .partition_point(|slot| slot.role != Role::Ephemeral);
        for index in 0..count {
            let slot = &mut self.slots[index];
            let backs_off = index == trigger && slot.waits_for("CrashLoopBackOff");
            if slot.running().is_some() && slot.stopping.is_none() {
                let name = slot.name.clone();
                self.stop_to_restart(&name, Duration::ZERO, now);
            } else if !slot.is_live() && !backs_off {
                reset(slot);
            }
        }
        if self.slots[..count].iter().any(Slot::is_live) || self.backs_off(trigger, now) {
            return true;
        }
        let slot = &mut self.slots[trigger];
        if slot.ended.is_some() {
            slot.backoff.restarted(slot.changed_at, now);
        }
        for slot in &mut self.slots[..count] {
            reset(slot);
            (slot.ended_here, slot.must_restart) = (false, true);
        }
        self.initialized = false;
        false
    }
}

fn reset(slot: &mut Slot) {
    slot.run = Run::Idle;
    (slot.waiting, slot.not_before, slot.pull_turns_at) = (None, None, None);
}
