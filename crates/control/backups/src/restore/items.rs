//! What a restore does with each object of a backup. Pure.

use super::objects::{self, Destination};
use super::users;
use crate::error::readable;
use crate::limits::OWNER_DEPTH;
use crate::records::{self, Purpose, Restore, Series, Stage};
use crate::{Error, claims};
use k8s_openapi::api::apps::v1::{ControllerRevision, ReplicaSet};
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{
    ConfigMap, Endpoints, Event, Namespace, PersistentVolume, PersistentVolumeClaim, Pod, Service,
    ServiceAccount,
};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use k8s_openapi::api::resource::v1::ResourceClaim;
use pontoon_api::Resource as _;
use pontoon_api::volume;
use pontoon_objects::summaries::PodSummary;
use pontoon_objects::{Catalogue, Target};
use pontoon_state::records::Record as _;
use pontoon_state::{DecodeError, Key, Object, Summary as _, View};
use pontoon_wire::pontoon::v1 as wire;
use serde_json::Value;
use std::collections::{BTreeMap, HashMap};

/// Kinds that their controller makes again.
const MADE_AGAIN: [&str; 6] = [
    ResourceClaim::RESOURCE,
    Pod::RESOURCE,
    ReplicaSet::RESOURCE,
    Job::RESOURCE,
    ControllerRevision::RESOURCE,
    EndpointSlice::RESOURCE,
];

/// The kinds of `default/kubernetes`, by which pods find the servers.
const OF_THE_API: [&str; 3] = [
    Service::RESOURCE,
    Endpoints::RESOURCE,
    EndpointSlice::RESOURCE,
];

/// Kinds that tell of a moment.
const PASSING: [&str; 2] = [Event::RESOURCE, Lease::RESOURCE];

/// The part of a backup that a restore reads: a namespace with its objects and series, and volumes.
pub(super) struct Contents {
    pub(super) backup: String,
    pub(super) objects: BTreeMap<Key, Object>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    Create,
    /// The claim stays, and gets another volume.
    Replace,
    Keep,
    Skip,
}

pub(super) struct Item {
    pub(super) action: Action,
    /// Unset if the cluster does not know the kind.
    pub(super) target: Option<Target>,
    pub(super) body: Value,
    /// Its uid in the backup.
    pub(super) uid: String,
    pub(super) bytes: usize,
    pub(super) notes: Vec<String>,
    pub(super) restore: Option<Restore>,
    /// A Released volume that the claim takes back.
    pub(super) rebinds: Option<Key>,
    lacks_data: bool,
}

impl Item {
    fn of(object: &Object, destination: &Destination<'_>, name: &str) -> Result<Self, Error> {
        let mut body = object.value().map_err(unreadable)?;
        let resource = &*object.key.resource;
        let notes = objects::renew(resource, &mut body, destination);
        body["metadata"]["name"] = name.into();
        let [version, kind] = ["apiVersion", "kind"].map(|it| body[it].as_str().unwrap_or(""));
        let catalogue = Catalogue::of(destination.view);
        let kind =
            (catalogue.by_kind(version, kind)).or_else(|| catalogue.by_storage(resource, version));
        let namespace = if resource == Namespace::RESOURCE {
            ""
        } else {
            destination.to
        };
        let target = kind.map(|kind| Target::new(kind, namespace, name));
        let (action, notes) = match &target {
            None => (
                Action::Skip,
                vec![format!("The cluster has no definition {resource}.")],
            ),
            Some(target) if destination.view.get(&target.key()).is_some() => {
                (Action::Keep, Vec::new())
            }
            Some(_) => (Action::Create, notes),
        };
        Ok(Self {
            action,
            target,
            body,
            uid: object.meta.uid.to_string(),
            bytes: object.json.len(),
            notes,
            restore: None,
            rebinds: None,
            lacks_data: false,
        })
    }

    pub(super) fn shown(&self) -> wire::RestoreItem {
        let action = match self.action {
            Action::Create => "create",
            Action::Replace => "replace",
            Action::Keep => "keep",
            Action::Skip => "skip",
        };
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        wire::RestoreItem {
            kind: text(&self.body["kind"]),
            name: text(&self.body["metadata"]["name"]),
            action: action.to_owned(),
            notes: self.notes.clone(),
            bytes: self.restore.as_ref().map(|it| it.source.copy.bytes),
            lacks_data: self.lacks_data,
        }
    }
}

impl Contents {
    /// An object that was not being deleted.
    pub(super) fn living(&self, key: &Key) -> Option<&Object> {
        self.objects.get(key).filter(|it| !it.meta.deleting)
    }

    fn volume_of(&self, claim: &Object) -> Option<PersistentVolume> {
        let claim: PersistentVolumeClaim = readable(claim.content())?;
        let name = claim.spec?.volume_name?;
        let volume = self.objects.get(&Key::of::<PersistentVolume>("", &name))?;
        readable(volume.content())
    }

    /// Gives the item of a claim its copy. False if the backup has none.
    fn fill(&self, claim: &Object, item: &mut Item) -> bool {
        let path = claim.key.path();
        let series = self.objects.get(&Series::key(&path)).and_then(Series::read);
        item.restore = series
            .zip(self.volume_of(claim))
            .and_then(|(series, volume)| {
                let source = claims::source(&path, &series, &claim.meta.uid, &volume)?;
                let node = claims::place(&volume)?.node;
                Some(Restore::new(Purpose::Create, source, &node, String::new()))
            });
        let Some(Restore { source, .. }) = &item.restore else {
            return false;
        };
        if source.backup != self.backup {
            let note = format!("Its data is older: it is from backup {}.", source.backup);
            item.notes.push(note);
        }
        if !source.copy.not_at_one_moment.is_empty() {
            let why = &source.copy.not_at_one_moment;
            item.notes
                .push(format!("Its copy is not of one moment: {why}."));
        }
        true
    }

    /// The item for one claim, under `name`.
    pub(super) fn claim(
        &self,
        claim: &Object,
        destination: &Destination<'_>,
        name: &str,
    ) -> Result<Item, Error> {
        let mut item = Item::of(claim, destination, name)?;
        if !self.fill(claim, &mut item) {
            return Err(Error::Refused(format!(
                "backup {0} has no copy of the volume of claim {1}: `pontoon backup list {0}` says why",
                self.backup,
                claim.key.path()
            )));
        }
        if let Some(present) = destination
            .view
            .get(&Key::of::<PersistentVolumeClaim>(destination.to, name))
        {
            replace(destination.view, present, &mut item)?;
        }
        Ok(item)
    }

    /// The items of a namespace, in the order in which they are created.
    pub(super) fn namespace(&self, destination: &Destination<'_>) -> Result<Vec<Item>, Error> {
        let by_uid: HashMap<&str, &Object> = (self.objects.values())
            .map(|it| (&*it.meta.uid, it))
            .collect();
        let mut ranked = Vec::new();
        for object in self.objects.values() {
            let owners = std::iter::successors(Some(object), |it| {
                let owner = it.controller().or(it.meta.owners.first())?;
                by_uid.get(&*owner.uid).copied()
            });
            let chain: Vec<&Object> = owners.take(OWNER_DEPTH).collect();
            let is_left_out = |it: &&Object| self.is_left_out(it);
            let is_ephemeral = object.controller().is_some_and(|it| &*it.kind == "Pod");
            let (rank, name) = match &*object.key.resource {
                Namespace::RESOURCE => (0, destination.to),
                _ if *object.key.namespace != *destination.from || is_ephemeral => continue,
                // Data is never left out for the sake of its owner.
                PersistentVolumeClaim::RESOURCE if !object.meta.deleting => (2, &*object.key.name),
                _ if chain.iter().any(is_left_out) => continue,
                ServiceAccount::RESOURCE => (1, &*object.key.name),
                _ => (2 + chain.len(), &*object.key.name),
            };
            let mut item = Item::of(object, destination, name)?;
            if object.key.is::<PersistentVolumeClaim>() {
                self.add_data(object, destination, &mut item);
            }
            if item.action == Action::Create && is_finished(object).map_err(unreadable)? {
                (item.action, item.notes) = (Action::Skip, vec!["It had finished.".into()]);
            }
            ranked.push((rank, item));
        }
        ranked.sort_by_key(|(rank, _)| *rank);
        Ok(ranked.into_iter().map(|(_, item)| item).collect())
    }

    /// Whether the cluster makes the object itself, or it was on its way out.
    fn is_left_out(&self, object: &Object) -> bool {
        let Key {
            resource,
            namespace,
            name,
        } = &object.key;
        let selects = |service: &Object| {
            let spec = readable(service.content::<Service>()).and_then(|it| it.spec);
            spec.is_some_and(|it| it.selector.is_some())
        };
        object.meta.deleting
            || resource.ends_with(".pontoon")
            || PASSING.contains(&&**resource)
            || (MADE_AGAIN.contains(&&**resource) && object.controller().is_some())
            || (&**resource, &**name) == (ConfigMap::RESOURCE, "kube-root-ca.crt")
            || ((&**namespace, &**name) == ("default", "kubernetes")
                && OF_THE_API.contains(&&**resource))
            || (&**resource == Endpoints::RESOURCE
                && (self.objects.get(&Key::of::<Service>(namespace, name))).is_some_and(selects))
    }

    /// A claim without a copy keeps the name of its volume, so that it gets no empty one.
    fn add_data(&self, claim: &Object, destination: &Destination<'_>, item: &mut Item) {
        let name = &claim.key.name;
        if item.action == Action::Keep {
            if destination.from == destination.to {
                let command = format!("pontoon restore pvc/{name} -n {}", destination.to);
                item.notes
                    .push(format!("Its data stays. `{command}` replaces it."));
            }
            return;
        }
        let volume = item.body["spec"]["volumeName"].as_str().map(str::to_owned);
        let Some(volume) = volume else {
            return;
        };
        let present = claims::volume_named(destination.view, &volume);
        let is_ours = present.is_some_and(|it| {
            let reference = it.spec.and_then(|spec| spec.claim_ref).unwrap_or_default();
            it.metadata.deletion_timestamp.is_none()
                && reference.namespace.as_deref() == Some(destination.to)
                && reference.name.as_deref() == Some(&**name)
        });
        if self.fill(claim, item) {
            item.notes.extend(is_ours.then(|| {
                format!("Volume {volume} still has its data, which may be newer. `pontoon undo` of the deletion gets that back.")
            }));
            return;
        }
        item.lacks_data = !is_ours;
        item.rebinds = is_ours.then(|| Key::of::<PersistentVolume>("", &volume));
        item.notes.push(match is_ours {
            true => {
                format!("The backup has no copy. It gets volume {volume} back, as that is now.")
            }
            false => {
                format!("The backup has no copy. It waits for a volume with the name {volume}.")
            }
        });
    }
}

fn unreadable(error: DecodeError) -> Error {
    Error::Refused(error.to_string())
}

fn is_finished(object: &Object) -> Result<bool, DecodeError> {
    Ok(match &*object.key.resource {
        Pod::RESOURCE => PodSummary::of(object)?.is_terminal(),
        Job::RESOURCE => {
            let status = object.content::<Job>()?.status.unwrap_or_default();
            pontoon_api::batch::finished(&status).is_some()
        }
        _ => false,
    })
}

/// Makes the item one that gives a present claim another volume, and says what that costs.
fn replace(view: &View, present: &Object, item: &mut Item) -> Result<(), Error> {
    let path = present.key.path();
    let refused = |why: &str| Err(Error::Refused(format!("claim {path} {why}")));
    let claim: PersistentVolumeClaim =
        present.decode().map_err(pontoon_objects::VerbError::from)?;
    let pending = records::get::<Restore>(view, &path);
    if present.meta.deleting {
        return refused("is being deleted: wait until it is gone, or restore with --as NAME");
    } else if pending.is_some_and(|it| matches!(it.stage, Stage::Switched { .. })) {
        return refused("is about to get a restored volume: wait for that with `pontoon restore`");
    }
    let (Some(restore), notes) = (&mut item.restore, &mut item.notes) else {
        return Ok(());
    };
    item.action = Action::Replace;
    restore.claim_uid = present.meta.uid.to_string();
    let volume = claims::volume_of(view, &claim).filter(|_| volume::bound_volume(&claim).is_some());
    if let Some(volume) = volume {
        let Some(place) = claims::place(&volume) else {
            return refused("has no local volume: restore with --as NAME");
        };
        notes.push(match view.get(&claims::node_key(&place.node)) {
            Some(_) => format!(
                "Its present data stays in volume {0}, until `pontoon delete pv {0}`.",
                place.volume
            ),
            None => format!(
                "Its present volume is forgotten, because node {} was deleted.",
                place.node
            ),
        });
        (restore.purpose, restore.former_node) = (Purpose::Replace, place.node);
    }
    let users = users(view, &present.key.namespace);
    let users = users.get(&*present.key.name).into_iter().flatten();
    for (object, pod) in users.filter(|(object, _)| object.meta.node.is_some()) {
        let name = &object.key.name;
        if object.controller().is_none() && !object.meta.deleting {
            return refused(&format!(
                "is used by pod {name}, which no controller would make again: delete that pod first, or restore with --as NAME"
            ));
        }
        notes.push(format!(
            "Pod {name} is deleted when the new volume is whole."
        ));
        if volume::claims_of(pod).count() > 1 {
            notes
                .push("That pod has other claims, and runs only where all its volumes are.".into());
        }
    }
    Ok(())
}
