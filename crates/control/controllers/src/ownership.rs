//! Whose is what: selection by selector, adoption of what nobody owns, release of what no longer matches.
//!
//! The rules are Kubernetes' `ControllerRefManager`: an owner adopts only while it is not being deleted, and never takes
//! what another controls.

use crate::controller::{Intent, PlanError, keys_of};
use crate::limits::PLAN_BYTES;
use k8s_openapi::api::core::v1::ResourceQuota;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{
    LabelSelector as TypedSelector, OwnerReference,
};
use pontoon_api::selector::LabelSelector;
use pontoon_objects::internal::{label, members};
use pontoon_state::{Change, Key, Lister, Meta, Object, Owner, Stored, View};
use serde_json::{Value, json};
use std::sync::Arc;

/// A built-in kind whose objects control others.
#[derive(Clone, Copy)]
pub(crate) struct OwnerKind {
    pub(crate) api_version: &'static str,
    pub(crate) kind: &'static str,
    pub(crate) resource: &'static str,
}

impl OwnerKind {
    pub(crate) fn owner(self, object: &Arc<Object>) -> OwnerOf<'_> {
        OwnerOf {
            object,
            api_version: self.api_version,
            kind: self.kind,
        }
    }

    /// Whether a reference names this kind, and not a custom kind of the same name.
    pub(crate) fn is(self, owner: &Owner) -> bool {
        let [theirs, ours] = [&*owner.api_version, self.api_version]
            .map(|version| version.split_once('/').map(|(group, _)| group));
        *owner.kind == *self.kind && theirs == ours
    }

    /// The key of an object's controller, if that is of this kind.
    pub(crate) fn controller_of(self, object: &Object) -> Option<Key> {
        let owner = object.controller().filter(|owner| self.is(owner))?;
        Some(Key::new(self.resource, &object.key.namespace, &owner.name))
    }

    pub(crate) fn keys(self, view: &View) -> Vec<Key> {
        keys_of(view, self.resource)
    }

    /// Wakes an owner for a change of itself, of its `dependents`, of one that it may adopt, and of
    /// the limits of a quota, which may have refused its pods.
    pub(crate) fn wakes(
        self,
        dependents: &[&str],
        change: &Change,
        view: &View,
        wake: &mut dyn FnMut(Key),
    ) {
        let key = &change.object().key;
        let neighbours = || view.list(self.resource, Some(&key.namespace));
        let spec =
            |object: &Option<Arc<Object>>| Some(object.as_ref()?.value().ok()?["spec"].take());
        if *key.resource == *self.resource {
            wake(key.clone());
        } else if key.is::<ResourceQuota>() && spec(&change.before) != spec(&change.after) {
            neighbours().for_each(|owner| wake(owner.key.clone()));
        } else if dependents.contains(&&*key.resource) {
            let versions = change.before.iter().chain(&change.after);
            versions
                .filter_map(|object| self.controller_of(object))
                .for_each(&mut *wake);
            if let Some(orphan) = fresh_orphan(change) {
                neighbours()
                    .filter(|owner| selects(owner, orphan))
                    .for_each(|owner| wake(owner.key.clone()));
            }
        }
    }
}

/// The changed object, if nobody controls it and somebody may want it who did not before.
fn fresh_orphan(change: &Change) -> Option<&Arc<Object>> {
    let after = change
        .after
        .as_ref()
        .filter(|after| after.controller().is_none())?;
    let differs = |before: &Arc<Object>| {
        before.controller().is_some() || before.meta.labels != after.meta.labels
    };
    change.before.as_ref().is_none_or(differs).then_some(after)
}

fn selects(owner: &Object, orphan: &Object) -> bool {
    #[derive(serde::Deserialize, serde::Serialize)]
    struct Spec {
        selector: Value,
    }
    #[derive(serde::Deserialize, serde::Serialize)]
    struct Selecting {
        spec: Spec,
    }
    let owner = owner.decode::<Selecting>().ok();
    owner
        .and_then(|owner| LabelSelector::of_spec(&json!(owner)))
        .is_some_and(|selector| !selector.is_empty() && matches(&selector, &orphan.meta))
}

/// The owner as its dependents name it.
pub(crate) struct OwnerOf<'a> {
    /// The owner as stored.
    pub(crate) object: &'a Arc<Object>,
    /// Its `apiVersion`.
    pub(crate) api_version: &'a str,
    /// Its kind.
    pub(crate) kind: &'a str,
}

impl<'a> OwnerOf<'a> {
    /// An owner of a kind in the core API group.
    pub(crate) const fn core(kind: &'a str, object: &'a Arc<Object>) -> Self {
        Self {
            object,
            api_version: "v1",
            kind,
        }
    }

    /// The reference that dependents carry.
    pub(crate) fn reference(&self) -> OwnerReference {
        OwnerReference {
            api_version: self.api_version.to_owned(),
            kind: self.kind.to_owned(),
            name: self.object.key.name.to_string(),
            uid: self.object.meta.uid.to_string(),
            controller: Some(true),
            block_owner_deletion: Some(true),
        }
    }
}

/// Reads a spec's selector. One that selects everything is refused by validation; here it selects nothing.
pub(crate) fn selector(typed: &TypedSelector) -> Result<LabelSelector, PlanError> {
    LabelSelector::from_typed(typed)
        .map_err(|error| PlanError::Impossible(format!("spec.selector: {error}")))
}

/// What an owner has, and what must be written so that it has it.
pub(crate) struct Claimed<T = Arc<Object>> {
    /// Dependents that match and are the owner's already.
    pub(crate) owned: Vec<T>,
    /// Adoptions and releases to write; what they concern counts from the next plan on.
    pub(crate) writes: Vec<Intent>,
}

/// Finds the objects of `resource` that belong to `owner`, and those it has to adopt or release. Of what nobody owns, it takes what
/// `is_wanted` says. The writes are good only while the owner is as it was: one that went meanwhile would take along what it had
/// just adopted.
pub(crate) fn claim(
    view: &View,
    owner: &OwnerOf<'_>,
    selector: &LabelSelector,
    resource: &str,
    is_wanted: impl Fn(&Object) -> bool,
) -> Result<Claimed, PlanError> {
    let claimed = claim_among(view.of_resource(resource), owner, selector, is_wanted)?;
    Ok(Claimed {
        owned: claimed.owned.into_iter().map(Stored::object).collect(),
        writes: claimed.writes,
    })
}

/// As [`claim`], without unpacking what is the owner's already.
pub(crate) fn claim_among<'a, K: 'a>(
    all: Lister<'a, K>,
    owner: &OwnerOf<'_>,
    selector: &LabelSelector,
    is_wanted: impl Fn(&Object) -> bool,
) -> Result<Claimed<Stored<'a, K>>, PlanError> {
    let (Object { key, meta, .. }, mut bytes) = (&**owner.object, 0);
    let (mut owned, mut writes) = (Vec::new(), Vec::new());
    let mut has_room = |object: &Object| {
        bytes += object.json.len();
        bytes <= PLAN_BYTES
    };
    for stored in all.owned_by(&meta.uid) {
        if stored.key().namespace != key.namespace
            || stored.controller().is_none_or(|it| it.uid != meta.uid)
        {
            continue;
        }
        if !selector.is_empty() && matches(selector, stored.meta()) {
            owned.push(stored);
        } else if !meta.deleting
            && !stored.meta().deleting
            && let object = stored.object()
            && has_room(&object)
        {
            writes.push(without_owners(&object, |uid| uid == &*meta.uid)?);
        }
    }
    if !meta.deleting && !selector.is_empty() {
        let found = selected(all, selector, &key.namespace);
        let orphans = found.filter(|it| it.controller().is_none() && !it.meta().deleting);
        for object in orphans.map(Stored::object) {
            if is_wanted(&object) && has_room(&object) {
                writes.push(adopt(&object, owner)?);
            }
        }
    }
    Ok(Claimed { owned, writes })
}

pub(crate) fn matches(selector: &LabelSelector, meta: &Meta) -> bool {
    selector.matches(|name| label(meta, name))
}

/// Objects of a namespace that a selector matches, found by its first equality where it has one.
pub(crate) fn selected<'a, K: 'a>(
    all: Lister<'a, K>,
    selector: &LabelSelector,
    namespace: &str,
) -> impl Iterator<Item = Stored<'a, K>> {
    let candidates: Box<dyn Iterator<Item = Stored<'a, K>>> = match selector.equality() {
        Some((label, value)) => Box::new(all.labelled(Some(namespace), label, value)),
        None => Box::new(all.list(Some(namespace))),
    };
    candidates.filter(|it| matches(selector, it.meta()))
}

fn adopt(object: &Arc<Object>, owner: &OwnerOf<'_>) -> Result<Intent, PlanError> {
    let mut value = object.value()?;
    add_reference(&mut value, owner);
    Ok(Intent::update(object, value))
}

/// The write that takes the references to some owners out of an object.
pub(crate) fn without_owners(
    object: &Arc<Object>,
    drops: impl Fn(&str) -> bool,
) -> Result<Intent, PlanError> {
    let mut value = object.value()?;
    drop_references(&mut value, drops);
    Ok(Intent::update(object, value))
}

/// Makes `owner` the controller of an object.
pub(crate) fn add_reference(object: &mut Value, owner: &OwnerOf<'_>) {
    drop_references(object, |uid| *uid == *owner.object.meta.uid);
    members::list_mut(&mut object["metadata"]["ownerReferences"]).push(json!(owner.reference()));
}

/// Removes the owner references whose uid `drops` names.
pub(crate) fn drop_references(object: &mut Value, drops: impl Fn(&str) -> bool) {
    let stays = |reference: &Value| !drops(reference["uid"].as_str().unwrap_or_default());
    members::retain(&mut object["metadata"], "ownerReferences", stays);
}
