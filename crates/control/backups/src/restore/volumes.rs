//! What a restore does with each PVC. Pure.

use super::contents::wanted;
use super::copies::Choice;
use super::items::Planner;
use super::lost_node::{is_lost, lost_node_of};
use super::plan::{Action, Item, Obstacle};
use super::{LEVEL, belongs_to, own_volume, replicas, volume_name};
use crate::error::readable;
use crate::limits::IMAGE_OVERHEAD_DIVISOR;
use crate::records::{self, Backup, Entry, Origin, Purpose, Restore, Series, Source, Stage};
use crate::{Error, claims, schedule};
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim};
use k8s_openapi::api::storage::v1::StorageClass;
use pontoon_api::kinds::duration::human;
use pontoon_api::volume::{self, local};
use pontoon_objects::internal::replication;
use pontoon_state::{Key, Object, level};
use pontoon_types::internal::suggest;
use pontoon_volume_control::internal::operations::new_volume_name;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

impl Planner<'_> {
    /// The items for the PVC that was asked for. Under its own name it brings its group along.
    pub(super) fn claim(&self) -> Result<Vec<Item>, Error> {
        let (asked, new_name) = (&self.asked.claim, &self.asked.new_name);
        let Some(own) = self.copies.get(asked) else {
            let claim = self.contents.get(&wanted(self.asked));
            let hint = claim.and_then(|it| self.other_copy(it));
            let hint = hint.map(|it| format!(". {it}")).unwrap_or_default();
            return Err(Error::Refused(format!(
                "backup {0} has no copy of the volume of PVC {1}: `{command}` says why{hint}",
                self.contents.backup,
                wanted(self.asked).path(),
                command = suggest!("pontoon backup list {}", self.contents.backup)
            )));
        };
        let is_copy = !new_name.is_empty() && new_name != asked;
        let mut items = Vec::new();
        for claim in self.contents.claims() {
            let name = &*claim.key.name;
            let is_partner = self
                .copies
                .get(name)
                .is_some_and(|it| it.group == own.group);
            if name != asked && (is_copy || !is_partner) {
                continue;
            }
            let mut item = self.item(claim, if is_copy { new_name.as_str() } else { name })?;
            if name != asked {
                item.notes.push(format!(
                    "It is restored too, because pods use it together with {asked}."
                ));
            }
            self.fill(claim, &mut item);
            if is_copy && let Some(metadata) = item.body["metadata"].as_object_mut() {
                // An operator would take the copy for one of its own.
                metadata.remove("ownerReferences");
            }
            items.push(item);
        }
        if items.len() > 1 && level::of(self.view) < LEVEL && !self.asked.allow_inconsistent {
            items.iter_mut().for_each(|it| it.block(Obstacle::NoGroups));
        }
        self.note_unrestored(&mut items);
        Ok(items)
    }

    /// A pod may have got another PVC since the backup, or have one that backups leave out.
    fn note_unrestored(&self, items: &mut [Item]) {
        let restored: BTreeSet<String> = items.iter().map(|it| it.name().to_owned()).collect();
        for item in items {
            let pods = self.users.get(item.name()).into_iter().flatten();
            let used: BTreeSet<String> = pods
                .flat_map(|(_, pod)| volume::claims_of(pod))
                .filter(|(source, _)| source.ephemeral.is_none())
                .map(|(_, name)| name)
                .collect();
            item.notes.extend(used.difference(&restored).map(|name| {
                format!(
                    "Its pods also use PVC {name}, which is not restored, so they may not match."
                )
            }));
        }
    }

    /// How to get a copy that this restore does not take: that of a follow-up, or of another uid.
    pub(super) fn other_copy(&self, claim: &Object) -> Option<String> {
        let series: Series = records::get(self.view, &claim.key.path())?;
        let (
            backup,
            Key {
                namespace, name, ..
            },
        ) = (&self.contents.backup, &claim.key);
        let is_listed =
            |id: &str| records::get::<Backup>(self.view, id).is_some_and(|it| !it.is_removed);
        let mut own = series.entries_of(&claim.meta.uid);
        if series
            .entry(backup)
            .is_some_and(|it| it.origin == Origin::Pending)
            && let Some(later) =
                own.find(|it| it.backup > *backup && it.copy().is_some() && is_listed(&it.backup))
        {
            return Some(format!(
                "Its copy had not finished; --backup {} has one.",
                later.backup
            ));
        }
        let is_foreign = |it: &Entry| {
            it.backup <= *backup && it.copy().is_some() && *it.claim_uid != *claim.meta.uid
        };
        let is_unused = !self.copies.contains_key(&**name) && series.entries.iter().any(is_foreign);
        is_unused.then(|| {
            format!(
                "An earlier PVC with this name has a copy, which may be another team's: `{command}` takes it.",
                command = suggest!("pontoon restore pvc/{} -n {} --hand-over", name, namespace)
            )
        })
    }

    /// For a PVC of a namespace. One without a copy keeps the name of its volume, so that it gets no
    /// empty one.
    pub(super) fn add_data(&self, claim: &Object, item: &mut Item) {
        if let Some(present) = self.present(item) {
            return self.keep(claim, present, item);
        }
        let Some(name) = volume_name(claim) else {
            if let Some(class) = self.missing_class(claim) {
                item.block(Obstacle::NoClass(class));
            }
            return;
        };
        let (then, now) = (
            self.contents.volume_of(claim),
            claims::volume_named(self.view, &name),
        );
        let is_ours = !self.is_renamed()
            && then
                .zip(now)
                .is_some_and(|(then, now)| is_left_by(claim, &then, &now));
        if self.fill(claim, item) {
            item.notes.extend(is_ours.then(|| {
                format!(
                    "Volume {name} still has its data, which may be newer. `pontoon undo` of the deletion gets that back, or after this restore `{command}`.",
                    command = suggest!("pontoon restore pv/{}", name)
                )
            }));
            return;
        }
        item.lacks_data = !is_ours;
        item.rebinds = is_ours.then(|| Key::of::<PersistentVolume>("", &name));
        item.notes.push(match is_ours {
            true => format!("The backup has no copy. It gets volume {name} back, as that is now."),
            false => format!("The backup has no copy. It waits for a volume with the name {name}."),
        });
        item.notes.extend(self.other_copy(claim));
    }

    /// A PVC that exists is filled only if an earlier restore has left it without a volume.
    fn keep(&self, claim: &Object, present: &Object, item: &mut Item) {
        let earlier = records::restore(self.view, &present.key.path());
        let has_data = own_volume(self.view, present).is_some_and(|it| !local::awaits_data(&it));
        let command = suggest!("pontoon restore pvc/{} -n {}", present.key.name, self.to);
        let has_copy = self.copies.contains_key(&*claim.key.name);
        if has_copy && present.meta.deleting {
            return item.block(Obstacle::Deleting);
        }
        let note = if earlier.is_some_and(|it| it.stage != Stage::GivenUp) {
            format!(
                "It is being restored. `{command}` waits for that.",
                command = suggest!("pontoon restore -n {}", self.to)
            )
        } else if let Some(node) = lost_node_of(self.view, present) {
            format!(
                "Its volume is on node {node}, which is lost. See `{command}`.",
                command = suggest!("pontoon restore node/{}", node)
            )
        } else if !has_data && has_copy && volume_name(present).is_some() {
            self.fill(claim, item);
            return;
        } else if !has_copy || self.is_renamed() {
            return;
        } else if has_data {
            format!("Its data stays. `{command}` replaces it.")
        } else {
            format!("It has no volume yet. `{command}` gives it the copy.")
        };
        item.notes.push(note);
    }

    /// No pod may start with a restored volume beside one that has gone on.
    pub(super) fn check_partners(&self, items: &mut [Item]) {
        let group = |item: &Item| self.copies.get(item.name()).map(|it| it.group);
        let kept = items
            .iter()
            .filter(|it| it.action == Action::Keep && it.is::<PersistentVolumeClaim>());
        let kept: HashMap<usize, String> = kept
            .filter_map(|it| Some((group(it)?, it.name().to_owned())))
            .collect();
        for item in items.iter_mut().filter(|it| it.restore.is_some()) {
            if let Some(partner) = group(item).and_then(|it| kept.get(&it))
                && !self.asked.allow_inconsistent
            {
                item.block(Obstacle::PartnerStays(partner.clone()));
            }
        }
    }

    /// Gives the item of a PVC its copy. False if there is none.
    pub(super) fn fill(&self, claim: &Object, item: &mut Item) -> bool {
        let Some(choice) = self.copies.get(&*claim.key.name) else {
            return false;
        };
        let volume = self.contents.volume_of(claim);
        let node = volume
            .as_ref()
            .and_then(claims::place)
            .map(|it| it.node)
            .unwrap_or_default();
        let (source, name) = (
            self.source(claim, volume, choice),
            new_volume_name(self.request),
        );
        let mut restore = crate::restore::new_restore(Purpose::Create, source, &node, name);
        restore.claim_uid.clone_from(&item.uid);
        restore.wished_node.clone_from(&self.asked.node);
        restore.group = format!("{}-{:016x}-{:08}", self.to, self.id, choice.group);
        let (backup, now) = (&choice.backup, self.request.now.as_second());
        let age = human(
            now.saturating_sub(schedule::time_of(backup).unwrap_or(now))
                .max(0),
        );
        if *backup != self.contents.backup {
            item.notes.push(format!(
                "Its data is older: it is from backup {backup}, and {age} old."
            ));
        } else if !self.asked.lost_node.is_empty() {
            item.notes.push(format!("Its data is {age} old."));
        }
        item.notes.extend(choice.notes.iter().cloned());
        item.notes.extend(self.other_copy(claim));
        item.obstacle.clone_from(&choice.obstacle);
        match self.present(item) {
            Some(present) => self.replace(present, item, &mut restore),
            // The restore makes the volume itself.
            None => item.notes.extend(self.missing_class(claim).map(|class| {
                format!("The cluster has no StorageClass {class}, so the PVC cannot grow.")
            })),
        }
        let bytes = i64::try_from(choice.copy.bytes).unwrap_or(i64::MAX);
        if *choice.claim_uid != *claim.meta.uid
            && restore.enforces_size()
            && bytes > restore.source.capacity
        {
            item.block(Obstacle::TooSmall(bytes));
        }
        let present = self.users.get(item.name()).into_iter().flatten();
        item.pods = present
            .filter(|(it, _)| !it.meta.deleting)
            .map(|(_, pod)| pod.clone())
            .collect();
        if item.pods.is_empty() && self.asked.node.is_empty() {
            let earlier = self.contents.users.get(item.name()).into_iter().flatten();
            item.pods = earlier.map(|(_, pod)| pod.clone()).collect();
            // The pods that they want to be near come with the same restore.
            for pod in &mut item.pods {
                if let Some(affinity) = Arc::make_mut(pod)
                    .spec
                    .as_mut()
                    .and_then(|it| it.affinity.as_mut())
                {
                    affinity.pod_affinity = None;
                }
            }
        }
        item.restore = Some(restore);
        true
    }

    fn present(&self, item: &Item) -> Option<&Object> {
        self.view.get(&item.key()?).map(|it| &**it)
    }

    /// A PVC that had no volume gets one as its class would make it.
    fn source(&self, claim: &Object, known: Option<PersistentVolume>, choice: &Choice) -> Source {
        let is_known = known.is_some();
        let mut source = choice.source(&claim.key.path(), &known.unwrap_or_default());
        source.capacity = source.capacity.max(requested(claim));
        let class = class_key(claim)
            .and_then(|key| readable(self.view.get(&key)?.content::<StorageClass>()));
        if let Some(class) = class.filter(|it| !is_known && it.provisioner == local::DRIVER) {
            source.attributes = class.parameters.unwrap_or_default();
            source.reclaim_policy = class.reclaim_policy.unwrap_or(source.reclaim_policy);
        }
        source
    }

    /// The class of volumes that are made by hand is often only a name.
    fn missing_class(&self, claim: &Object) -> Option<String> {
        let key = class_key(claim)?;
        (self.contents.get(&key).is_some() && self.view.get(&key).is_none())
            .then(|| key.name.to_string())
    }

    /// Makes the item one that gives a present PVC another volume.
    fn replace(&self, present: &Object, item: &mut Item, restore: &mut Restore) {
        let view = self.view;
        item.action = Action::Replace;
        restore.source.capacity = restore.source.capacity.max(requested(present));
        if present.meta.deleting {
            item.block(Obstacle::Deleting);
        }
        if let Some(volume) = own_volume(view, present).filter(|it| !local::awaits_data(it)) {
            let Some(place) = claims::place(&volume) else {
                return item.block(Obstacle::NotLocal);
            };
            keep_replicas(&volume, item, restore);
            let is_given_up = (place.node == self.asked.lost_node && is_lost(view, &place.node))
                || view.get(&claims::node_key(&place.node)).is_none();
            restore.purpose = match is_given_up && level::of(view) >= LEVEL {
                true => Purpose::LostNode,
                false => Purpose::Replace,
            };
            if is_given_up && let Some(node) = replicas::survivor(view, &place.volume) {
                item.notes.push(format!("Node {node} has a replica, whose data may be newer. `pontoon why` says why it has not taken over."));
            }
            // The switch would let the deletion go on.
            if volume.metadata.deletion_timestamp.is_some() && !is_given_up {
                item.block(Obstacle::Deleting);
            }
            (restore.former_node, restore.former_volume) = (place.node, place.volume);
        }
        for (pod, _) in self.users.get(&*present.key.name).into_iter().flatten() {
            let (name, Some(node)) = (&pod.key.name, pod.meta.node.as_deref()) else {
                continue;
            };
            let is_bare = pod.controller().is_none() && !pod.meta.deleting;
            if restore.purpose == Purpose::LostNode && node == restore.former_node {
                let rest = if is_bare {
                    ", and no controller makes it again"
                } else {
                    ""
                };
                item.notes
                    .push(format!("Pod {name} is removed from the lost node{rest}."));
            } else if is_bare {
                item.block(Obstacle::BarePod(name.to_string()));
            } else if is_lost(view, node) {
                item.notes.push(format!(
                    "Pod {name} cannot end while its node is lost. See `{command}`.",
                    command = suggest!("pontoon restore node/{}", node)
                ));
            } else {
                item.notes.push(format!("Pod {name} is replaced."));
            }
        }
    }
}

pub(super) fn requested(claim: &Object) -> i64 {
    readable(claim.content::<PersistentVolumeClaim>())
        .map_or(0, |it| volume::requested(&it).units())
}

fn class_key(claim: &Object) -> Option<Key> {
    let claim: PersistentVolumeClaim = readable(claim.content())?;
    volume::class_of_claim(&claim).map(|name| Key::of::<StorageClass>("", name))
}

/// Whether a volume was that of the PVC at the backup, and has gone to no other name since.
fn is_left_by(claim: &Object, then: &PersistentVolume, now: &PersistentVolume) -> bool {
    let named = now.spec.as_ref().and_then(|it| it.claim_ref.as_ref());
    let is_same = then.metadata.uid == now.metadata.uid && belongs_to(then, claim);
    (is_same || belongs_to(now, claim))
        && now.metadata.deletion_timestamp.is_none()
        && named.is_some_and(|it| {
            it.namespace.as_deref() == Some(&*claim.key.namespace)
                && it.name.as_deref() == Some(&*claim.key.name)
        })
}

/// A replicated PVC stays so, also if its backup is of a plain directory, which had no size limit.
fn keep_replicas(present: &PersistentVolume, item: &mut Item, restore: &mut Restore) {
    let Some(copies) = replication::attributes(present).remove(replication::REPLICAS) else {
        return;
    };
    let capacity = restore.source.capacity;
    let bytes = i64::try_from(restore.source.copy.bytes).unwrap_or(i64::MAX);
    if !restore.enforces_size() && bytes > capacity - capacity / IMAGE_OVERHEAD_DIVISOR {
        item.block(Obstacle::DirectoryTooLarge(bytes));
    }
    let attributes = &mut restore.source.attributes;
    attributes.remove(local::ENFORCE_SIZE);
    attributes.insert(replication::REPLICAS.to_owned(), copies);
}
