//! Runs in the store, with the cordons and the notice that follow from them.

use crate::run::{Goal, REBOOT, Run, State, UPGRADE};
use k8s_openapi::api::core::v1::Node;
use pontoon_api::{Part, Revision};
use pontoon_objects::{Catalogue, Draft, Stop, Target, VerbError};
use pontoon_state::records::{self, Record as _, Replacement};
use pontoon_state::{Precondition, Transaction, View};
use pontoon_types::internal::CORDONED_BY;
use pontoon_types::internal::conditions::Conditions as _;
use pontoon_types::internal::reports::{
    MAINTENANCE_NOTICE, UPGRADE_INCOMPLETE, UPGRADE_UNFINISHED,
};
use serde_json::json;
use std::collections::BTreeMap;

/// Those of both records. Each write requires both, so that only one run is busy.
pub(crate) type Revisions = [Option<Revision>; 2];

/// Whether servers must keep to the cluster's present level, because an upgrade can be undone.
#[must_use]
pub fn holds_formats(view: &View) -> bool {
    match find(view, UPGRADE) {
        Ok(run) => run.is_some_and(|it| it.holds_formats()),
        Err(_) => true,
    }
}

pub(crate) fn find(view: &View, name: &str) -> Result<Option<Run>, VerbError> {
    let unreadable = || VerbError::Internal(format!("this version cannot read the stored {name}"));
    view.get(&Run::key(name))
        .map(|it| Run::read(it).ok_or_else(unreadable))
        .transpose()
}

pub(crate) fn all(view: &View) -> Result<Vec<Run>, VerbError> {
    Ok(find(view, UPGRADE)?
        .into_iter()
        .chain(find(view, REBOOT)?)
        .collect())
}

pub(crate) fn revisions(view: &View) -> Revisions {
    [UPGRADE, REBOOT].map(|name| view.get(&Run::key(name)).map(|it| it.revision))
}

pub(crate) fn put(mut transaction: Transaction, read: Revisions, run: &Run) -> Transaction {
    for (key, revision) in [UPGRADE, REBOOT].map(Run::key).into_iter().zip(read) {
        transaction = transaction.require(match revision {
            Some(revision) => Precondition::Revision(key, revision),
            None => Precondition::Absent(key),
        });
    }
    transaction.put(Run::key(run.name()), run.encoded(run.name()))
}

/// Writes a step with its cordons, or nothing if it is outdated.
pub(crate) fn save(
    draft: &mut Draft<'_>,
    read: Revisions,
    before: &Run,
    run: &Run,
) -> Result<(), Stop> {
    if revisions(draft.view) != read {
        return Ok(());
    }
    let mut pairs = before.machines.iter().zip(&run.machines);
    // Machines reboot one at a time.
    if let Some((_, machine)) = pairs.find(|(old, new)| old.owns_cordon != new.owns_cordon) {
        if machine.owns_cordon && is_cordoned(draft.view, &machine.name) {
            return Ok(());
        }
        if machine.owns_cordon || node(draft.view, &machine.name).is_some() {
            let target = target(draft.view, "Node", "", &machine.name);
            let current = draft.current(&target)?;
            let stored: Node = pontoon_api::decode::typed(&current.value)
                .map_err(|error| VerbError::Internal(error.to_string()))?;
            if let Some(changed) = with_cordon(stored, machine.owns_cordon) {
                let changed = json!(changed);
                _ = draft.update(&target, &current, changed, Part::Main)?;
            }
        }
    }
    draft.transaction = put(std::mem::take(&mut draft.transaction), read, run);
    Ok(())
}

/// Sets or lifts the run's cordon. `None` if an operator has taken it over, by removing its mark.
fn with_cordon(mut node: Node, is_closed: bool) -> Option<Node> {
    let annotations = node.metadata.annotations.get_or_insert_default();
    if is_closed {
        annotations.insert(CORDONED_BY.to_owned(), REBOOT.to_owned());
    } else {
        annotations.remove(CORDONED_BY)?;
    }
    node.spec.get_or_insert_default().unschedulable = is_closed.then_some(true);
    Some(node)
}

/// Follows repaired servers to their new ids, and drops the machines that have left the cluster.
pub(crate) fn follow_membership(view: &View, run: &mut Run) {
    for machine in &mut run.machines {
        while let Some(id) = machine.member.filter(|id| records::is_removed(view, *id)) {
            machine.member = Replacement::find(view, &id.to_string()).map(|(it, _)| it.by);
        }
        machine.is_node &= view.of::<Node>().find("", &machine.name).is_some();
        machine.owns_cordon &= machine.is_node;
    }
    run.machines.retain(|it| it.is_node || it.member.is_some());
}

/// Keeps the ConfigMap from which `why` reads. No server decides from it.
pub(crate) fn publish(draft: &mut Draft<'_>, runs: &[Run]) -> Result<(), Stop> {
    let data: BTreeMap<_, _> = runs.iter().filter_map(notice).collect();
    let (namespace, name) = MAINTENANCE_NOTICE;
    let target = target(draft.view, "ConfigMap", namespace, name);
    let metadata = json!({"namespace": namespace, "name": name});
    let object =
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data});
    let is_stored = draft.view.get(&target.key()).is_some();
    let current = is_stored.then(|| draft.current(&target)).transpose()?;
    match current {
        None if data.is_empty() => {}
        None => _ = draft.create(&target, object)?,
        Some(current) if data.is_empty() => draft.remove(current.object),
        Some(current) if current.value["data"] == object["data"] => {}
        Some(current) => _ = draft.update(&target, &current, object, Part::Main)?,
    }
    Ok(())
}

fn notice(run: &Run) -> Option<(&'static str, String)> {
    match &run.state {
        State::Stopped(cause) => Some((run.name(), cause.to_string())),
        State::Done if run.goal == Goal::Upgrade => {
            Some((UPGRADE_UNFINISHED, run.version().to_owned()))
        }
        State::Cancelled if run.holds_formats() => {
            Some((UPGRADE_INCOMPLETE, run.version().to_owned()))
        }
        _ => None,
    }
}

pub(crate) fn is_cordoned(view: &View, name: &str) -> bool {
    node(view, name).and_then(|it| it.spec?.unschedulable) == Some(true)
}

pub(crate) fn is_ready(view: &View, name: &str) -> bool {
    node(view, name).is_true("Ready")
}

fn node(view: &View, name: &str) -> Option<Node> {
    view.of::<Node>().find("", name)?.content().ok()
}

fn target(view: &View, kind: &str, namespace: &str, name: &str) -> Target {
    let kind = Catalogue::of(view).by_kind("v1", kind);
    Target::new(kind.expect("the kind is built in"), namespace, name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_lifts_only_a_cordon_that_has_its_mark() {
        let mut closed = with_cordon(Node::default(), true).expect("it is cordoned");
        assert_eq!(
            closed.spec.as_ref().and_then(|it| it.unschedulable),
            Some(true)
        );
        let lifted = with_cordon(closed.clone(), false).expect("it is lifted");
        assert_eq!(lifted.spec.and_then(|it| it.unschedulable), None);
        assert_eq!(lifted.metadata.annotations, Some(BTreeMap::new()));
        closed.metadata.annotations = Some([("team".to_owned(), "shop".to_owned())].into());
        assert_eq!(with_cordon(closed, false), None);
    }
}
