//! ResourceQuota. A write adds what it takes to the quota's `status.used` in its own transaction
//! ([`pontoon_state::tally`]), so no number of writers passes a limit. What is given back is found by
//! the quota controller, which counts again and writes only if nobody has added since.

mod usage;

use crate::amounts::{self, Amounts};
use crate::json::meta_text;
use crate::{Target, VerbError};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{Pod, ResourceQuota};
use pontoon_api::Resource as _;
use pontoon_api::quantity::Quantity;
use pontoon_state::tally::{self, Addition};
use pontoon_state::{Key, Transaction, View, Write};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The resource that quotas are stored under.
pub const QUOTAS: &str = ResourceQuota::RESOURCE;

/// The result of counting a namespace for one quota.
#[derive(Debug)]
pub struct Count {
    /// The quota's `status`.
    pub status: Value,
    /// When the next pod that does not end stops to count.
    pub changes_at: Option<Timestamp>,
}

/// What the writes of one transaction take from quotas.
#[derive(Debug, Default)]
pub(crate) struct Charges(BTreeMap<Key, Charge>);

#[derive(Debug)]
struct Charge {
    target: Target,
    taken: Amounts,
    hard: Amounts,
}

/// Whether a quota counts objects of this resource.
#[must_use]
pub fn concerns(quota: &Value, resource: &str) -> bool {
    let mut names = quota["spec"]["hard"].as_object().into_iter().flatten();
    names.any(|(name, _)| usage::resource_of(name) == Some(resource))
}

/// What an object takes from a quota.
#[must_use]
pub fn taken(quota: &Value, resource: &str, object: &Value) -> BTreeMap<String, Quantity> {
    if !usage::is_in_scope(quota, resource, object) {
        return Amounts::new();
    }
    let mut taken = usage::of(resource, object);
    taken.retain(|name, amount| !amount.is_zero() && quota["spec"]["hard"].get(name).is_some());
    taken
}

/// Counts what a quota's namespace uses. It decodes the pods, services and claims that the quota
/// concerns; other objects cost nothing.
#[must_use]
pub fn count(view: &View, quota: &Value, now: Timestamp) -> Count {
    let namespace = Some(meta_text(quota, "namespace"));
    let (mut used, mut weighed) = (Amounts::new(), BTreeSet::new());
    let hard = amounts::read(&quota["spec"]["hard"]);
    for name in hard.keys() {
        let Some(resource) = usage::resource_of(name) else {
            continue;
        };
        let mut count = 0;
        if usage::WEIGHED.contains(&resource) {
            weighed.insert(resource);
        } else if usage::is_in_scope(quota, resource, &Value::Null) {
            count = i64::try_from(view.count(resource, namespace)).unwrap_or(i64::MAX);
        }
        used.insert(name.clone(), Quantity::from_units(count));
    }
    let mut changes_at = None;
    for resource in weighed {
        for stored in view.of_resource(resource).list(namespace) {
            let Ok(mut object) = stored.object().value() else {
                // A quota takes no charge for what has no known usage.
                used.retain(|name, _| usage::resource_of(name) != Some(resource));
                break;
            };
            match overdue_at(&object).filter(|_| resource == Pod::RESOURCE) {
                Some(time) if time <= now => object["status"]["phase"] = "Failed".into(),
                time => changes_at = changes_at.into_iter().chain(time).min(),
            }
            amounts::add(&mut used, &taken(quota, resource, &object));
        }
    }
    let stored = amounts::read(&quota["status"]["used"]);
    let mut status = json!({});
    for (name, limit) in &hard {
        status["hard"][name] = limit.to_string().into();
        if let Some(used) = used.get(name) {
            // An equal amount keeps its notation, so that the count writes nothing.
            let same = stored.get(name).filter(|stored| *stored == used);
            status["used"][name] = same.unwrap_or(used).to_string().into();
        }
    }
    Count { status, changes_at }
}

/// From when a deleted pod does not count: a pod on a lost node must not block its replacement.
fn overdue_at(pod: &Value) -> Option<Timestamp> {
    let end: Timestamp = meta_text(pod, "deletionTimestamp").parse().ok()?;
    let grace = pod["metadata"]["deletionGracePeriodSeconds"].as_i64()?;
    end.checked_add(SignedDuration::from_secs(grace)).ok()
}

impl Charges {
    /// Charges what `new` takes beyond `old` to every quota of its namespace.
    pub(crate) fn add(
        &mut self,
        view: &View,
        target: &Target,
        old: Option<&Value>,
        new: &Value,
    ) -> Result<(), VerbError> {
        if target.subresource == "status" {
            return Ok(());
        }
        for stored in view.list(QUOTAS, Some(&target.namespace)) {
            let (quota, resource) = (stored.value()?, target.kind.storage());
            if !concerns(&quota, &resource) || !usage::is_in_scope(&quota, &resource, new) {
                continue;
            }
            let name = &stored.key.name;
            if old.is_none()
                && resource == Pod::RESOURCE
                && let Some(missing) = usage::unstated(&quota, new)
            {
                return Err(
                    target.forbidden(format!("failed quota: {name}: must specify {missing}"))
                );
            }
            let before = old
                .map(|old| taken(&quota, &resource, old))
                .unwrap_or_default();
            let mut more = taken(&quota, &resource, new);
            more.retain(|name, amount| {
                *amount = amount.minus(before.get(name).unwrap_or(&Quantity::ZERO));
                *amount > Quantity::ZERO
            });
            if more.is_empty() {
                continue;
            }
            let charge = self.0.entry(stored.key.clone()).or_insert_with(|| Charge {
                target: target.clone(),
                taken: Amounts::new(),
                hard: amounts::read(&quota["spec"]["hard"]),
            });
            let mut used = amounts::read(&quota["status"]["used"]);
            amounts::add(&mut used, &charge.taken);
            fits(name, &more, &used, &charge.hard).map_err(|why| target.forbidden(why))?;
            amounts::add(&mut charge.taken, &more);
        }
        Ok(())
    }

    /// Adds the charges to the transaction.
    pub(crate) fn write(self, transaction: &mut Transaction) -> Result<(), VerbError> {
        for (key, charge) in self.0 {
            let additions = charge.taken.iter().filter_map(|(name, amount)| {
                Some(Addition {
                    name: name.clone(),
                    amount: amount.to_string(),
                    limit: charge.hard.get(name)?.to_string(),
                })
            });
            let additions: Vec<Addition> = additions.collect();
            // A transaction writes a key only once.
            match transaction
                .writes
                .iter_mut()
                .find(|write| *write.key() == key)
            {
                None => transaction.writes.push(Write::Add(key, additions)),
                Some(Write::Put(_, quota)) => {
                    *quota = tally::add(&quota.json, &additions).ok_or_else(|| {
                        charge.target.forbidden(format!(
                            "quota {} changes in the same apply: apply it first",
                            key.name
                        ))
                    })?;
                }
                Some(_) => {}
            }
        }
        Ok(())
    }
}

/// Says in Kubernetes' words what does not fit into a quota.
fn fits(quota: &str, more: &Amounts, used: &Amounts, hard: &Amounts) -> Result<(), String> {
    let mut exceeded = Vec::new();
    for (name, amount) in more {
        let (Some(used), Some(limit)) = (used.get(name), hard.get(name)) else {
            return Err(format!(
                "status unknown for quota: {quota}, resources: {name}"
            ));
        };
        if used.plus(amount) > *limit {
            exceeded.push(name);
        }
    }
    if exceeded.is_empty() {
        return Ok(());
    }
    let [more, used, hard] = [more, used, hard].map(|amounts| {
        let each = exceeded
            .iter()
            .map(|name| format!("{name}={}", amounts[*name]));
        each.collect::<Vec<_>>().join(",")
    });
    Err(format!(
        "exceeded quota: {quota}, requested: {more}, used: {used}, limited: {hard}"
    ))
}
