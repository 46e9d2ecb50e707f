//! What a restore does with each object of a backup. Pure.

use super::contents::Contents;
use super::copies::{self, Choice};
use super::lineage::Lineage;
use super::objects::{self, Destination};
use super::plan::{Action, Item, Obstacle, Plan};
use super::{Users, completed_jobs, is_ephemeral, owners, stopped, users};
use crate::Error;
use crate::error::readable;
use crate::limits::OWNER_DEPTH;
use k8s_openapi::api::apps::v1::{ControllerRevision, ReplicaSet};
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{
    ConfigMap, Endpoints, Event, Namespace, PersistentVolumeClaim, Pod, Service,
};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use k8s_openapi::api::resource::v1::ResourceClaim;
use pontoon_api::Resource as _;
use pontoon_objects::internal::{endpoints, members};
use pontoon_objects::json::namespace_key;
use pontoon_objects::summaries::PodSummary;
use pontoon_objects::traffic::ports;
use pontoon_objects::{Catalogue, Request, Target};
use pontoon_state::{DecodeError, Key, Object, Summary as _, View};
use pontoon_wire::internal::pontoon::v1 as wire;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet, HashMap};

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

/// Plans the restore into one namespace.
pub(super) struct Planner<'a> {
    pub(super) view: &'a View,
    pub(super) contents: &'a Contents,
    pub(super) asked: &'a wire::RestoreRequest,
    /// It gives the time, random numbers and the addresses of services.
    pub(super) request: &'a Request,
    pub(super) to: &'a str,
    pub(super) copies: BTreeMap<String, Choice>,
    /// The present pods.
    pub(super) users: Users,
    /// Tells the groups of this restore from all others.
    pub(super) id: u64,
}

impl<'a> Planner<'a> {
    pub(super) fn new(
        view: &'a View,
        contents: &'a Contents,
        asked: &'a wire::RestoreRequest,
        request: &'a Request,
    ) -> Self {
        let to = match asked.claim.is_empty() && !asked.new_name.is_empty() {
            true => asked.new_name.as_str(),
            false => contents.namespace.as_str(),
        };
        Self {
            view,
            contents,
            asked,
            request,
            to,
            copies: copies::choose(view, contents, Some(asked)),
            users: users(view, to),
            id: request.entropy().u64(),
        }
    }

    pub(super) fn is_renamed(&self) -> bool {
        self.to != self.contents.namespace
    }

    /// The plan for a namespace or a PVC.
    pub(super) fn plan(&self) -> Result<Plan, Error> {
        let (present, is_whole) = (
            self.view.get(&namespace_key(self.to)),
            self.asked.claim.is_empty(),
        );
        let mut items = if is_whole {
            self.namespace()?
        } else {
            self.claim()?
        };
        owners::tie(self, &mut items);
        let planned = items
            .iter()
            .find(|it| it.is::<Namespace>())
            .map(|it| it.uid.clone());
        let uid = planned
            .or_else(|| present.map(|it| it.meta.uid.to_string()))
            .unwrap_or_default();
        let lineage = is_whole.then(|| {
            let mut lineage = Lineage::present(self.view, self.to).unwrap_or_default();
            lineage.uid.clone_from(&uid);
            // The copies of host paths have the uid of their namespace.
            lineage.claims.insert(self.contents.lineage().uid);
            lineage.origins.extend(self.contents.lineage().origins);
            lineage
                .claims
                .extend(self.copies.values().map(|it| it.claim_uid.clone()));
            lineage
        });
        let earlier = self.contents.get(&namespace_key(&self.contents.namespace));
        Ok(Plan {
            images: crate::images::release::of_backup(&self.contents.objects, self.to),
            backup: self.contents.backup.clone(),
            items,
            namespace: Some((self.to.to_owned(), uid)),
            lineage,
            has_lost_privileges: earlier
                .zip(present)
                .is_some_and(|(then, now)| objects::has_lost_privileges(then, now)),
        })
    }

    /// The item for an object, under `name`.
    pub(super) fn item(&self, object: &Object, name: &str) -> Result<Item, Error> {
        let mut body = object.value().map_err(unreadable)?;
        let resource = &*object.key.resource;
        let earlier = self.contents.get(&namespace_key(&self.contents.namespace));
        let destination = Destination {
            view: self.view,
            from: &self.contents.namespace,
            to: self.to,
            range: self
                .request
                .addresses
                .map(|it| it.bounds())
                .unwrap_or_default(),
            permits_ports: !self.is_renamed()
                && !earlier.is_some_and(|it| objects::is_allowed(it, ports::LABEL)),
        };
        let mut notes = objects::renew(resource, &mut body, &destination);
        if object.meta.deleting {
            notes.push(match object.key.is::<Namespace>() {
                true => "WARNING: It was Terminating, so the backup may lack some of its objects."
                    .into(),
                false => "It was Terminating at the backup. The restored one is not.".into(),
            });
        }
        body["metadata"]["name"] = name.into();
        let [version, kind] = ["apiVersion", "kind"].map(|it| body[it].as_str().unwrap_or(""));
        let catalogue = Catalogue::of(self.view);
        let kind =
            (catalogue.by_kind(version, kind)).or_else(|| catalogue.by_storage(resource, version));
        let namespace = if resource == Namespace::RESOURCE {
            ""
        } else {
            self.to
        };
        let mut item = Item {
            target: kind.map(|kind| Target::new(kind, namespace, name)),
            body,
            former_uid: object.meta.uid.to_string(),
            generation: object.meta.generation,
            bytes: object.json.len(),
            ..Item::default()
        };
        match item.key().map(|key| self.view.get(&key)) {
            None => {
                item.action = Action::Skip;
                item.block(Obstacle::NoDefinition(resource.to_owned()));
            }
            Some(Some(present)) => {
                (item.action, item.uid) = (Action::Keep, present.meta.uid.to_string())
            }
            Some(None) => {
                (item.notes, item.uid) = (notes, self.request.entropy().uuid().to_string())
            }
        }
        Ok(item)
    }

    fn namespace(&self) -> Result<Vec<Item>, Error> {
        let all = || self.contents.objects.values().map(|it| &**it);
        let by_uid: HashMap<&str, &Object> = all().map(|it| (&*it.meta.uid, it)).collect();
        let pods = all().filter(|it| it.key.is::<Pod>());
        let addresses: BTreeSet<String> = pods.filter_map(own_address).collect();
        let replicas = stopped::ReplicaStates::of(all());
        let good_revisions = super::rolled_back::GoodRevisions::of(all());
        let completed = completed_jobs::orders(all());
        let mut items = Vec::new();
        for object in all() {
            let owner = |it: &Object| {
                let owner = it.controller().or(it.meta.owners.first())?;
                by_uid.get(&*owner.uid).copied()
            };
            let mut chain = std::iter::successors(Some(object), |it| owner(it)).take(OWNER_DEPTH);
            let is_left_out = chain.any(|it| self.is_left_out(it, owner(it)));
            let name = match &*object.key.resource {
                Namespace::RESOURCE => self.to,
                _ if object.key.namespace.is_empty() => continue,
                PersistentVolumeClaim::RESOURCE if is_ephemeral(object) => continue,
                // Data is never left out for the sake of its owner.
                PersistentVolumeClaim::RESOURCE => &*object.key.name,
                _ if is_left_out => continue,
                _ => &*object.key.name,
            };
            let mut item = self.item(object, name)?;
            if object.key.is::<PersistentVolumeClaim>() {
                self.add_data(object, &mut item);
            }
            if item.action == Action::Create
                && let Some(why) = reason_to_skip(object, &addresses).map_err(unreadable)?
            {
                if object.key.is::<Endpoints>() && endpoints::hold_state(object) {
                    members::put(&mut item.body, "subsets", Value::Null);
                    item.notes
                        .push("It comes back without the pods' former addresses.".into());
                } else {
                    (item.action, item.notes) = (Action::Skip, vec![why.to_owned()]);
                }
            }
            if item.action == Action::Create {
                replicas.stop_or_warn(&mut item);
                good_revisions.restore(&mut item);
            }
            completed_jobs::replace_in_order(&mut item.body, &completed);
            items.push(item);
        }
        self.check_partners(&mut items);
        items.sort_by_cached_key(owners::rank);
        Ok(items)
    }

    /// Whether the cluster makes the object itself, or it was on its way out.
    fn is_left_out(&self, object: &Object, owner: Option<&Object>) -> bool {
        // An operator may make a pod only once. One that still has its resource has its own pods.
        let comes_with_owner = owner.is_some_and(|Object { key, .. }| {
            Catalogue::of(self.view).definition(&key.resource).is_some()
                && self.view.find(&key.resource, self.to, &key.name).is_none()
        });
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
            || (MADE_AGAIN.contains(&&**resource)
                && object.controller().is_some()
                && !comes_with_owner)
            || (&**resource, &**name) == (ConfigMap::RESOURCE, "kube-root-ca.crt")
            || ((&**namespace, &**name) == ("default", "kubernetes")
                && OF_THE_API.contains(&&**resource))
            || (&**resource == Endpoints::RESOURCE
                && !endpoints::hold_state(object)
                && (self.contents.get(&Key::of::<Service>(namespace, name))).is_some_and(selects))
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

/// The address of a pod, unless it is that of its node.
fn own_address(pod: &Object) -> Option<String> {
    let status = readable(pod.content::<Pod>())?.status?;
    status
        .pod_ip
        .filter(|it| status.host_ip.as_ref() != Some(it))
}

/// Nodes take endpoints on trust, and the address of a former pod may be that of another team's.
fn reason_to_skip(
    object: &Object,
    of_pods: &BTreeSet<String>,
) -> Result<Option<&'static str>, DecodeError> {
    let mut addresses = Vec::<String>::new();
    if object.key.is::<Endpoints>() {
        for subset in object.content::<Endpoints>()?.subsets.into_iter().flatten() {
            let lists = subset
                .addresses
                .into_iter()
                .chain(subset.not_ready_addresses);
            addresses.extend(lists.flatten().map(|it| it.ip));
        }
    } else if object.key.is::<EndpointSlice>() {
        let endpoints = object.content::<EndpointSlice>()?.endpoints;
        addresses.extend(endpoints.into_iter().flatten().flat_map(|it| it.addresses));
    }
    if addresses.iter().any(|it| of_pods.contains(it)) {
        return Ok(Some("It names pods by their former addresses."));
    }
    Ok(is_finished(object)?.then_some("It had finished."))
}
