//! Where the volumes of a plan go, and how they get their disk space. Pure.

use super::lost_node::{is_lost, is_missing};
use super::plan::{Item, Obstacle};
use super::{LEVEL, Member, groups, own_volume, replicas};
use crate::claims;
use crate::limits::IMAGE_OVERHEAD_DIVISOR;
use crate::records::{self, Method, Purpose, Restore, Series};
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use pontoon_api::volume::{self, local};
use pontoon_objects::internal::replication;
use pontoon_objects::json::meta_text;
use pontoon_objects::volumes::has_parameter;
use pontoon_state::{View, level};
use pontoon_types::internal::suggest;
use pontoon_volume_control::internal::operations::{
    Demand, NoPlace, Placement, drops_replicas, lock_of, stand_in,
};
use std::collections::{BTreeMap, BTreeSet};

pub(super) struct Disks<'a> {
    pub(super) view: &'a View,
    /// The bytes that PVCs use, by `NAMESPACE/CLAIM`, as far as their node has told.
    pub(super) usage: &'a BTreeMap<String, u64>,
    pub(super) may_discard: bool,
    /// Whether the data is wanted even where its pods have to wait: on a named node, or as a copy.
    pub(super) may_wait: bool,
    pub(super) now: i64,
}

/// The disk space of a volume that is replaced.
#[derive(Clone, Copy)]
struct Footprint {
    whole: i64,
    /// What stays when its unused reservation is released.
    used: i64,
}

impl Disks<'_> {
    pub(super) fn assign(&self, items: &mut [Item]) {
        if items.iter().all(|it| it.restore.is_none()) {
            return;
        }
        let (view, (others, replaced)) = (self.view, self.operations(items));
        let mut placement =
            Placement::new(view, &others, &|node: &str| !is_lost(view, node), self.now);
        for (_, restore) in replaced {
            if let Some(node) = &restore.node
                && claims::volume_named(view, &restore.volume)
                    .is_some_and(|it| local::awaits_data(&it))
            {
                placement.free(node, restore.reserved());
            }
        }
        let mut all = BTreeMap::<String, Vec<&mut Item>>::new();
        for item in items {
            if let Some(group) = item.group().map(str::to_owned) {
                all.entry(group).or_default().push(item);
            }
        }
        for mut group in all.into_values() {
            let outcome = self.place(&mut placement, &mut group);
            for item in group {
                match &outcome {
                    Ok(()) => self.describe(item),
                    Err(obstacle) => item.block(obstacle.clone()),
                }
            }
        }
    }

    /// The operations once the plan is carried out, and those that it ends. A restore takes the place
    /// of an earlier one, unless that has stopped pods or has other members.
    fn operations(&self, items: &mut [Item]) -> (Vec<Vec<Member>>, Vec<Member>) {
        let view = self.view;
        let planned = Vec::from_iter(items.iter().filter_map(member));
        let paths = BTreeSet::from_iter(planned.iter().map(|(path, _)| path.clone()));
        let (replaced, mut others): (Vec<_>, Vec<_>) =
            Restore::groups(view).into_iter().partition(|group| {
                let yields = |path, it: &Restore| {
                    it.is_over() || (it.is_restore() && !it.has_stopped_pods(view, path))
                };
                group
                    .iter()
                    .all(|(path, it)| paths.contains(path) && yields(path, it))
            });
        let replaced = replaced.concat();
        for item in items.iter_mut().filter(|it| it.restore.is_some()) {
            let path = item.path();
            let holder = Restore::holder(view, &path);
            // The replicas of a lost node end no switchover.
            let is_lost = item
                .restore
                .as_ref()
                .is_some_and(|it| it.purpose == Purpose::LostNode);
            let lock = view
                .get(&claims::key(&path))
                .and_then(|it| lock_of(view, it));
            match (holder, lock) {
                (Some(it), _) if it.is_restore() && replaced.iter().any(|it| it.0 == path) => {}
                (Some(it), _) if it.is_restore() => item.block(Obstacle::Busy),
                (Some(it), _) if it.purpose == Purpose::Move => {
                    item.block(Obstacle::Moving(it.former_node))
                }
                (holder, Some(lock)) if holder.is_some() || !is_lost => {
                    item.block(Obstacle::Locked(lock))
                }
                _ => {}
            }
        }
        others.extend(groups(planned));
        (others, replaced)
    }

    fn place(
        &self,
        placement: &mut Placement<'_>,
        group: &mut [&mut Item],
    ) -> Result<(), Obstacle> {
        let mut members = Vec::from_iter(group.iter().filter_map(|it| member(it)));
        members.sort_by(|a, b| a.0.cmp(&b.0));
        let path = members[0].0.clone();
        members.sort_by_key(|(_, it)| it.purpose != Purpose::Replace);
        let restore = &members[0].1;
        let pods = group.iter().flat_map(|it| &it.pods);
        let pods = BTreeMap::from_iter(pods.map(|it| (&it.metadata.name, &**it)));
        let pods = Vec::from_iter(pods.into_values());
        let former = restore.former_node.as_str();
        let is_tied = !is_lost(self.view, former) && self.have_other_data(group, &pods);
        let wished = Some(restore.wished_node.as_str()).filter(|it| !it.is_empty());
        let pods = pods.into_iter().enumerate();
        let demand = Demand {
            group: &members,
            pods: pods
                .map(|(at, it)| stand_in(it.clone(), &path, at))
                .collect(),
            bytes: sum(group.iter().map(|it| it.needed_bytes())),
            only_node: wished.or(is_tied.then_some(former)),
            avoid: &[],
        };
        let mut chosen = placement.choose(&demand);
        if let Err(NoPlace::Unsuited(why)) = &chosen
            && self.may_wait
        {
            let warning = format!("WARNING: Its pods may stay Pending: {why}");
            chosen = placement.choose(&demand.clone().relaxed());
            group[0].notes.extend(chosen.is_ok().then_some(warning));
        }
        for item in group.iter_mut() {
            let is_first = item.path() == path;
            if let Some(restore) = &mut item.restore {
                restore.planned_node = chosen.as_ref().cloned().unwrap_or_default();
                restore.wished_node = demand.only_node.unwrap_or_default().to_owned();
                restore.pods = if is_first {
                    demand.pods.clone()
                } else {
                    Vec::new()
                };
            }
        }
        match (chosen, demand.only_node) {
            (Ok(_), _) => Ok(()),
            // Of the nodes that are full, the former one comes first.
            (Err(NoPlace::Full { node, free }), _) => {
                self.in_place(group, node, demand.bytes, free)
            }
            (Err(why), None) => Err(Obstacle::NoNode(why.to_string())),
            (Err(why), Some(node)) => Err(Obstacle::UnsuitedNode(node.to_owned(), why.to_string())),
        }
    }

    /// Whether the pods have data on their node that the group does not take along.
    fn have_other_data(&self, group: &[&mut Item], pods: &[&Pod]) -> bool {
        let names: BTreeSet<&str> = group.iter().map(|it| it.name()).collect();
        let namespace = meta_text(&group[0].body, "namespace");
        let is_on_node = |name: &str| {
            let claim = self
                .view
                .of::<PersistentVolumeClaim>()
                .find(namespace, name);
            let spec = claim.and_then(|it| own_volume(self.view, it.as_object())?.spec);
            spec.is_some_and(|it| it.node_affinity.is_some() || it.host_path.is_some())
        };
        let mut volumes = pods
            .iter()
            .filter_map(|it| it.spec.as_ref()?.volumes.as_ref())
            .flatten();
        volumes.any(|it| match &it.persistent_volume_claim {
            Some(claim) => {
                !names.contains(claim.claim_name.as_str()) && is_on_node(&claim.claim_name)
            }
            None => it.host_path.is_some(),
        })
    }

    /// With permission it discards even where the figures say that the data could stay. They are
    /// estimates, and the user may have tried that already.
    fn in_place(
        &self,
        group: &mut [&mut Item],
        node: String,
        needed: i64,
        free: i64,
    ) -> Result<(), Obstacle> {
        let footprints: Vec<Option<Footprint>> =
            group.iter().map(|it| self.footprint(it, &node)).collect();
        let free = free.saturating_add(sum(footprints.iter().flatten().map(|it| it.whole)));
        let lack = needed
            .saturating_add(sum(footprints.iter().flatten().map(|it| it.used)))
            .saturating_sub(free);
        if needed > free {
            return Err(Obstacle::NoSpace { node, needed, free });
        } else if lack > 0 && !self.may_discard {
            return Err(Obstacle::MustDiscard { node, lack });
        } else if level::of(self.view) < LEVEL {
            return Err(Obstacle::OldServer);
        }
        if self.may_discard {
            let lost = group
                .iter()
                .zip(&footprints)
                .filter_map(|(item, footprint)| footprint.and(item.restore.as_ref()))
                .flat_map(|it| replicas::secondaries(self.view, &it.former_volume))
                .find(|it| is_lost(self.view, it));
            if let Some(lost) = lost {
                return Err(Obstacle::LostReplica(lost));
            }
        }
        for (item, footprint) in group.iter_mut().zip(footprints) {
            let Some(restore) = &mut item.restore else {
                continue;
            };
            restore.wished_node.clone_from(&node);
            restore.method = match footprint {
                None => Method::Beside,
                Some(_) if self.may_discard => Method::Discard,
                Some(Footprint { used, .. }) => Method::InPlace { used },
            };
        }
        Ok(())
    }

    /// Nodes measure only the volumes of running pods. For others the newest copy stands in.
    fn footprint(&self, item: &Item, node: &str) -> Option<Footprint> {
        let restore = item
            .restore
            .as_ref()
            .filter(|it| it.purpose == Purpose::Replace && it.former_node == node)?;
        let (former, path) = (
            claims::volume_named(self.view, &restore.former_volume)?,
            item.path(),
        );
        let used = self.usage.get(&path).copied().or_else(|| {
            let series: Series = records::get(self.view, &path)?;
            let own = series.entries.iter().filter(|it| it.claim_uid == item.uid);
            own.rev().find_map(|it| it.copy().map(|copy| copy.bytes))
        });
        let used = i64::try_from(used.unwrap_or(0)).unwrap_or(i64::MAX);
        if !has_parameter(&former, local::ENFORCE_SIZE) {
            return Some(Footprint { whole: used, used });
        }
        let whole = volume::capacity(&former).units();
        // A replica keeps its whole reservation.
        if replication::requested(&former).is_some() {
            return Some(Footprint { whole, used: whole });
        }
        let used = used
            .saturating_add(whole / IMAGE_OVERHEAD_DIVISOR)
            .min(whole);
        Some(Footprint { whole, used })
    }

    fn describe(&self, item: &mut Item) {
        if let Some(restore) = &item.restore {
            let node = match restore.planned_node.as_str() {
                "" => restore.former_node.as_str(),
                planned => planned,
            };
            if drops_replicas(self.view, &item.path(), restore, node) {
                item.notes.push(format!(
                    "IT LOSES ITS REPLICAS, because node {node} cannot keep any. `pontoon volume replicate` adds them later."
                ));
            }
        }
        let Some(restore) = item
            .restore
            .as_ref()
            .filter(|it| !it.former_volume.is_empty())
        else {
            return;
        };
        let (volume, node, planned) = (
            &restore.former_volume,
            &restore.former_node,
            &restore.planned_node,
        );
        if restore.method != Method::Beside {
            item.notes.push(
                "No node has the disk space for both volumes, so its pods stop first.".into(),
            );
        } else if !planned.is_empty() && planned != node {
            item.notes.push(format!("It goes to node {planned}."));
        }
        item.notes.push(if restore.method == Method::Discard {
            format!(
                "ITS CURRENT DATA IS DELETED with volume {volume}, after the whole copy was read."
            )
        } else if self.view.get(&claims::key(&item.path())).is_some_and(|it| is_missing(it)) {
            format!("Its present volume is forgotten, because node {node} has lost its data.")
        } else if self.view.get(&claims::node_key(node)).is_none() {
            format!("Its present volume is forgotten, because node {node} was deleted.")
        } else {
            format!(
                "Its present data stays in volume {volume}, until `{command}`. `pontoon undo` switches back.",
                command = suggest!("pontoon delete pv {}", volume)
            )
        });
    }
}

fn member(item: &Item) -> Option<Member> {
    Some((item.path(), item.restore.clone()?))
}

fn sum(bytes: impl Iterator<Item = i64>) -> i64 {
    bytes.fold(0, i64::saturating_add)
}
