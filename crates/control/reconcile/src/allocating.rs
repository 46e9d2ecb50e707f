//! The bindings of pods with resource claims, in one transaction with their allocations.

use crate::placing::scheduled;
use crate::transaction;
use pontoon_api::Term;
use pontoon_controllers::scheduling::Scheduling;
use pontoon_controllers::{EventNote, Intent};
use pontoon_state::limits::TRANSACTION_BYTES;
use pontoon_state::{Transaction, View};
use pontoon_world::World;

/// Ends a round, and gives its transaction with the events. [`Scheduling::allocation_ended`] must
/// follow when the outcome is known.
pub(crate) fn build(
    scheduling: &mut Scheduling,
    term: Term,
    view: &View,
    world: &World,
) -> Option<(Transaction, Vec<EventNote>)> {
    scheduling.allocation(|writes| {
        let notes = writes.iter().filter_map(|write| match write {
            Intent::Bind { base, node } => Some(scheduled(base, node)),
            _ => None,
        });
        let notes = notes.collect();
        let built = transaction::build(writes, term, view, world).map_err(|it| it.to_string())?;

        // The other half is for keys and preconditions.
        if transaction::bytes(&built) > TRANSACTION_BYTES / 2 {
            return Err("the pod and its claims are too large".into());
        }
        Ok((built, notes))
    })
}
