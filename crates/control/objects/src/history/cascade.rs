//! The objects that controllers will delete because of a write, and would not make again.

use super::attribution::FLEETING;
use super::revive;
use crate::endpoints;
use crate::json::items;
use k8s_openapi::api::apps::v1::{ControllerRevision, ReplicaSet, StatefulSet};
use k8s_openapi::api::core::v1::{ConfigMap, Endpoints, Namespace, Pod, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use pontoon_api::Resource as _;
use pontoon_api::volume::CLAIMS;
use pontoon_custom::definitions::RESOURCE as DEFINITIONS;
use pontoon_state::{Key, Meta, Object, Owner, Stored, View};
use serde_json::Value;
use std::collections::BTreeSet;
use std::sync::Arc;

/// What controllers make from their owners, with nothing in them that the owner lacks.
const DERIVED: [&str; 4] = [
    Pod::RESOURCE,
    ReplicaSet::RESOURCE,
    ControllerRevision::RESOURCE,
    EndpointSlice::RESOURCE,
];

/// Whether a controller makes the object again when its owner needs it. An operator's Secrets and
/// claims are not among them: it would make new ones, with other passwords and no data.
pub(super) fn is_derived(key: &Key, meta: &Meta) -> bool {
    let Some(owner) = meta.owners.iter().find(|owner| owner.controller) else {
        return false;
    };
    DERIVED.contains(&&*key.resource)
        || matches!(
            (&*owner.api_version, &*owner.kind),
            ("v1", "Pod") | ("batch/v1", "CronJob")
        )
}

fn is_worth_keeping(view: &View, object: Stored<'_>) -> bool {
    let key = object.key();
    let follows_service = || {
        let service = view.of::<Service>().find(&key.namespace, &key.name);
        // In doubt, the endpoints are kept.
        service
            .and_then(|it| it.content().ok()?.spec?.selector)
            .is_some()
    };
    !object.meta().deleting
        && !FLEETING.contains(&&*key.resource)
        && !is_derived(key, object.meta())
        && (&*key.resource, &*key.name) != (ConfigMap::RESOURCE, "kube-root-ca.crt")
        && (!key.is::<Endpoints>() || !follows_service() || endpoints::hold_state(&object.object()))
}

/// The content of a namespace, the objects of a definition, the Endpoints of a Service, and all that
/// these or the object own. With `orphans`, what the object itself owns stays.
pub(super) fn of_deletion(view: &View, deleted: &Object, orphans: bool) -> Vec<Arc<Object>> {
    let name = &*deleted.key.name;
    let (resources, namespace) = match &*deleted.key.resource {
        Namespace::RESOURCE => (view.resources_in(name), Some(name)),
        DEFINITIONS => (vec![name.into()], None),
        _ => (Vec::new(), None),
    };
    let content = resources
        .iter()
        .flat_map(|it| view.of_resource(it).list(namespace));
    let of_service = view.stored(&Key::of::<Endpoints>(&deleted.key.namespace, name));
    let content = content.chain(of_service.filter(|_| deleted.key.is::<Service>()));
    let content = content.filter(|it| is_worth_keeping(view, *it));
    let mut found: Vec<Arc<Object>> = content.map(Stored::object).collect();
    let mut unasked: Vec<&str> = Vec::new();
    let uids: Vec<Arc<str>> = found.iter().map(|it| it.meta.uid.clone()).collect();
    unasked.extend(uids.iter().map(|uid| &**uid));
    unasked.extend((!orphans).then_some(&*deleted.meta.uid));
    let mut going: BTreeSet<&str> = unasked.iter().copied().collect();
    while let Some(owner) = unasked.pop() {
        for dependent in view.dependents(owner) {
            let mut owners = dependent.meta().owners.iter();
            let key = dependent.key();
            // The garbage collector may not have dropped an owner that was deleted just before.
            let is_gone = |it: &Owner| matches!(revive::owner(view, key, it), Some(None));
            if (deleted.key.namespace.is_empty() || deleted.key.namespace == key.namespace)
                && owners.all(|it| going.contains(&*it.uid) || is_gone(it))
                && is_worth_keeping(view, dependent)
                && going.insert(&dependent.meta().uid)
            {
                unasked.push(&dependent.meta().uid);
                found.push(dependent.object());
            }
        }
    }
    found
}

/// The claims that a StatefulSet deletes because it shrinks.
pub(super) fn of_change(view: &View, key: &Key, old: &Value, new: &Value) -> Vec<Arc<Object>> {
    let policy = &new["spec"]["persistentVolumeClaimRetentionPolicy"];
    if !key.is::<StatefulSet>() || policy["whenScaled"] != "Delete" {
        return Vec::new();
    }
    let [before, after] = [old, new].map(|set| {
        let first = set["spec"]["ordinals"]["start"].as_i64().unwrap_or(0);
        first..first + set["spec"]["replicas"].as_i64().unwrap_or(1)
    });
    let goes = |claim: &&Arc<Object>| {
        items(&new["spec"]["volumeClaimTemplates"]).any(|template| {
            let template = template["metadata"]["name"].as_str().unwrap_or("");
            let ordinal = claim
                .key
                .name
                .strip_prefix(&format!("{template}-{}-", key.name));
            let ordinal = ordinal.and_then(|text| text.parse::<i64>().ok());
            ordinal.is_some_and(|it| before.contains(&it) && !after.contains(&it))
        })
    };
    let claims = view.list(CLAIMS, Some(&key.namespace));
    claims.filter(goes).cloned().collect()
}
