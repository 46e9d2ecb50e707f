//! The transactions of a move. Each is a pure function of a view, and can be repeated.

use super::{Locked, choice, find};
use crate::operations::{
    Pass, Step, Transition, deleted_volume, holders, is_cordoned, obstacle, refusal,
};
use k8s_openapi::api::core::v1::{Node, Pod};
use pontoon_api::Resource as _;
use pontoon_api::deletion::Options;
use pontoon_api::internal::conditions;
use pontoon_objects::disruption::{self, Budget};
use pontoon_objects::internal::operation::{Member, Operation, Purpose, Stage};
use pontoon_objects::internal::{core_target, key_target};
use pontoon_objects::write::Current;
use pontoon_objects::{Draft, Stop, VerbError};
use pontoon_state::{Key, View};
use pontoon_successors::internal::Departure;
use pontoon_wire::internal::pontoon::v1::StartMovesRequest;
use serde_json::json;
use std::collections::BTreeMap;

/// A copy that its node has verified and stored.
#[derive(Debug, Clone)]
pub(super) struct Verified {
    pub(super) name: String,
    pub(super) directory: String,
}

/// Asks the scheduler, which reads all pods.
fn ask<T>(view: &View, question: impl FnOnce(&mut Pass<'_>) -> T) -> T {
    // The time matters only to the restore of a cluster.
    question(&mut Pass::of(view, &Operation::groups(view), 0))
}

/// Another destination, if the present one is cordoned or does not take the stopped pods.
pub(super) fn fallback(view: &View, group: &[Member]) -> Option<String> {
    let first = &group[0].1;
    let is_due = first.stage == Stage::Stopped || is_cordoned(view, first.destination());
    match is_due.then(|| ask(view, |it| it.revise(group)))?? {
        Step::Place(node) => Some(node),
        _ => None,
    }
}

/// Why the next attempt should begin now, with another destination.
pub(super) fn redirection(view: &View, group: &[Member]) -> Option<String> {
    fallback(view, group)?;
    let to = group[0].1.destination();
    let why = match is_cordoned(view, to) {
        true => "was cordoned",
        false => "no longer suits the pods",
    };
    Some(format!("the destination node {to} {why}"))
}

/// Reads a move that is not over.
fn running(view: &View, name: &str) -> Result<Vec<Member>, Stop> {
    let found = find(view, name).filter(|it| !it[0].1.is_over());
    found.ok_or_else(|| refusal("the move is over"))
}

/// Reads a move that can go on.
fn sound(view: &View, name: &str) -> Result<Vec<Member>, Stop> {
    let group = running(view, name)?;
    obstacle(view, &group).map_or(Ok(group), |why| Err(refusal(why)))
}

/// Makes the moves of an order, and gives them with those from its node that run already.
pub(super) fn begin(
    draft: &mut Draft<'_>,
    order: &StartMovesRequest,
    locked: Locked,
) -> Result<Vec<Vec<Member>>, Stop> {
    let view = draft.view;
    if !order.dry_run && !is_cordoned(view, &order.node) {
        return Err(refusal(format!("node {} is not cordoned", order.node)));
    }
    let mut moves = Operation::groups(view);
    let lands_here = |it: &&Vec<Member>| {
        it[0].1.destination() == order.node
            && it[0].1.stage == Stage::Stopped
            && fallback(view, it).is_none()
    };
    if let Some(group) = moves
        .iter()
        .filter(|_| locked == Locked::Refuse)
        .find(lands_here)
    {
        return Err(refusal(format!(
            "volumes are moving from node {} to node {}; drain it again when they have arrived",
            group[0].1.former_node, order.node
        )));
    }
    let fresh = choice::choose(view, (order, locked), &moves, draft.request.now.as_second())?;
    moves.retain(|it| {
        it[0].1.purpose == Purpose::Move && !it[0].1.is_over() && it[0].1.former_node == order.node
    });
    for group in fresh {
        moves.push(Transition::begin(draft, group).finish()?);
    }
    Ok(moves)
}

/// Begins an attempt with a new, empty volume for each PVC. `to` is the node that will get the data.
/// The destination changes only here, so a volume never names another node.
pub(super) fn attempt(draft: &mut Draft<'_>, name: &str, to: &str) -> Result<Vec<Member>, Stop> {
    let group = Step::Place(to.to_owned()).draft(draft, &sound(draft.view, name)?)?;
    departure(draft.view, &group).request(draft);
    Ok(group)
}

/// Changes the progress or what it waits for.
pub(super) fn tell(
    draft: &mut Draft<'_>,
    name: &str,
    change: impl Fn(&mut Operation),
) -> Result<(), Stop> {
    let mut transition = Transition::of(draft, &sound(draft.view, name)?);
    transition.set(change);
    transition.finish().map(drop)
}

/// Evicts all pods of the PVCs at once, and makes their replacements wait. A part of them must not
/// go first: it could not come back before the others have gone.
pub(super) fn stop(draft: &mut Draft<'_>, name: &str) -> Result<(), Stop> {
    let (view, group) = (draft.view, sound(draft.view, name)?);
    if group[0].1.stage != Stage::Stopped {
        heed_budgets(draft, &group)?;
        if let Some(holdup) = departure(view, &group).holdups(view).first() {
            return Err(refusal(format!(
                "{holdup} (`drain --no-prefetch` does not wait)"
            )));
        }
        // It reads all pods, so it comes last.
        ask(view, |it| it.misfit(&group)).map_or(Ok(()), |why| Err(refusal(why)))?;
    }
    evict(draft, &group)?;
    let mut transition = Transition::of(draft, &group);
    if group[0].1.stage != Stage::Stopped {
        transition.reserve();
        transition.set(|it| (it.stage, it.waiting) = (Stage::Stopped, String::new()));
    }
    transition.finish().map(drop)
}

/// The pods whose images the destination needs.
fn departure<'a>(view: &View, group: &'a [Member]) -> Departure<'a> {
    let pods = holders(view, group).into_iter();
    Departure {
        node: &group[0].1.former_node,
        pods: pods.map(|it| it.meta.uid.to_string()).collect(),
        to: Some(group[0].1.destination()),
    }
}

/// Requests the images of pods that came during the copy, or whose request has expired.
pub(super) fn prefetch(draft: &mut Draft<'_>, name: &str) -> Result<(), Stop> {
    let group = sound(draft.view, name)?;
    departure(draft.view, &group).request(draft);
    Ok(())
}

/// Refuses what the eviction of each pod would refuse, and what is too much for a budget together.
fn heed_budgets(draft: &mut Draft<'_>, group: &[Member]) -> Result<(), Stop> {
    let mut healthy: BTreeMap<Key, (Budget, usize)> = BTreeMap::new();
    for pod in holders(draft.view, group) {
        let (namespace, name) = (&*pod.key.namespace, &*pod.key.name);
        let mut eviction = json!({
            "apiVersion": "policy/v1", "kind": "Eviction",
            "metadata": {"namespace": namespace, "name": name},
        });
        let target = core_target(Pod::RESOURCE, namespace, name).part("eviction");
        draft.admit(pontoon_objects::Operation::Create, &target, &mut eviction)?;
        disruption::guard(draft, &Current::of(pod)?).map_err(|error| match error {
            VerbError::Status { causes, .. } if !causes.is_empty() => {
                refusal(format!("pod {name} must wait: {}", causes[0].message))
            }
            other => other.into(),
        })?;
        for budget in Budget::of(draft.view, pod).filter(|_| disruption::is_healthy(pod)) {
            healthy.entry(budget.key.clone()).or_insert((budget, 0)).1 += 1;
        }
    }
    for (budget, count) in healthy.into_values().filter(|(_, count)| *count > 1) {
        let balance = budget.count(draft.view).map_err(refusal)?;
        if balance.allowed() < count {
            return Err(refusal(format!(
                "{count} pods must stop together, and the disruption budget {} allows {}",
                budget.key.name,
                balance.allowed()
            )));
        }
        for pod in balance.healthy {
            draft.require(&pod.object());
        }
    }
    Ok(())
}

fn evict(draft: &mut Draft<'_>, group: &[Member]) -> Result<(), Stop> {
    let message = format!("its volumes move to node {}", group[0].1.destination());
    let condition = conditions::disruption("EvictionByEvictionAPI", &message, draft.request.now);
    let options = Options {
        grace_seconds: group[0].1.grace_seconds,
        propagation: None,
    };
    for pod in holders(draft.view, group) {
        let target = key_target(&pod.key);
        draft.delete(&target, &Current::of(pod)?, options, Some(&condition))?;
    }
    Ok(())
}

/// Binds the PVCs to their copies. The seals keep pods from the sources, so none must end first.
pub(super) fn hand_over(
    draft: &mut Draft<'_>,
    name: &str,
    copies: &[Verified],
) -> Result<Vec<Member>, Stop> {
    let (view, group) = (draft.view, sound(draft.view, name)?);
    let wanted = group.iter().map(|(_, it)| &it.volume);
    if group[0].1.stage != Stage::Stopped || !wanted.eq(copies.iter().map(|copy| &copy.name)) {
        return Err(refusal("the copies are not those of the last attempt"));
    }
    // A drain of the destination must find the volumes, or be noticed here.
    if let Some(node) = view.of::<Node>().find("", group[0].1.destination()) {
        draft.require(node.as_object());
    }
    let misfit = ask(view, |it| it.misfit(&group));
    let redirected = misfit.as_ref().and_then(|_| redirection(view, &group));
    if let Some(why) = redirected.or_else(|| deleted_volume(view, &group)) {
        return Err(refusal(why));
    }
    evict(draft, &group)?;
    let mut transition = Transition::of(draft, &group);
    transition.take(&Step::Switch(
        copies.iter().map(|it| it.directory.clone()).collect(),
    ))?;
    let misfit = misfit.filter(|_| !transition.group[0].1.pods.is_empty());
    transition.take(&Step::Confirm(misfit.unwrap_or_default()))?;
    transition.finish()
}

/// Leaves the PVCs on their volumes. Their new versions open the seals.
pub(super) fn abandon(draft: &mut Draft<'_>, name: &str, why: &str) -> Result<Vec<Member>, Stop> {
    Step::GiveUp(why.to_owned()).draft(draft, &running(draft.view, name)?)
}
