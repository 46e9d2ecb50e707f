//! A set that waits for a pod of a template which has changed since.
//!
//! Kubernetes waits for such a pod until somebody deletes it. Here the controller deletes it, with
//! its grace. Its successor comes only when it is gone, like any other.

use super::{Set, is_of};
use crate::pod;
use crate::workload::{Member, Step};

impl Set<'_> {
    /// Deletes one outdated pod that holds the set up, if its template is the likely cause.
    pub(super) fn replace_stuck(&self, step: &mut Step<'_>) {
        let unavailable: Vec<(&i64, &Member)> = self
            .pods
            .range(self.wanted.clone())
            .filter(|(_, member)| !self.is_available(step, member))
            .collect();
        // One at a time, and a template that fails too must not spread.
        let is_busy = |(_, member): &(&i64, &Member)| {
            !pod::is_active(&member.pod) || is_of(member, self.update)
        };
        if !self.rolls() || unavailable.iter().any(is_busy) {
            return;
        }
        // In an ordered set, the higher pods may only wait for the lowest.
        let suspects = if self.is_ordered() { 1 } else { usize::MAX };
        let stuck = unavailable
            .into_iter()
            .take(suspects)
            .find(|(ordinal, member)| **ordinal >= self.partition() && self.is_stuck(member));
        if let Some((_, member)) = stuck {
            let name = &member.object.key.name;
            let message =
                format!("Pod {name} is not ready and its template is outdated, so it is replaced");
            step.tell("RecreatingOutdatedPod", message);
            step.delete(&member.object);
        }
    }

    /// A pod that runs with a template that works for another pod may be catching up, and stays.
    fn is_stuck(&self, member: &Member) -> bool {
        let is_waiting = pod::containers(&member.pod).any(|status| {
            status
                .state
                .as_ref()
                .is_some_and(|state| state.waiting.is_some())
        });
        let runs = pod::phase(&member.pod) != "Pending" && !is_waiting;
        let works_elsewhere = is_of(member, self.current)
            && self
                .pods
                .values()
                .any(|other| is_of(other, self.current) && pod::is_ready(&other.pod));
        !(pod::is_ready(&member.pod) || runs && works_elsewhere)
    }
}
