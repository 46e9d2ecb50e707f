//! Gives PVCs volumes back that they had before. Nothing is to be filled, so the first transaction
//! places and switches.

use super::placement::{Demand, NoPlace, Placement};
use super::pods::{claim_names, claimants, holders, users};
use super::volume::doomed_volume;
use super::{Step, Transition, has_node, lock_of, refusal};
use crate::limits::SAME_SWITCH_SECONDS;
use k8s_openapi::api::core::v1::{Namespace, Node, PersistentVolume, PersistentVolumeClaim};
use pontoon_api::internal::conditions::Conditions as _;
use pontoon_api::volume::{annotation, capacity, local};
use pontoon_objects::internal::namespaces::{NAMESPACE_UID, is_of_present_namespace};
use pontoon_objects::internal::operation::{
    LEVEL, Member, Operation, Purpose, groups, volume_name,
};
use pontoon_objects::internal::{Retention, USED_BYTES, find_readable, readable};
use pontoon_objects::volumes::left_on;
use pontoon_objects::{Draft, Stop};
use pontoon_state::{Key, View, level};
use pontoon_types::internal::suggest;
use std::collections::BTreeSet;

/// Why a PVC cannot get a volume back.
#[derive(Debug, thiserror::Error)]
enum Obstacle {
    #[error("another of its volumes is named too")]
    NamedTwice,
    #[error("the PVC does not exist. `pontoon undo` of its deletion brings it back with its data")]
    NoClaim,
    #[error("it is no local volume")]
    NotLocal,
    #[error("it is no former volume")]
    NotFormer,
    #[error("one of the two is being deleted")]
    Deleting,
    #[error("{0}")]
    PresentVolumeDeleted(String),
    #[error("the PVC {0}")]
    Locked(String),
    #[error("its node was deleted")]
    NodeDeleted,
    #[error("its node {0} is not ready")]
    NodeNotReady(String),
    #[error("its pods could not run on node {0}: {1}")]
    NoPlace(String, NoPlace),
    #[error("pod {0} uses the PVC, and no controller would make it again: delete that pod first")]
    BarePod(String),
    #[error(
        "pod {} cannot end while node {node} is not ready. If that machine is off, run `{}`",
        pod.name,
        suggest!("pontoon delete pod {} -n {} --force", pod.name, pod.namespace)
    )]
    StuckPod { pod: Key, node: String },
}

/// The PVC that had a volume, or has it.
pub fn claim_of_former(view: &View, volume: &str) -> Result<Key, Stop> {
    let found = find_readable::<PersistentVolume>(view, "", volume);
    let found = found.ok_or_else(|| refusal(format!("there is no volume {volume}")))?;
    let named = found.spec.and_then(|it| it.claim_ref);
    let (namespace, name) = named
        .and_then(|it| it.namespace.zip(it.name))
        .ok_or_else(|| refusal(format!("volume {volume} has had no PVC")))?;
    Ok(Key::of::<PersistentVolumeClaim>(&namespace, &name))
}

/// Adds the volumes that the other PVCs of their pods left at the same time, unless a volume of such a
/// PVC is named. A database's files would not match otherwise. It refuses another team's data.
pub fn with_companions(view: &View, named: &[String]) -> Result<Vec<String>, Stop> {
    let (mut all, mut next) = (named.to_vec(), 0);
    let claims = named.iter().map(|it| claim_of_former(view, it));
    let mut claims = claims.collect::<Result<Vec<Key>, _>>()?;
    while let Some(claim) = claims.get(next).cloned() {
        let volume = find_readable::<PersistentVolume>(view, "", &all[next]);
        next += 1;
        let Some((volume, (node, time))) = volume.as_ref().and_then(|it| Some((it, release(it)?)))
        else {
            continue;
        };
        check_namespace(view, volume, &claim.namespace)?;
        let pods = claimants(view, &claim.namespace, |it| it == &*claim.name);
        let pods = pods.filter_map(|it| readable(it.content()));
        for name in BTreeSet::from_iter(pods.flat_map(|it| claim_names(&it))) {
            let other = Key::of::<PersistentVolumeClaim>(&claim.namespace, &name);
            let volumes = view
                .of::<PersistentVolume>()
                .labelled(None, local::NODE, &node);
            let distances = volumes.filter_map(|it| {
                let (name, (_, own)) = (it.key().name.to_string(), release(&it.content().ok()?)?);
                (claim_of_former(view, &name).ok()? == other).then_some((own.abs_diff(time), name))
            });
            if !claims.contains(&other)
                && let Some((_, volume)) = distances.min().filter(|it| it.0 <= SAME_SWITCH_SECONDS)
            {
                all.push(volume);
                claims.push(other);
            }
        }
    }
    Ok(all)
}

fn check_namespace(view: &View, volume: &PersistentVolume, namespace: &str) -> Result<(), Stop> {
    let present = view.get(&Key::of::<Namespace>("", namespace));
    let Some(present) = present.filter(|_| !is_of_present_namespace(view, volume)) else {
        return Ok(());
    };
    let name = volume.metadata.name.as_deref().unwrap_or_default();
    Err(refusal(format!(
        "volume {name} belonged to an earlier namespace {namespace}, which may have been another team's. `{command}` hands it over to everyone with a role in the present one",
        command = suggest!(
            "pontoon annotate pv {} {}={} --overwrite",
            name,
            NAMESPACE_UID,
            present.meta.uid
        )
    )))
}

/// The node of a Released volume, and since when it is that.
fn release(volume: &PersistentVolume) -> Option<(String, i64)> {
    let status = volume
        .status
        .as_ref()
        .filter(|_| volume.metadata.deletion_timestamp.is_none())?;
    let node = volume.metadata.labels.as_ref()?.get(local::NODE)?;
    let since = status.last_phase_transition_time.as_ref()?.0.as_second();
    (status.phase.as_deref() == Some("Released")).then(|| (node.clone(), since))
}

/// Begins the return of each PVC to its volume. The caller has seen that the volume was its own. Gives
/// warnings of what will keep the pods from starting.
pub fn begin_returns(
    draft: &mut Draft<'_>,
    returns: &[(Key, String)],
) -> Result<Vec<String>, Stop> {
    let (view, mut warnings) = (draft.view, Vec::new());
    if returns.is_empty() {
        return Ok(warnings);
    } else if level::of(view) < LEVEL {
        return Err(refusal(
            "a PVC can get a volume back when the upgrade of all servers is finished",
        ));
    }
    let id = draft.request.entropy().u64();
    let mut members = Vec::<Member>::new();
    for (claim, volume) in returns {
        let path = claim.path();
        let cannot = |why| refusal(format!("PVC {path} cannot get volume {volume} back: {why}"));
        if members.iter().any(|it| it.0 == path) {
            return Err(cannot(Obstacle::NamedTwice));
        }
        let mut operation = operation(view, claim, volume).map_err(cannot)?;
        operation.group = format!("{}-{id:016x}-{}", claim.namespace, operation.destination());
        members.push((path, operation));
    }
    let others = Operation::groups(view);
    let mut placement = Placement::new(view, &others, &|_| true, draft.request.now.as_second());
    for group in groups(members) {
        let (path, node) = (&group[0].0, group[0].1.destination());
        let cannot = |why| {
            refusal(format!(
                "PVC {path} cannot get volume {} back: {why}",
                group[0].1.volume
            ))
        };
        check_pods(view, &group).map_err(cannot)?;
        match placement.choose(&Demand::of(view, &group)) {
            Ok(_) => warnings.extend(lack_of_space(view, &group)),
            // No pod is stopped by it, and one that started first might find an empty volume.
            Err(why) if holders(view, &group).is_empty() => warnings.push(format!(
                "the pods of PVC {path} stay Pending until node {node} can run them: {why}"
            )),
            Err(why) => return Err(cannot(Obstacle::NoPlace(node.to_owned(), why))),
        }
        warnings.extend(group.iter().filter_map(|it| outdated(view, &it.1.volume)));
        let directories = vec![String::new(); group.len()];
        let mut transition = Transition::begin(draft, group);
        transition.take(&Step::Switch(directories))?;
        transition.finish()?;
    }
    Ok(warnings)
}

fn outdated(view: &View, name: &str) -> Option<String> {
    let volume = find_readable::<PersistentVolume>(view, "", name)?;
    let copy = annotation(&volume.metadata, local::MOVED_TO)?;
    Some(format!(
        "volume {name} lacks all that was written since its PVC moved to volume {copy}"
    ))
}

/// A volume that gave its unused space to a restore must reserve that again.
fn lack_of_space(view: &View, group: &[Member]) -> Option<String> {
    let (path, first) = &group[0];
    let released = group.iter().filter_map(|(_, it)| {
        let volume = find_readable::<PersistentVolume>(view, "", &it.volume)?;
        let used: i64 = annotation(&volume.metadata, USED_BYTES)?.parse().ok()?;
        Some(capacity(&volume).units().saturating_sub(used))
    });
    let node = first.destination();
    let lack = released
        .reduce(i64::saturating_add)?
        .saturating_sub(left_on(view, node)?);
    (lack > 0).then(|| {
        format!(
            "node {node} lacks {} MiB for volume {}, so the pods of PVC {path} wait until you free that. `{command}` does so afterwards, and deletes the present data",
            (lack >> 20) + 1,
            first.volume,
            command = suggest!("pontoon delete pv {}", first.former_volume)
        )
    })
}

fn operation(view: &View, key: &Key, name: &str) -> Result<Operation, Obstacle> {
    let claim = view.get(key).ok_or(Obstacle::NoClaim)?;
    let volume = find_readable::<PersistentVolume>(view, "", name).filter(local::is_local);
    let volume = volume.ok_or(Obstacle::NotLocal)?;
    let node = volume
        .metadata
        .labels
        .as_ref()
        .and_then(|it| it.get(local::NODE));
    let node = node
        .filter(|it| has_node(view, it))
        .ok_or(Obstacle::NodeDeleted)?;
    if claim.meta.deleting || volume.metadata.deletion_timestamp.is_some() {
        Err(Obstacle::Deleting)
    } else if let Some(why) = doomed_volume(view, claim) {
        Err(Obstacle::PresentVolumeDeleted(why))
    } else if let Some(lock) = lock_of(view, claim) {
        Err(Obstacle::Locked(lock))
    } else if local::confirmed(&volume).is_none()
        || Retention::of(view, &volume) == Retention::Bound
    {
        Err(Obstacle::NotFormer)
    } else if !is_ready(view, node) {
        Err(Obstacle::NodeNotReady(node.clone()))
    } else {
        Ok(Operation {
            purpose: Purpose::Return,
            claim_uid: claim.meta.uid.to_string(),
            former_volume: volume_name(claim).unwrap_or_default(),
            volume: name.to_owned(),
            wished_node: node.clone(),
            node: Some(node.clone()),
            ..Operation::default()
        })
    }
}

/// Refuses pods that would not end, or not come back.
fn check_pods(view: &View, group: &[Member]) -> Result<(), Obstacle> {
    if let Some(pod) = holders(view, group)
        .iter()
        .find(|it| it.controller().is_none())
    {
        return Err(Obstacle::BarePod(pod.key.name.to_string()));
    }
    for pod in users(view, group) {
        if let Some(node) = pod.meta().node.as_deref().filter(|it| !is_ready(view, it)) {
            let (pod, node) = (pod.key().clone(), node.to_owned());
            return Err(Obstacle::StuckPod { pod, node });
        }
    }
    Ok(())
}

fn is_ready(view: &View, node: &str) -> bool {
    find_readable::<Node>(view, "", node).is_some_and(|it| it.is_true("Ready"))
}
