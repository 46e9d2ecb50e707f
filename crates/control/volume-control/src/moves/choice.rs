//! Which claims move together, and to which node. It is pure.

use super::steps::{holders, is_cordoned};
use super::{Move, Part, Stage, claim_names, claimants, is_replicated};
use k8s_openapi::api::batch::v1::CronJob;
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim, Pod};
use k8s_openapi::api::storage::v1::StorageClass;
use pontoon_api::volume::{self, local};
use pontoon_objects::internal::{find_readable, has_label, readable};
use pontoon_objects::summaries::PodSummary;
use pontoon_objects::volumes::{has_parameter, left_on};
use pontoon_scheduler::volumes::{Need, within};
use pontoon_scheduler::{Cluster, Decision};
use pontoon_state::records::Record as _;
use pontoon_state::{Object, Stored, View};
use pontoon_successors::internal::placement::{
    cluster, is_node, is_pinned, need_of_claim, nodes_that, try_place,
};
use pontoon_wire::internal::pontoon::v1::StartMovesRequest;
use std::collections::{BTreeMap, BTreeSet};

type Names = BTreeSet<String>;

/// The new moves of an order. The error names each that cannot be made.
pub(super) fn choose(
    view: &View,
    order: &StartMovesRequest,
    running: &[Move],
) -> Result<Vec<Move>, String> {
    let mut cluster = cluster_with(view, arriving(view));
    let (mut moves, mut refusals) = (Vec::new(), Vec::new());
    for mut moving in groups(view, order, running) {
        // Replicated volumes switch over when their pods have left the cordoned node.
        let (replicated, plain): (Vec<_>, Vec<_>) = moving
            .parts
            .iter()
            .cloned()
            .partition(|it| is_replicated(view, it));
        if plain.is_empty() {
            continue;
        }
        moving.parts = plain;
        let chosen = is_wanted(view, order, &moving).and_then(|is_wanted| {
            if is_wanted {
                check_unshared(view, &moving, &replicated)?;
            }
            let needs = || needs(view, &order.avoid, &moving, &moves);
            let node = is_wanted.then(|| place(view, &mut cluster, &moving, needs()));
            node.transpose()
        });
        match chosen {
            Ok(None) => {}
            Ok(Some(node)) => {
                moving.to = node;
                moves.push(moving);
            }
            Err(why) => {
                let claims: Vec<&str> = moving.parts.iter().map(|it| &*it.claim).collect();
                let (namespace, claims) = (&moving.namespace, claims.join(", "));
                refusals.push(format!("{namespace}/{claims} cannot move: {why}"));
            }
        }
    }
    if refusals.is_empty() {
        Ok(moves)
    } else {
        Err(refusals.join("\n  "))
    }
}

/// Another destination, if the present one is cordoned or does not take the stopped pods.
pub(super) fn fallback(view: &View, moving: &Move) -> Option<String> {
    // Without a pod, nothing says what the stopped ones need.
    let is_unknown = || moving.stage == Stage::Stopped && moving.users(view).is_empty();
    let is_unfit = || moving.stage == Stage::Stopped && check(view, moving).is_err();
    if is_unknown() || !(is_cordoned(view, &moving.to) || is_unfit()) {
        return None;
    }
    let others = arriving(view).filter(|it| it.name() != moving.name());
    let mut cluster = cluster_with(view, others);
    // Pods that tolerate a cordon must not go back and forth between cordoned nodes.
    let is_open =
        |node: &Object| *node.key.name != *moving.to && !is_cordoned(view, &node.key.name);
    let mut needs = needs(view, &[], moving, &[]);
    needs.push(nodes_that(view, is_open, "node(s) are cordoned"));
    place(view, &mut cluster, moving, needs).ok()
}

/// The moves whose pods are still to be bound to their destinations.
fn arriving(view: &View) -> impl Iterator<Item = Move> {
    let is_bound = |moving: &Move, part: &Part| {
        let claim = find_readable(view, &moving.namespace, &part.claim);
        claim.is_some_and(|it| volume::bound_volume(&it) == Some(&part.copy))
    };
    let all = Move::all(view).map(|(_, moving)| moving);
    all.filter(move |it| match it.stage {
        Stage::Copying | Stage::Stopped => true,
        Stage::Done => {
            holders(view, it).is_empty()
                && !is_cordoned(view, &it.to)
                && it.parts.iter().all(|part| is_bound(it, part))
        }
        Stage::Failed => false,
    })
}

/// The cluster with the pods of these moves at their destinations.
fn cluster_with(view: &View, moves: impl Iterator<Item = Move>) -> Cluster {
    let mut cluster = cluster(view);
    for moving in moves {
        // Each checks the fit of its pods itself.
        let _ = place(view, &mut cluster, &moving, vec![is_node(&moving.to)]);
    }
    cluster
}

fn check_unshared(view: &View, moving: &Move, replicated: &[Part]) -> Result<(), String> {
    for Part { claim, .. } in replicated {
        let users = moving.users(view);
        if users.iter().any(|it| claim_names(&it.1).contains(claim)) {
            return Err(format!(
                "its pod also uses the replicated PVC {claim}, which a move cannot copy; replicate all PVCs of the pod"
            ));
        }
    }
    Ok(())
}

/// Whether the destination still takes the pods, after those of other moves. Two moves can stop at
/// the same moment, so among those that copy, the name decides.
pub(super) fn check(view: &View, moving: &Move) -> Result<(), String> {
    let is_ahead = |it: &Move| it.stage != Stage::Copying || it.name() < moving.name();
    let ahead = arriving(view).filter(|it| it.to == moving.to && is_ahead(it));
    let mut cluster = cluster_with(view, ahead);
    place(view, &mut cluster, moving, vec![is_node(&moving.to)]).map(drop)
}

/// The claims of the node that do not move yet, in groups without a destination.
fn groups(view: &View, order: &StartMovesRequest, running: &[Move]) -> Vec<Move> {
    let moving: BTreeSet<&str> = running
        .iter()
        .flat_map(|it| it.parts.iter().map(|part| &*part.source))
        .collect();
    let mut namespaces: BTreeMap<String, BTreeMap<String, Part>> = BTreeMap::new();
    let volumes = view
        .of::<PersistentVolume>()
        .labelled(None, local::NODE, &order.node);
    let volumes = volumes.filter(|volume| !moving.contains(&*volume.key().name));
    for (namespace, part) in volumes.filter_map(|volume| part(view, volume)) {
        let parts = namespaces.entry(namespace).or_default();
        parts.insert(part.claim.clone(), part);
    }
    let mut moves = Vec::new();
    for (namespace, mut parts) in namespaces {
        for group in together(view, &namespace, parts.keys().cloned().collect()) {
            moves.push(Move {
                namespace: namespace.clone(),
                from: order.node.clone(),
                to: String::new(),
                parts: group.iter().filter_map(|it| parts.remove(it)).collect(),
                stage: Stage::Copying,
                grace_seconds: order.grace_seconds,
                problem: String::new(),
                done_bytes: 0,
                total_bytes: 0,
            });
        }
    }
    moves
}

/// The claim of a volume, if that is bound and outlives its pods.
fn part(view: &View, object: Stored<'_, PersistentVolume>) -> Option<(String, Part)> {
    let volume = readable(object.content()).filter(local::is_local)?;
    let named = volume.spec.as_ref()?.claim_ref.clone()?;
    let (namespace, name, uid) = (named.namespace?, named.name?, named.uid?);
    let claim = view.of::<PersistentVolumeClaim>().find(&namespace, &name)?;
    let is_ephemeral = claim.controller().is_some_and(|it| &*it.kind == "Pod");
    let is_bound = volume::bound_volume(&readable(claim.content())?) == Some(&*object.key().name);
    let stays = !claim.meta().deleting && !object.meta().deleting && *claim.meta().uid == *uid;
    let part = Part {
        claim: name,
        claim_uid: uid,
        source: object.key().name.to_string(),
        capacity_bytes: volume::capacity(&volume).units().unsigned_abs(),
        copy: String::new(),
    };
    (is_bound && stays && !is_ephemeral).then_some((namespace, part))
}

/// Claims that a pod or a CronJob names together must stay on one node. Those that nothing names
/// stay together too, because their workload is not known.
fn together(view: &View, namespace: &str, mut claims: Names) -> Vec<Names> {
    let of_pods = claimants(view, namespace, |_| true).map(|(_, pod)| claim_names(&pod));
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
fn is_wanted(view: &View, order: &StartMovesRequest, moving: &Move) -> Result<bool, String> {
    let users = moving.users(view);
    let is_named = |pod: &Stored<'_, Pod>| order.pods.iter().any(|uid| **uid == *pod.meta().uid);
    // A pod that an earlier drain has left Pending has no node.
    if !order.unused && !users.iter().any(|(pod, _)| is_named(pod)) {
        return Ok(false);
    }
    let placed = users.iter().map(|(pod, _)| *pod);
    let (named, others): (Vec<_>, Vec<_>) = placed
        .filter(|pod| pod.meta().node.is_some())
        .partition(is_named);
    if let Some(other) = others.first() {
        let name = &other.key().name;
        return Err(format!("pod {name} uses it and is not to be evicted"));
    }
    if let Some(pod) = named.iter().find(|pod| is_pinned(view, **pod)) {
        let name = &pod.key().name;
        return Err(format!("the template of pod {name} has a nodeName"));
    }
    Ok(true)
}

/// What the volumes ask of a node. `earlier` are the moves that the same order has chosen.
fn needs(view: &View, avoid: &[String], moving: &Move, earlier: &[Move]) -> Vec<Need> {
    let stays = |node: &Object| {
        let mut drained = avoid.iter().chain([&moving.from]);
        drained.all(|name| **name != *node.key.name)
    };
    let keeps = |node: &Object| has_label(&node.meta, local::NODE_KEEPS, "true");
    let wanted = reserved(view, moving);
    let has_room = |node: &Object| {
        let name = &*node.key.name;
        let coming = earlier.iter().filter(|it| it.to == name);
        let coming = coming.map(|it| reserved(view, it));
        let needed = coming.fold(wanted, i64::saturating_add);
        wanted == 0 || left_on(view, name).is_none_or(|left| needed <= left)
    };
    let mut needs = vec![
        nodes_that(view, stays, "node(s) are drained"),
        nodes_that(view, keeps, "node(s) keep no local volumes"),
        nodes_that(
            view,
            has_room,
            "node(s) did not have enough free storage (Released volumes count)",
        ),
    ];
    for part in &moving.parts {
        let class = find_readable::<PersistentVolume>(view, "", &part.source)
            .and_then(|it| find_readable(view, "", volume::class_of_volume(&it)));
        let Some(allowed) = class.and_then(|it: StorageClass| it.allowed_topologies) else {
            continue;
        };
        let terms = allowed.into_iter().map(|term| within(term, &[]));
        let refusal = "node(s) are outside the allowedTopologies of the class";
        needs.push(Need::of(&terms.collect::<Vec<_>>(), refusal));
    }
    needs
}

/// The bytes that the copies of a move reserve.
fn reserved(view: &View, moving: &Move) -> i64 {
    let sources = moving.parts.iter();
    sources
        .filter_map(|part| find_readable::<PersistentVolume>(view, "", &part.source))
        .filter(|source| has_parameter(source, local::ENFORCE_SIZE))
        .map(|source| volume::capacity(&source).units())
        .fold(0, i64::saturating_add)
}

/// What the volumes of a pod that do not move ask of its node.
fn other_needs(view: &View, moving: &Move, pod: &Pod) -> Vec<Need> {
    let others = claim_names(pod).into_iter();
    let others = others.filter(|name| moving.parts.iter().all(|part| part.claim != *name));
    others
        .filter_map(|name| need_of_claim(view, &moving.namespace, &name))
        .collect()
}

/// The pods that will want the destination, as the scheduler will see them. Without any, a pod that
/// asks for nothing finds a node that is open.
fn successors(view: &View, moving: &Move) -> Vec<Pod> {
    let mut users = moving.users(view);
    let stays = |pod: &Stored<'_, Pod>| {
        let has_ended = pod.summary::<PodSummary>().is_ok_and(|it| it.is_terminal());
        !has_ended && !pod.meta().deleting
    };
    // Evicted pods stand for their replacements, which a StatefulSet creates only afterwards.
    let stand_in = moving.stage != Stage::Copying && !users.iter().any(|(pod, _)| stays(pod));
    users.retain(|(pod, _)| stays(pod) || (stand_in && pod.meta().deleting));
    let mut pods: Vec<Pod> = users.into_iter().map(|(_, pod)| pod).collect();
    if pods.is_empty() {
        let mut pod = Pod::default();
        pod.metadata.namespace = Some(moving.namespace.clone());
        pod.metadata.name = Some(moving.name().to_owned());
        pod.metadata.uid = Some(moving.name().to_owned());
        pods.push(pod);
    }
    for pod in &mut pods {
        pod.metadata.deletion_timestamp = None;
        let spec = pod.spec.get_or_insert_default();
        (spec.node_name, spec.scheduler_name) = (None, None);
        (spec.scheduling_gates, pod.status) = (None, None);
    }
    pods
}

/// Finds one node for all pods of a move, and counts them there.
fn place(
    view: &View,
    cluster: &mut Cluster,
    moving: &Move,
    needs: Vec<Need>,
) -> Result<String, String> {
    let pods = successors(view, moving);
    let (mut tried, mut refusal) = (Names::new(), None);
    'nodes: loop {
        for pod in &pods {
            let name = pod.metadata.name.as_deref().unwrap_or_default();
            cluster.remove_pod(&format!("{}/{name}", moving.namespace));
        }
        let mut chosen: Option<String> = None;
        for pod in &pods {
            let here = match &chosen {
                Some(node) => is_node(node),
                None => nodes_that(view, |it| !tried.contains(&*it.key.name), "were tried"),
            };
            let all = [needs.clone(), other_needs(view, moving, pod), vec![here]];
            match try_place(cluster, pod, all.concat()) {
                Some(Decision::Bind { node, .. }) => chosen = Some(node.as_str().to_owned()),
                Some(Decision::Unschedulable { pod, why, .. }) => {
                    let why = refusal.take().unwrap_or(format!("{pod}: {why}"));
                    let Some(node) = chosen else { return Err(why) };
                    refusal = Some(why);
                    tried.insert(node);
                    continue 'nodes;
                }
                _ => return Err("the scheduler does not take its pods".to_owned()),
            }
        }
        return chosen.ok_or_else(|| "it has no pods".to_owned());
    }
}
