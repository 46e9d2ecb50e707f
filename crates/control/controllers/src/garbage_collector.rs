//! Garbage collection: what an object owned goes when the object goes.
//!
//! Follows Kubernetes' collector. Background: a dependent whose owners are all gone is deleted.
//! Foreground: dependents that block go first. Orphan: dependents lose the reference first. An
//! owner is gone only when the present has no object of its kind, name and uid; one that nobody can
//! look for is taken to exist.
//!
//! What another living owner still has stays, whichever way the first one goes.

use crate::controller::{Context, Controller, Intent, Plan, PlanError};
use crate::limits::{OWNERS_FOLLOWED, PLAN_BYTES};
use crate::ownership::without_owners;
use pontoon_api::deletion::{FOREGROUND, ORPHAN, Propagation};
use pontoon_api::kind::Scope;
use pontoon_objects::Catalogue;
use pontoon_objects::internal::members;
use pontoon_state::{Change, Key, Meta, Object, Owner, View};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Dependents written in one plan.
const DEPENDENTS: usize = 500;

/// See the module.
#[derive(Debug, Clone, Copy)]
pub struct GarbageCollector;

impl Controller for GarbageCollector {
    fn name(&self) -> &'static str {
        "garbage-collector"
    }

    fn wakes(&self, change: &Change, view: &View, wake: &mut dyn FnMut(Key)) {
        let is_same = |before: &Arc<Object>| {
            let after = change.after.as_ref();
            after.is_some_and(|after| after.meta.uid == before.meta.uid)
        };
        // Another of its name owns nothing of the one that is gone.
        if let Some(gone) = change.before.as_ref().filter(|before| !is_same(before)) {
            view.dependents(&gone.meta.uid)
                .for_each(|dependent| wake(dependent.key().clone()));
        }
        // What an owner or a dependent waits for is all in the metadata.
        if let (Some(before), Some(after)) = (&change.before, &change.after)
            && standing(before) == standing(after)
        {
            return;
        }
        if let Some(object) = change
            .after
            .as_ref()
            .filter(|it| concerns(view, &it.key, &it.meta))
        {
            wake(object.key.clone());
        }
        // An owner that waits for its dependents looks again when one of them changes, goes, or is
        // let go.
        for object in change.before.iter().chain(&change.after) {
            for owner in &object.meta.owners {
                if let Some(owner) = owner_key(view, &object.key, owner)
                    .and_then(|key| view.get(&key))
                    .filter(|owner| is_waiting(&owner.meta))
                {
                    wake(owner.key.clone());
                }
            }
        }
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        // Neighbours mostly have the same owners.
        let mut last = None;
        let concerned = view.stored_after(None).filter(|it| {
            let (key, meta) = (it.key(), it.meta());
            let case = Some((&key.namespace, &meta.owners, is_waiting(meta)));
            let is_concerned = case != last && concerns(view, key, meta);
            last = case.filter(|_| !is_concerned);
            is_concerned
        });
        concerned.map(|it| it.key().clone()).collect()
    }

    fn plan(&self, view: &View, key: &Key, _context: &Context<'_>) -> Result<Plan, PlanError> {
        let Some(object) = view.get(key) else {
            return Ok(Plan::default());
        };
        let mut plan = Plan::default();
        if object.meta.deleting && has_finalizer(object, ORPHAN) {
            orphan_dependents(&mut plan, view, object)?;
        } else if object.meta.deleting && has_finalizer(object, FOREGROUND) {
            delete_dependents(&mut plan, view, object)?;
        } else if !object.meta.deleting && !object.meta.owners.is_empty() {
            judge(&mut plan, view, object)?;
        }
        Ok(plan)
    }
}

fn concerns(view: &View, key: &Key, meta: &Meta) -> bool {
    is_waiting(meta) || meta.owners.iter().any(|owner| is_gone(view, key, owner))
}

fn standing(object: &Object) -> impl PartialEq {
    let meta = &object.meta;
    (&meta.uid, &meta.owners, &meta.finalizers, meta.deleting)
}

fn is_gone(view: &View, dependent: &Key, owner: &Owner) -> bool {
    let key = owner_key(view, dependent, owner);
    key.is_some_and(|key| {
        view.stored(&key)
            .is_none_or(|it| it.meta().uid != owner.uid)
    })
}

fn is_waiting(meta: &Meta) -> bool {
    meta.deleting
        && meta
            .finalizers
            .iter()
            .any(|it| matches!(&**it, ORPHAN | FOREGROUND))
}

pub(crate) fn has_finalizer(object: &Object, name: &str) -> bool {
    object
        .meta
        .finalizers
        .iter()
        .any(|finalizer| &**finalizer == name)
}

/// Where an owner is stored: in the dependent's namespace or in none. `None` when it cannot be
/// looked for: its kind is not served, or it is in a namespace and the dependent, being in none,
/// does not say in which.
pub(crate) fn owner_key(view: &View, dependent: &Key, owner: &Owner) -> Option<Key> {
    let kind = Catalogue::of(view).by_reference(&owner.api_version, &owner.kind)?;
    let namespace = match kind.descriptor().scope {
        Scope::Cluster => "",
        Scope::Namespaced if dependent.namespace.is_empty() => return None,
        Scope::Namespaced => &*dependent.namespace,
    };
    Some(Key::new(&kind.storage(), namespace, &owner.name))
}

pub(crate) fn without_finalizer(object: &Arc<Object>, name: &str) -> Result<Intent, PlanError> {
    let mut value = object.value()?;
    members::retain(&mut value["metadata"], "finalizers", |it| it != name);
    Ok(Intent::update(object, value))
}

/// An object in a namespace owns nothing outside of it, whatever a reference says.
fn dependents<'a>(view: &'a View, owner: &'a Object) -> impl Iterator<Item = &'a Arc<Object>> {
    let namespace = &owner.key.namespace;
    view.owned_by(&owner.meta.uid)
        .filter(move |dependent| namespace.is_empty() || dependent.key.namespace == *namespace)
}

fn orphan_dependents(plan: &mut Plan, view: &View, owner: &Arc<Object>) -> Result<(), PlanError> {
    let mut bytes = 0;
    for dependent in dependents(view, owner).take(DEPENDENTS) {
        plan.writes
            .push(without_owners(dependent, |uid| uid == &*owner.meta.uid)?);
        bytes += dependent.json.len();
        if bytes > PLAN_BYTES {
            break;
        }
    }
    if plan.writes.is_empty() {
        plan.writes.push(without_finalizer(owner, ORPHAN)?);
    }
    Ok(())
}

fn delete_dependents(plan: &mut Plan, view: &View, owner: &Arc<Object>) -> Result<(), PlanError> {
    let mut blocked = false;
    let mut bytes = 0;
    for dependent in dependents(view, owner) {
        let blocks = dependent
            .meta
            .owners
            .iter()
            .any(|found| found.uid == owner.meta.uid && found.block_owner_deletion);
        blocked |= blocks && !waits_for(view, dependent, owner);
        if dependent.meta.deleting || plan.writes.len() >= DEPENDENTS || bytes > PLAN_BYTES {
            continue;
        }
        bytes += dependent.json.len();
        if has_another_owner(view, dependent, owner) {
            plan.writes
                .push(without_owners(dependent, |uid| uid == &*owner.meta.uid)?);
            continue;
        }
        let further = view.owned_by(&dependent.meta.uid).next().is_some();
        let propagation = if further {
            Propagation::Foreground
        } else {
            Propagation::Background
        };
        plan.delete_with(dependent, propagation);
    }
    if plan.writes.is_empty() && !blocked {
        plan.writes.push(without_finalizer(owner, FOREGROUND)?);
    }
    Ok(())
}

/// Whether somebody else than `owner` keeps a dependent: another owner that exists, or that cannot
/// be looked for, and that is not itself waiting for its dependents to go.
fn has_another_owner(view: &View, dependent: &Object, owner: &Object) -> bool {
    let mut others = dependent
        .meta
        .owners
        .iter()
        .filter(|found| found.uid != owner.meta.uid);
    others.any(|other| {
        let Some(key) = owner_key(view, &dependent.key, other) else {
            return true;
        };
        view.get(&key).is_some_and(|found| {
            found.meta.uid == other.uid
                && !(found.meta.deleting && has_finalizer(found, FOREGROUND))
        })
    })
}

/// Whether a dependent that is to go first waits itself for `owner` to go, over however many
/// others: of those who wait in a circle nobody would ever go.
fn waits_for(view: &View, dependent: &Object, owner: &Arc<Object>) -> bool {
    if !(dependent.meta.deleting && has_finalizer(dependent, FOREGROUND)) {
        return false;
    }
    let mut seen = BTreeSet::new();
    let mut next = vec![owner];
    while let Some(object) = next.pop() {
        if object.key == dependent.key {
            return true;
        }
        if seen.len() < OWNERS_FOLLOWED && seen.insert(&object.key) {
            let owners = object.meta.owners.iter().filter_map(|found| {
                let key = owner_key(view, &object.key, found)?;
                view.get(&key).filter(|owner| owner.meta.uid == found.uid)
            });
            next.extend(owners);
        }
    }
    false
}

/// Deletes a dependent whose owners are all gone; drops the references to gone ones if some are
/// left.
fn judge(plan: &mut Plan, view: &View, object: &Arc<Object>) -> Result<(), PlanError> {
    let owners = object.meta.owners.iter();
    let gone = owners.filter(|owner| is_gone(view, &object.key, owner));
    let gone: Vec<&str> = gone.map(|owner| &*owner.uid).collect();
    if gone.is_empty() {
        return Ok(());
    }
    if gone.len() == object.meta.owners.len() {
        plan.delete_with(object, Propagation::Background);
        return Ok(());
    }
    plan.writes
        .push(without_owners(object, |uid| gone.contains(&uid))?);
    Ok(())
}
