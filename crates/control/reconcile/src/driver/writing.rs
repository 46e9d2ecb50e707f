//! From a plan to its proposal: admission, the wait for webhooks, and refusals.

use super::{Leading, Purpose};
use crate::limits::PLANS_ASKING;
use crate::metrics;
use crate::placing::SCHEDULER;
use crate::queue::{Turn, Work};
use crate::transaction::{self, Built};
use futures::FutureExt as _;
use pontoon_controllers::node_health::Survey;
use pontoon_controllers::{Context, EventNote, Plan, Requeue};
use pontoon_objects::{Stop, VerbError};
use pontoon_state::internal::quota;
use pontoon_state::{Outcome, ProposeError, Transaction, View};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

/// A plan without its writes.
pub(super) struct Pending {
    work: Work,
    look_again: Option<Duration>,
    events: Vec<EventNote>,
    is_final: bool,
}

/// A plan whose questions were answered.
pub(super) type Asked = (Pending, Result<Built, VerbError>);

impl Leading<'_> {
    pub(super) fn carry_out(&mut self, work: Work, plan: Plan, swept: bool, view: &Arc<View>) {
        let controller = &self.owner.controllers[work.0];
        let (name, is_final) = (controller.name(), controller.is_final(&plan));
        let Plan {
            writes,
            requeue,
            events,
        } = plan;
        let look_again = match requeue {
            Requeue::OnChange => None,
            Requeue::After(wait) => Some(wait),
        };
        if writes.is_empty() {
            self.events.note_all(name, events);
            return self.turn(work, Turn::Unchanged, look_again, "unchanged");
        }
        if swept {
            metrics::lost_signal(name);
        }
        let pending = Pending {
            work,
            look_again,
            events,
            is_final,
        };
        let mut request = transaction::request(name, self.term, &self.owner.world);
        match transaction::addresses(&writes, view) {
            Ok(addresses) => request.addresses = addresses,
            Err(error) => return self.built(pending, Err(error)),
        }
        let drafted = catch_unwind(AssertUnwindSafe(|| {
            transaction::draft(&writes, &request, view)
        }));
        match drafted.unwrap_or_else(|_| Err(panicked().into())) {
            Ok(built) => self.built(pending, Ok(built)),
            Err(Stop::Refused(error)) => self.built(pending, Err(error)),
            Err(Stop::Ask(_)) if self.asking.len() >= PLANS_ASKING => {
                self.turn(pending.work, Turn::Failed, None, "failed")
            }
            Err(Stop::Ask(_)) => {
                let (writer, view) = (self.owner.writer.clone(), view.clone());
                self.asking.spawn(async move {
                    let built = writer.draft(&mut request, &view, &writes, transaction::step);
                    let built = AssertUnwindSafe(built).catch_unwind().await;
                    (pending, built.unwrap_or_else(|_| Err(panicked())))
                });
            }
        }
    }

    pub(super) fn preempt(&mut self, view: &View) {
        let world = &self.owner.world;
        for (pod, plan) in self.scheduling.preempt(view, world.now()) {
            match transaction::build(plan.writes, self.term, view, world) {
                Ok(transaction) => self.propose(Purpose::Preempt(pod, plan.events), transaction),
                // The reservation stays, because another search would end in the same way.
                Err(error) => tracing::warn!(%error, %pod, "a preemption cannot be written"),
            }
        }
    }

    pub(super) fn allocate(&mut self, view: &View) {
        let built =
            crate::allocating::build(&mut self.scheduling, self.term, view, &self.owner.world);
        if let Some((transaction, events)) = built {
            self.propose(
                Purpose::Allocate(transaction.clone().into(), events),
                transaction,
            );
        }
    }

    pub(super) fn allocation_ended(
        &mut self,
        transaction: Transaction,
        events: Vec<EventNote>,
        result: &Result<Outcome, ProposeError>,
    ) {
        match result {
            // The pods keep their room until it is known. Only one of the two copies can commit.
            Err(ProposeError::Indeterminate(_)) => self.propose(
                Purpose::Allocate(transaction.clone().into(), events),
                transaction,
            ),
            Ok(Outcome::Committed { .. }) => {
                self.events.note_all(SCHEDULER, events);
                self.scheduling.allocation_ended(true);
            }
            _ => self.scheduling.allocation_ended(false),
        }
    }

    pub(super) fn answered(&mut self, asked: Result<Asked, tokio::task::JoinError>) {
        // A task fails only when the runtime shuts down.
        if let Ok((pending, built)) = asked {
            self.built(pending, built);
        }
    }

    fn built(&mut self, pending: Pending, built: Result<Built, VerbError>) {
        let Pending {
            work,
            look_again,
            mut events,
            is_final,
        } = pending;
        // As a refusal of admission, a full store shows in the status of the controller's object.
        let built = built.and_then(|built| {
            quota::check(&*self.owner.replica, &built.0)?;
            Ok(built)
        });
        match built {
            Ok((mut transaction, keys)) => {
                for note in &mut events {
                    if let Some(key) = note.made.and_then(|intent| keys.get(intent)) {
                        note.message.push_str(&key.name);
                    }
                }
                if is_final {
                    self.echoes.expect(work.clone());
                }
                let prebound = self.prebind(&work, &mut transaction);
                self.propose(
                    Purpose::Key(work, look_again, events, prebound),
                    transaction,
                );
            }
            // The namespace is on its way out, and its own controller sees to that.
            Err(error) if transaction::is_closed(&error) => {
                self.turn(work, Turn::Unchanged, look_again, "unchanged")
            }
            Err(error) => self.refused(work, &error),
        }
    }

    /// Lets the controller tell the object's author.
    fn refused(&mut self, work: Work, error: &VerbError) {
        let controller = &self.owner.controllers[work.0];
        let name = controller.name();
        tracing::warn!(%error, key = %work.1, controller = name, "a plan cannot be written");
        let (view, world) = (self.owner.replica.view(), &self.owner.world);
        let context = Context {
            now: world.now(),
            successes: 0,
            liveness: &self.heartbeats,
            survey: &Survey::default(),
        };
        let told = catch_unwind(AssertUnwindSafe(|| {
            let plan = controller.refused(&view, &work.1, &context, &error.to_string());
            self.events.note_all(name, plan.events);
            transaction::draft(
                &plan.writes,
                &transaction::request(name, self.term, world),
                &view,
            )
        }));
        match told {
            Ok(Ok((transaction, _))) if !transaction.writes.is_empty() => {
                self.propose(Purpose::Refusal(work), transaction)
            }
            _ => self.turn(work, Turn::Refused, None, "failed"),
        }
    }
}

fn panicked() -> VerbError {
    VerbError::Internal("admission panicked".into())
}
