//! Which keys wait in a flood, and which is planned next.

use super::Leading;
use crate::limits::PACING_LONGEST;
use crate::queue::{Next, Turn};
use pontoon_state::View;

impl Leading<'_> {
    /// A workload whose wait for the window is over. The queue has held its key meanwhile.
    pub(super) fn next_admitted(&mut self) -> Option<Next> {
        let now = self.now();
        let work = self.window.next(now)?;
        self.pacing.is_backlogged = self.window.is_backlogged();
        for idle in self.window.take_idle() {
            self.queue.wake_by(idle, now, now + PACING_LONGEST);
        }
        Some(Next {
            work,
            successes: 0,
            swept: false,
            paced_since: None,
        })
    }

    /// Whether a key from the queue is planned later instead.
    pub(super) fn defers(
        &mut self,
        Next {
            work, paced_since, ..
        }: &Next,
        view: &View,
    ) -> bool {
        let (controller, key, now) = (&self.owner.controllers[work.0], &work.1, self.now());
        let pods = controller.first_pods(view, key);
        if pods > 0 && !self.window.admits(work, pods, now) {
            self.pacing.is_backlogged = true;
            return true;
        }
        let Some(since) = *paced_since else {
            return false;
        };
        let is_idle = self.window.is_backlogged() && controller.has_no_pods(view, key);
        self.window.set_idle(work, is_idle);
        if is_idle {
            self.queue.done(work.clone(), Turn::Unchanged, None, now);
            return true;
        }
        let due = self.pacing.extended(since, now);
        let due = due.filter(|_| controller.awaits_pods(view, key));
        due.inspect(|due| self.queue.postpone(work.clone(), since, *due))
            .is_some()
    }
}
