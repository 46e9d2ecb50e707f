//! The transactions of a move. Each is a pure function of a view, and can be repeated.

use super::{Move, Part, Stage, choice, is_replicated, volume_key};
use k8s_openapi::api::core::v1::{Node, PersistentVolume, PersistentVolumeClaim, Pod};
use pontoon_api::Resource as _;
use pontoon_api::deletion::Options;
use pontoon_api::internal::conditions::{self, Condition as _, Conditions as _};
use pontoon_api::volume::{self, local};
use pontoon_objects::disruption::{self, Budget};
use pontoon_objects::internal::{core_target, key_target};
use pontoon_objects::internal::{find_readable, members, readable};
use pontoon_objects::json::{set_condition, timestamp};
use pontoon_objects::volumes::{KEEP_DELETED, KEPT, has_parameter};
use pontoon_objects::write::Current;
use pontoon_objects::{Draft, Operation, Stop, VerbError};
use pontoon_scheduler::volumes::only_node;
use pontoon_state::records::Record as _;
use pontoon_state::{Key, Object, Precondition, Stored, View, Write};
use pontoon_successors::internal::Departure;
use pontoon_wire::internal::pontoon::v1::StartMovesRequest;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The condition of a claim whose move runs. Its reason is the stage.
const MOVING: &str = "Moving";
/// The condition of a claim whose move waits, or has failed.
const MOVE_ERROR: &str = "MoveError";

/// A copy that its node has verified and stored.
#[derive(Debug, Clone)]
pub(super) struct Verified {
    pub(super) name: String,
    pub(super) directory: String,
}

pub(super) fn refusal(why: impl Into<String>) -> Stop {
    VerbError::BadRequest(why.into()).into()
}

pub(super) fn is_cordoned(view: &View, node: &str) -> bool {
    find_readable::<Node>(view, "", node).and_then(|node| node.spec?.unschedulable) == Some(true)
}

/// Why a move that is not over must be abandoned.
pub(super) fn obstacle(view: &View, moving: &Move) -> Option<String> {
    for node in [&moving.from, &moving.to] {
        if view.of::<Node>().find("", node).is_none() {
            return Some(format!("node {node} was deleted"));
        }
    }
    if !is_cordoned(view, &moving.from) {
        return Some(format!("node {} was uncordoned", moving.from));
    }
    moving.parts.iter().find_map(|part| {
        if is_replicated(view, part) {
            return Some(format!("PVC {} has become replicated", part.claim));
        }
        let claim = claim_of(view, moving, part).filter(|claim| !claim.meta.deleting);
        let claim = claim.and_then(|it| readable(it.content::<PersistentVolumeClaim>()));
        let source = view.get(&volume_key(&part.source));
        let (Some(claim), Some(source)) = (claim, source) else {
            return Some(format!("PVC {} or its volume was deleted", part.claim));
        };
        // Without the condition, a pod could have broken the seal.
        let shown = claim.condition(MOVING);
        let stops = shown.is_some_and(|it| it.reason.as_deref() == Some("Stopped"));
        let is_intact = claim.spec.and_then(|it| it.volume_name).as_ref() == Some(&part.source)
            && !source.meta.deleting
            && stops == (moving.stage == Stage::Stopped);
        (!is_intact).then(|| format!("PVC {} or its volume was changed", part.claim))
    })
}

/// Why the next attempt should begin now, with another destination. It may read all pods.
pub(super) fn redirection(view: &View, moving: &Move) -> Option<String> {
    choice::fallback(view, moving)?;
    let why = match is_cordoned(view, &moving.to) {
        true => "was cordoned",
        false => "no longer suits the pods",
    };
    Some(format!("the destination node {} {why}", moving.to))
}

fn claim_of<'a>(view: &'a View, moving: &Move, part: &Part) -> Option<&'a Arc<Object>> {
    let claim = view.get(&moving.claim_key(part));
    claim.filter(|claim| *claim.meta.uid == *part.claim_uid)
}

/// Reads a move that is not over.
fn running(draft: &mut Draft<'_>, name: &str) -> Result<Move, Stop> {
    let found = Move::find(draft.view, name).filter(|(moving, _)| !moving.is_over());
    let (moving, record) = found.ok_or_else(|| refusal("the move is over"))?;
    draft.require(&record);
    Ok(moving)
}

/// Reads a move that can go on.
fn sound(draft: &mut Draft<'_>, name: &str) -> Result<Move, Stop> {
    let moving = running(draft, name)?;
    obstacle(draft.view, &moving).map_or(Ok(moving), |why| Err(refusal(why)))
}

/// Writes the record, and what its claims show of it.
fn save(draft: &mut Draft<'_>, moving: &Move) -> Result<(), Stop> {
    let name = moving.name();
    let put = Write::Put(Move::key(name), moving.encoded(name));
    draft.transaction.writes.push(put);
    let way = format!("from node {} to node {}", moving.from, moving.to);
    let problem = |reason| (MOVE_ERROR, reason, format!("{way}: {}", moving.problem));
    let mut conditions = match moving.stage {
        Stage::Copying => vec![(MOVING, "Copying", way.clone())],
        Stage::Stopped => vec![(MOVING, "Stopped", way.clone())],
        Stage::Done => Vec::new(),
        Stage::Failed => vec![problem("Failed")],
    };
    conditions
        .extend((!moving.is_over() && !moving.problem.is_empty()).then(|| problem("Waiting")));
    show(draft, moving, &conditions)
}

/// Gives the claims these conditions, each as type, reason and message. The claims of a move that
/// is done get their copies.
fn show(
    draft: &mut Draft<'_>,
    moving: &Move,
    conditions: &[(&str, &str, String)],
) -> Result<(), Stop> {
    let now = draft.request.now;
    for part in &moving.parts {
        let Some(claim) = claim_of(draft.view, moving, part) else {
            continue;
        };
        let current = Current::of(claim)?;
        let mut claim = current.value.clone();
        let is_foreign = |it: &Value| it["type"] != MOVING && it["type"] != MOVE_ERROR;
        members::retain(&mut claim["status"], "conditions", is_foreign);
        for (kind, reason, message) in conditions {
            let mut condition: Value = conditions::new(kind, "True", reason, message, now);
            // The time tells since when the move is at this stage, so it changes with the reason.
            let stored = current.value.condition(kind);
            if let Some(same) = stored.filter(|it| it["reason"] == *reason) {
                condition.copy_transition_time(same);
            }
            set_condition(&mut claim, condition);
        }
        if moving.stage == Stage::Done {
            claim["spec"]["volumeName"] = json!(part.copy);
            let annotations = &mut claim["metadata"]["annotations"];
            if let Some(node) = annotations.get_mut(volume::SELECTED_NODE) {
                *node = json!(moving.to);
            }
        }
        draft.amend(&key_target(&current.object.key), &current, claim)?;
    }
    Ok(())
}

/// Makes the moves of an order, and gives them with those from its node that run already.
pub(super) fn begin(draft: &mut Draft<'_>, order: &StartMovesRequest) -> Result<Vec<Move>, Stop> {
    let view = draft.view;
    if !order.dry_run && !is_cordoned(view, &order.node) {
        return Err(refusal(format!("node {} is not cordoned", order.node)));
    }
    let mut running: Vec<Move> = Move::all(view).map(|(_, moving)| moving).collect();
    running.retain(|moving| !moving.is_over());
    let lands_here = |it: &&Move| {
        it.to == order.node && it.stage == Stage::Stopped && choice::fallback(view, it).is_none()
    };
    if let Some(Move { from, to, .. }) = running.iter().find(lands_here) {
        return Err(refusal(format!(
            "volumes are moving from node {from} to node {to}; drain it again when they have arrived"
        )));
    }
    let fresh = choice::choose(view, order, &running).map_err(refusal)?;
    for moving in &fresh {
        let key = Move::key(moving.name());
        match view.get(&key) {
            Some(earlier) => draft.require(earlier),
            None => draft
                .transaction
                .preconditions
                .push(Precondition::Absent(key)),
        }
        save(draft, moving)?;
    }
    running.retain(|moving| moving.from == order.node);
    Ok([running, fresh].concat())
}

/// Begins an attempt with a new, empty volume for each claim. `to` is the node that will get the
/// data. The destination changes only here, so a volume never names another node.
pub(super) fn attempt(draft: &mut Draft<'_>, name: &str, to: &str) -> Result<Move, Stop> {
    let mut moving = sound(draft, name)?;
    to.clone_into(&mut moving.to);
    drop_copies(draft, &moving);
    for part in &mut moving.parts {
        let source = draft.current(&core_target(PersistentVolume::RESOURCE, "", &part.source))?;
        let id = draft.request.entropy().uuid();
        part.copy = format!("{}{id}", pontoon_wire::MOVED_VOLUME_PREFIX);
        let capacity = volume::capacity(&source.object.decode()?);
        part.capacity_bytes = capacity.units().unsigned_abs();
        let copy = copy_of(&source.value, &part.copy, &moving.to);
        draft.create(&core_target(PersistentVolume::RESOURCE, "", ""), copy)?;
    }
    departure(draft.view, &moving).request(draft);
    (moving.problem, moving.done_bytes) = (String::new(), 0);
    save(draft, &moving)?;
    Ok(moving)
}

/// It names the claim without its uid. So it is neither free nor released, and no claim can take
/// it before its node has confirmed it.
fn copy_of(source: &Value, name: &str, node: &str) -> Value {
    let (mut spec, mut labels) = (source["spec"].clone(), source["metadata"]["labels"].clone());
    labels[local::NODE] = json!(node);
    if let Some(claim) = spec["claimRef"].as_object_mut() {
        claim.retain(|field, _| field != "uid" && field != "resourceVersion");
    }
    spec["csi"]["volumeHandle"] = json!(name);
    spec["csi"]["volumeAttributes"][local::SOURCE] = json!("move");
    spec["nodeAffinity"] = json!({"required": {"nodeSelectorTerms": [only_node(node)]}});
    json!({
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {
            "name": name,
            "labels": labels,
            "annotations": {volume::PROVISIONED_BY: local::DRIVER},
            "finalizers": [local::FINALIZER],
        },
        "spec": spec,
    })
}

/// Only the objects go. A node removes an unfinished copy by itself.
fn drop_copies(draft: &mut Draft<'_>, moving: &Move) {
    for part in &moving.parts {
        if let Some(copy) = draft.view.get(&volume_key(&part.copy)) {
            draft.remove(copy);
        }
    }
}

/// Changes the progress or the problem.
pub(super) fn tell(
    draft: &mut Draft<'_>,
    name: &str,
    change: impl Fn(&mut Move),
) -> Result<(), Stop> {
    let before = sound(draft, name)?;
    let mut moving = before.clone();
    change(&mut moving);
    if moving == before {
        return Ok(());
    }
    save(draft, &moving)
}

/// Evicts all pods of the claims at once, and makes their replacements wait. A part of them must not
/// go first: it could not come back before the others have gone.
pub(super) fn stop(draft: &mut Draft<'_>, name: &str) -> Result<(), Stop> {
    let mut moving = sound(draft, name)?;
    if moving.stage == Stage::Stopped {
        return evict(draft, &moving);
    }
    heed_budgets(draft, &moving)?;
    if let Some(holdup) = departure(draft.view, &moving).holdups(draft.view).first() {
        return Err(refusal(format!(
            "{holdup} (`drain --no-prefetch` does not wait)"
        )));
    }
    // It reads all pods, so it comes last.
    choice::check(draft.view, &moving).map_err(refusal)?;
    evict(draft, &moving)?;
    (moving.stage, moving.problem) = (Stage::Stopped, String::new());
    save(draft, &moving)
}

/// The pods whose images the destination needs.
fn departure<'a>(view: &View, moving: &'a Move) -> Departure<'a> {
    let pods = holders(view, moving).into_iter();
    Departure {
        node: &moving.from,
        pods: pods.map(|it| it.meta.uid.to_string()).collect(),
        to: Some(&moving.to),
    }
}

/// Requests the images of pods that came during the copy, or whose request has expired.
pub(super) fn prefetch(draft: &mut Draft<'_>, name: &str) -> Result<(), Stop> {
    let moving = sound(draft, name)?;
    departure(draft.view, &moving).request(draft);
    Ok(())
}

/// The pods of a move that are on a node and not on their way out.
pub(super) fn holders<'a>(view: &'a View, moving: &Move) -> Vec<&'a Arc<Object>> {
    let pods = moving.users(view).into_iter().map(|(pod, _)| pod);
    pods.filter(|pod| pod.meta().node.is_some() && !pod.meta().deleting)
        .map(Stored::as_object)
        .collect()
}

/// Refuses what the eviction of each pod would refuse, and what is too much for a budget together.
fn heed_budgets(draft: &mut Draft<'_>, moving: &Move) -> Result<(), Stop> {
    let mut healthy: BTreeMap<Key, (Budget, usize)> = BTreeMap::new();
    for pod in holders(draft.view, moving) {
        let (namespace, name) = (&*pod.key.namespace, &*pod.key.name);
        let mut eviction = json!({
            "apiVersion": "policy/v1", "kind": "Eviction",
            "metadata": {"namespace": namespace, "name": name},
        });
        let target = core_target(Pod::RESOURCE, namespace, name).part("eviction");
        draft.admit(Operation::Create, &target, &mut eviction)?;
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

fn evict(draft: &mut Draft<'_>, moving: &Move) -> Result<(), Stop> {
    let message = format!("its volumes move to node {}", moving.to);
    let condition = conditions::disruption("EvictionByEvictionAPI", &message, draft.request.now);
    let options = Options {
        grace_seconds: moving.grace_seconds,
        propagation: None,
    };
    for pod in holders(draft.view, moving) {
        let target = key_target(&pod.key);
        draft.delete(&target, &Current::of(pod)?, options, Some(&condition))?;
    }
    Ok(())
}

/// Binds the claims to their copies.
pub(super) fn hand_over(
    draft: &mut Draft<'_>,
    name: &str,
    copies: &[Verified],
) -> Result<Move, Stop> {
    let mut moving = sound(draft, name)?;
    let wanted = moving.parts.iter().map(|part| &part.copy);
    if moving.stage != Stage::Stopped || !wanted.eq(copies.iter().map(|copy| &copy.name)) {
        return Err(refusal("the copies are not those of the last attempt"));
    }
    // A drain of the destination must find the volumes, or be noticed here.
    if let Some(node) = draft.view.of::<Node>().find("", &moving.to) {
        draft.require(node.as_object());
    }
    if let Some(why) = redirection(draft.view, &moving) {
        return Err(refusal(why));
    }
    let misfit = choice::check(draft.view, &moving).err();
    for (part, verified) in moving.parts.iter().zip(copies) {
        let source = draft.current(&core_target(PersistentVolume::RESOURCE, "", &part.source))?;
        let target = core_target(PersistentVolume::RESOURCE, "", &part.copy);
        let current = draft.current(&target)?;
        if current.object.meta.deleting {
            return Err(refusal(format!("volume {} was deleted", part.copy)));
        }
        let mut copy = current.value.clone();
        for field in ["claimRef", "persistentVolumeReclaimPolicy"] {
            copy["spec"][field] = source.value["spec"][field].clone();
        }
        let annotations = &mut copy["metadata"]["annotations"];
        annotations[local::BYTES] = json!(part.capacity_bytes.to_string());
        annotations[local::DIRECTORY] = json!(verified.directory);
        let now = timestamp(draft.request.now);
        copy["status"] = json!({"phase": "Bound", "lastPhaseTransitionTime": now});
        draft.amend(&target, &current, copy)?;
        release(draft, part, &source)?;
    }
    evict(draft, &moving)?;
    (moving.stage, moving.problem) = (Stage::Done, misfit.unwrap_or_default());
    save(draft, &moving)?;
    Ok(moving)
}

/// The source goes the way of a deleted claim's data.
fn release(draft: &mut Draft<'_>, part: &Part, source: &Current<'_>) -> Result<(), Stop> {
    let target = core_target(PersistentVolume::RESOURCE, "", &part.source);
    let known: PersistentVolume = source.object.content()?;
    let spec = known.spec.as_ref();
    let goes = spec.and_then(|it| it.persistent_volume_reclaim_policy.as_deref()) == Some("Delete");
    if goes && !has_parameter(&known, KEEP_DELETED) {
        draft.delete(&target, source, Options::default(), None)?;
        return Ok(());
    }
    let mut volume = source.value.clone();
    volume["status"] = json!({
        "phase": "Released",
        "lastPhaseTransitionTime": timestamp(draft.request.now),
        "message": format!("its PVC has moved to volume {}; this data is out of date", part.copy),
    });
    if goes {
        volume["status"]["reason"] = json!(KEPT);
    }
    draft.amend(&target.part("status"), source, volume)?;
    Ok(())
}

/// Leaves the claims on their volumes. Their new versions open the seals.
pub(super) fn abandon(draft: &mut Draft<'_>, name: &str, why: &str) -> Result<Move, Stop> {
    let mut moving = running(draft, name)?;
    drop_copies(draft, &moving);
    (moving.stage, moving.problem) = (Stage::Failed, why.to_owned());
    save(draft, &moving)?;
    Ok(moving)
}

/// Removes a move that is over.
pub(super) fn forget(draft: &mut Draft<'_>, name: &str) -> Result<(), Stop> {
    let found = Move::find(draft.view, name);
    let Some((moving, record)) = found.filter(|(moving, _)| moving.is_over()) else {
        return Ok(());
    };
    draft.remove(&record);
    if moving.stage == Stage::Failed {
        show(draft, &moving, &[])?;
    }
    Ok(())
}
