//! ResourceQuota. A write adds what it takes to the quota's `status.used` in its own transaction
//! ([`pontoon_state::tally`]), so no number of writers passes a limit. What is given back is found by
//! the quota controller, which counts again and writes only if nobody has added since.

mod compat;
mod pod;
pub(crate) mod rules;
#[cfg(test)]
mod tests;
mod usage;

#[allow(deprecated)]
pub use compat::{concerns, count, taken};

use crate::{Target, VerbError};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::ResourceQuota;
use pontoon_api::Resource as _;
use pontoon_api::pod::{Amounts, add};
use pontoon_api::quantity::Quantity;
use pontoon_state::tally::{self, Addition};
use pontoon_state::{Key, Transaction, View, Write};
use rules::Quota;
use serde_json::Value;
use std::collections::BTreeMap;
use usage::Consumer;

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
        let mut decoded = None;
        for stored in view.list(QUOTAS, Some(&target.namespace)) {
            let (quota, resource) = (view.summary::<Quota>(stored)?, target.kind.storage());
            if !quota.concerns(&resource) {
                continue;
            }
            let unreadable = |error| VerbError::Internal(format!("the usage is unknown: {error}"));
            let read = |object| Consumer::written(&resource, object).map_err(unreadable);
            let (old, new) = match &mut decoded {
                Some(both) => &*both,
                none => &*none.insert((old.map(read).transpose()?, read(new)?)),
            };
            if !quota.covers(new) {
                continue;
            }
            let name = &stored.key.name;
            if let (None, Consumer::Pod(pod)) = (old, new)
                && let Some(missing) = pod.unstated(&quota.hard)
            {
                return Err(
                    target.forbidden(format!("failed quota: {name}: must specify {missing}"))
                );
            }
            let before = old
                .as_ref()
                .map(|old| quota.taken(&resource, old))
                .unwrap_or_default();
            let mut more = quota.taken(&resource, new);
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
                hard: quota.hard.clone(),
            });
            let mut used = quota.used.clone();
            add(&mut used, &charge.taken);
            fits(name, &more, &used, &charge.hard).map_err(|why| target.forbidden(why))?;
            add(&mut charge.taken, &more);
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
