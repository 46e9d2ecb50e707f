//! Which PVCs of a node move, and which of them together. It is pure.

use super::Locked;
use crate::operations::{
    Demand, NoPlace, Placement, claim_names, claimants, describe, lock_of, refusal, users,
};
use k8s_openapi::api::batch::v1::CronJob;
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim, Pod};
use pontoon_api::volume::{self, local};
use pontoon_objects::Stop;
use pontoon_objects::internal::operation::{Member, Operation, Purpose, claim_key, split};
use pontoon_objects::internal::{find_readable, readable, replication};
use pontoon_state::{Stored, View};
use pontoon_successors::internal::placement::is_pinned;
use pontoon_wire::internal::pontoon::v1::StartMovesRequest;
use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

type Names = BTreeSet<String>;

/// Why a group of PVCs cannot move.
#[derive(Debug, thiserror::Error)]
enum Obstacle {
    #[error("PVC {0} {1}")]
    Locked(String, String),
    #[error("pod {0} uses it and is not to be evicted")]
    StayingPod(String),
    #[error("the template of pod {0} has a nodeName")]
    PinnedPod(String),
    #[error(
        "its pod also uses the replicated PVC {0}, which a move cannot copy; replicate all PVCs of the pod"
    )]
    Replicated(String),
    #[error(transparent)]
    NoPlace(#[from] NoPlace),
}

/// The new moves of an order. The error names each that cannot be made. A dry run first makes room
/// for the volumes of the nodes that are drained before this one.
pub(super) fn choose(
    view: &View,
    (order, locked): (&StartMovesRequest, Locked),
    others: &[Vec<Member>],
    now: i64,
) -> Result<Vec<Vec<Member>>, Stop> {
    let mut placement = LazyCell::new(|| Placement::new(view, others, &|_| true, now));
    let mut place = |demand: &Demand<'_>| placement.choose(demand);
    let earlier = order.avoid.iter().take_while(|it| **it != order.node);
    for node in earlier.filter(|_| order.dry_run && order.unused) {
        let pods = view.of::<Pod>().on_node(node);
        let order = StartMovesRequest {
            node: node.clone(),
            pods: pods.map(|it| it.meta().uid.to_string()).collect(),
            ..order.clone()
        };
        // That node's own check tells of a refusal.
        drop(plan(view, (&order, Locked::Skip), others, &mut place));
    }
    plan(view, (order, locked), others, &mut place)
}

fn plan(
    view: &View,
    (order, locked): (&StartMovesRequest, Locked),
    others: &[Vec<Member>],
    place: &mut dyn FnMut(&Demand<'_>) -> Result<String, NoPlace>,
) -> Result<Vec<Vec<Member>>, Stop> {
    let (mut moves, mut refusals) = (Vec::new(), Vec::new());
    for group in groups(view, order, others) {
        // Replicated volumes switch over when their pods have left the cordoned node.
        let (replicated, mut group): (Vec<_>, Vec<_>) = group.into_iter().partition(|(_, it)| {
            let volume = find_readable::<PersistentVolume>(view, "", &it.former_volume);
            volume.is_some_and(|it| replication::requested(&it).is_some())
        });
        let lock = group.iter().find_map(|(path, _)| {
            let lock = lock_of(view, view.get(&claim_key(path))?)?;
            Some(Obstacle::Locked(path.clone(), lock))
        });
        if group.is_empty() || (lock.is_some() && locked == Locked::Skip) {
            continue;
        }
        let demand = Demand {
            avoid: &order.avoid,
            ..Demand::of(view, &group)
        };
        let chosen = is_wanted(view, order, &group).and_then(|is_wanted| {
            if !is_wanted {
                return Ok(None);
            }
            lock.map_or(Ok(()), Err)?;
            check_unshared(&demand.pods, &replicated)?;
            Ok(Some(place(&demand)?))
        });
        match chosen {
            Ok(None) => {}
            Ok(Some(node)) => {
                let (pods, name) = (demand.pods, group[0].1.former_volume.clone());
                for (_, it) in &mut group {
                    (it.planned_node, it.group) = (node.clone(), name.clone());
                }
                group[0].1.pods = pods;
                moves.push(group);
            }
            Err(why) => {
                let claims = Vec::from_iter(group.iter().map(|it| split(&it.0).1)).join(", ");
                refusals.push(format!(
                    "{}/{claims} cannot move: {why}",
                    split(&group[0].0).0
                ));
            }
        }
    }
    if refusals.is_empty() {
        Ok(moves)
    } else {
        Err(refusal(refusals.join("\n  ")))
    }
}

fn check_unshared(pods: &[Pod], replicated: &[Member]) -> Result<(), Obstacle> {
    let used = Names::from_iter(pods.iter().flat_map(claim_names));
    match replicated
        .iter()
        .map(|it| split(&it.0).1)
        .find(|it| used.contains(*it))
    {
        None => Ok(()),
        Some(claim) => Err(Obstacle::Replicated(claim.to_owned())),
    }
}

/// The PVCs of the node that do not move yet, in groups without a destination.
fn groups(view: &View, order: &StartMovesRequest, others: &[Vec<Member>]) -> Vec<Vec<Member>> {
    let running = others
        .iter()
        .flatten()
        .filter(|(_, it)| it.purpose == Purpose::Move && !it.is_over());
    let running = BTreeSet::from_iter(running.map(|(path, _)| path));
    let mut namespaces: BTreeMap<String, BTreeMap<String, Member>> = BTreeMap::new();
    let volumes = view
        .of::<PersistentVolume>()
        .labelled(None, local::NODE, &order.node);
    for member in volumes.filter_map(|volume| member(view, volume, order)) {
        let (namespace, name) = split(&member.0);
        if !running.contains(&member.0) {
            let members = namespaces.entry(namespace.to_owned()).or_default();
            members.insert(name.to_owned(), member);
        }
    }
    let mut groups = Vec::new();
    for (namespace, mut members) in namespaces {
        for group in together(view, &namespace, members.keys().cloned().collect()) {
            groups.push(group.iter().filter_map(|it| members.remove(it)).collect());
        }
    }
    groups
}

/// The move of a volume, if its PVC is bound and outlives its pods.
fn member(
    view: &View,
    object: Stored<'_, PersistentVolume>,
    order: &StartMovesRequest,
) -> Option<Member> {
    let volume = readable(object.content()).filter(local::is_local)?;
    let named = volume.spec.as_ref()?.claim_ref.clone()?;
    let (namespace, name, uid) = (named.namespace?, named.name?, named.uid?);
    let claim = view.of::<PersistentVolumeClaim>().find(&namespace, &name)?;
    let is_ephemeral = claim.controller().is_some_and(|it| &*it.kind == "Pod");
    let is_bound = volume::bound_volume(&readable(claim.content())?) == Some(&*object.key().name);
    let stays = !claim.meta().deleting && !object.meta().deleting && *claim.meta().uid == *uid;
    let mut moving = Operation {
        purpose: Purpose::Move,
        claim_uid: uid,
        former_node: order.node.clone(),
        former_volume: object.key().name.to_string(),
        grace_seconds: order.grace_seconds,
        ..Operation::default()
    };
    describe(&mut moving, &volume);
    (is_bound && stays && !is_ephemeral).then(|| (claim.key().path(), moving))
}

/// Claims that a pod or a CronJob names together must stay on one node. Those that nothing names
/// stay together too, because their workload is not known.
fn together(view: &View, namespace: &str, mut claims: Names) -> Vec<Names> {
    let of_pods = claimants(view, namespace, |_| true);
    let of_pods = of_pods.filter_map(|pod| Some(claim_names(&readable(pod.content())?)));
    let jobs = view.of::<CronJob>().list(Some(namespace));
    let of_jobs = jobs.filter_map(|job| {
        let job = readable(job.content())?.spec.job_template.spec?;
        let volumes = job.template.spec?.volumes?.into_iter();
        let claims = volumes.filter_map(|it| it.persistent_volume_claim);
        Some(claims.map(|it| it.claim_name).collect())
    });
    let mut groups: Vec<Names> = Vec::new();
    for named in of_pods.chain(of_jobs) {
        let mut group = &named & &claims;
        for other in groups.extract_if(.., |other| !other.is_disjoint(&named)) {
            group.extend(other);
        }
        groups.extend((!group.is_empty()).then_some(group));
    }
    claims.retain(|claim| groups.iter().all(|group| !group.contains(claim)));
    groups.extend((!claims.is_empty()).then_some(claims));
    groups
}

/// Whether the order asks for a move. It must allow the eviction of all its pods, or of none.
fn is_wanted(view: &View, order: &StartMovesRequest, group: &[Member]) -> Result<bool, Obstacle> {
    let users = users(view, group);
    let is_named = |pod: &Stored<'_, Pod>| order.pods.iter().any(|uid| **uid == *pod.meta().uid);
    // A pod that an earlier drain has left Pending has no node.
    if !order.unused && !users.iter().any(is_named) {
        return Ok(false);
    }
    let placed = users.into_iter();
    let (named, others): (Vec<_>, Vec<_>) = placed
        .filter(|pod| pod.meta().node.is_some())
        .partition(is_named);
    if let Some(other) = others.first() {
        return Err(Obstacle::StayingPod(other.key().name.to_string()));
    }
    if let Some(pod) = named.iter().find(|pod| is_pinned(view, **pod)) {
        return Err(Obstacle::PinnedPod(pod.key().name.to_string()));
    }
    Ok(true)
}
