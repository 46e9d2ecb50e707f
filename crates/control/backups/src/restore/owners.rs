//! References to owners, and the order in which objects are created. Pure.
//!
//! The plan chooses all uids, so the objects of one transaction can name each other in any order.

use super::components;
use super::items::Planner;
use super::plan::{Action, Item};
use crate::limits::OBJECTS_PER_WRITE;
use k8s_openapi::api::core::v1::{
    Endpoints, LimitRange, Namespace, PersistentVolumeClaim, ResourceQuota, ServiceAccount,
};
use pontoon_api::Scope;
use pontoon_objects::Catalogue;
use pontoon_objects::json::namespace_key;
use pontoon_state::{Key, Owner};
use serde::Deserialize as _;
use serde_json::Value;
use std::collections::HashMap;

/// What acts on other objects comes after them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    Namespace,
    Account,
    Claim,
    /// Before their Service, whose controller would make new ones.
    Endpoints,
    Passive,
    Limit,
    Custom,
    Workload,
}

pub(super) fn rank(item: &Item) -> Rank {
    let ranks = [
        (item.is::<Namespace>(), Rank::Namespace),
        (item.is::<ServiceAccount>(), Rank::Account),
        (item.is::<PersistentVolumeClaim>(), Rank::Claim),
        (item.is::<Endpoints>(), Rank::Endpoints),
        (
            item.is::<ResourceQuota>() || item.is::<LimitRange>(),
            Rank::Limit,
        ),
        (item.is_custom(), Rank::Custom),
        (item.is_workload(), Rank::Workload),
    ];
    ranks
        .into_iter()
        .find(|it| it.0)
        .map_or(Rank::Passive, |it| it.1)
}

/// Points each reference to the object that stands for its owner, or drops it. The garbage collector
/// would delete an object whose owners are gone.
pub(super) fn tie(planner: &Planner<'_>, items: &mut [Item]) {
    let created = items.iter().filter(|it| it.action == Action::Create);
    let created: HashMap<String, String> = created
        .map(|it| (it.former_uid.clone(), it.uid.clone()))
        .collect();
    for item in items.iter_mut().filter(|it| it.action == Action::Create) {
        let Some(Value::Array(references)) = item.body.pointer_mut("/metadata/ownerReferences")
        else {
            continue;
        };
        references.retain_mut(|reference| {
            let Ok(owner) = Owner::deserialize(&*reference) else {
                return false;
            };
            let Some((key, uid)) = successor(planner, &created, &owner) else {
                item.notes.push(format!(
                    "It loses its owner {:?}, which is gone.",
                    owner.name
                ));
                return false;
            };
            reference["name"] = Value::from(&*key.name);
            reference["uid"] = uid.as_str().into();
            item.owners.insert(uid, key);
            true
        });
    }
}

/// Only a reference that was true at the backup follows to another uid.
fn successor(
    planner: &Planner<'_>,
    created: &HashMap<String, String>,
    owner: &Owner,
) -> Option<(Key, String)> {
    let (view, from) = (planner.view, planner.contents.namespace.as_str());
    let kind = Catalogue::of(view).by_reference(&owner.api_version, &owner.kind)?;
    let key = |namespace: &str| Key::new(&kind.storage(), namespace, &owner.name);
    let (then, now) = match kind.descriptor().scope {
        Scope::Namespaced => (key(from), key(planner.to)),
        Scope::Cluster if key("") == namespace_key(from) => (key(""), namespace_key(planner.to)),
        Scope::Cluster => (key(""), key("")),
    };
    let was_true = planner
        .contents
        .get(&then)
        .is_some_and(|it| it.meta.uid == owner.uid);
    if was_true && let Some(uid) = created.get(&*owner.uid) {
        return Some((now, uid.clone()));
    }
    let present = view.get(&now).filter(|it| !it.meta.deleting)?;
    (was_true || present.meta.uid == owner.uid).then(|| (now, present.meta.uid.to_string()))
}

/// The items to write, in transactions. An owner shares one with its dependents if they fit, and a
/// group of PVCs always does.
pub(super) fn batches(items: &[Item]) -> Vec<Vec<&Item>> {
    let items: Vec<&Item> = items.iter().filter(|it| it.is_written()).collect();
    let ranks: Vec<Rank> = items.iter().copied().map(rank).collect();
    let owners = items
        .iter()
        .enumerate()
        .filter(|(at, _)| ranks[*at] != Rank::Namespace);
    let by_uid: HashMap<&str, usize> = owners
        .clone()
        .map(|(at, it)| (it.uid.as_str(), at))
        .collect();
    let (mut edges, mut first_of_group) = (Vec::new(), HashMap::new());
    for (at, item) in owners {
        edges.extend(
            item.owners
                .keys()
                .filter_map(|uid| Some([at, *by_uid.get(uid.as_str())?])),
        );
        edges.extend(
            item.group()
                .map(|it| [at, *first_of_group.entry(it).or_insert(at)]),
        );
    }
    let families = components(items.len(), edges);
    // A family comes with its last member. Among equals, one with data comes first.
    let mut turns = vec![(Rank::Namespace, Rank::Workload); items.len()];
    for (family, own) in families.iter().zip(&ranks) {
        let (last, first) = turns[*family];
        turns[*family] = (last.max(*own), first.min(*own));
    }
    let mut order: Vec<usize> = (0..items.len()).collect();
    order.sort_by_key(|at| {
        (
            turns[families[*at]],
            families[*at],
            ranks[*at],
            items[*at].group(),
        )
    });
    let size = |part: &[usize]| part.iter().map(|at| items[*at].bytes).sum::<usize>();
    let is_group = |a: &usize, b: &usize| {
        items[*a].group().is_some() && items[*a].group() == items[*b].group()
    };
    let (mut batches, mut batch, mut bytes) = (Vec::new(), Vec::<&Item>::new(), 0);
    for family in order.chunk_by(|a, b| families[*a] == families[*b]) {
        for (number, part) in family.chunk_by(is_group).enumerate() {
            let next = if number == 0 { family } else { part };
            if batch.len() + next.len() > OBJECTS_PER_WRITE.0
                || bytes + size(next) > OBJECTS_PER_WRITE.1
            {
                batches.push(std::mem::take(&mut batch));
                bytes = 0;
            }
            batch.extend(part.iter().map(|at| items[*at]));
            bytes += size(part);
        }
    }
    batches.push(batch);
    batches.retain(|it| !it.is_empty());
    batches
}
