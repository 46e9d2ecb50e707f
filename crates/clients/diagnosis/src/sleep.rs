//! Deployments that sleep when idle, and the Services in front of them.

use crate::{
    finding::Level,
    limits::SLEEP_ANSWER_SECONDS,
    lookup::Lookup,
    object::{Deployment, Items as _, Service, Text as _, time},
    verdict::Verdict,
    wording::{Evidence, State},
    workload,
};
use pontoon_api::sleep::{CONDITION, SLEEP_AFTER};
use pontoon_types::internal::suggest;

/// Adds how it stands with sleep to the verdict on a Deployment that is rolled out.
pub(crate) fn deployment(look: &Lookup<'_>, mut verdict: Verdict, it: &Deployment) -> Verdict {
    let mut conditions = it.status.conditions.items();
    let Some(condition) = conditions.find(|it| it.type_ == CONDITION) else {
        return verdict;
    };
    let period = it.annotation(SLEEP_AFTER).unwrap_or_default();
    let (since, message) = (time(&condition.last_update_time), condition.message.text());
    match condition.reason.text() {
        "Asleep" => {
            verdict.state = match verdict.is_unhealthy() {
                true => State::AsleepAfterRollback,
                false => State::Asleep,
            };
            verdict.because(Evidence::idle(period))
        }
        "CannotSleep" => verdict
            .raise(Level::Notice, State::CannotSleep)
            .quoting(message),
        "Asking" if !look.is_recent(since, SLEEP_ANSWER_SECONDS) => verdict
            .raise(Level::Notice, State::SleepUnconfirmed)
            .quoting(message)
            .because(Evidence::IdleUnconfirmed)
            .next(suggest!("pontoon get nodes")),
        _ => verdict.because(Evidence::sleeps_when_idle(period)),
    }
}

/// The verdict on a Service that has no ready endpoint because its Deployment sleeps.
pub(crate) fn service(look: &Lookup<'_>, service: &Service) -> Option<Verdict> {
    let owner = workload::with_template_for(look, service)?;
    owner.holds(CONDITION)?;
    let verdict = Verdict::healthy(State::backend_asleep(&owner.name));
    Some(verdict.because(Evidence::RefusedWhileAsleep).see(owner))
}
