//! What claims hold of devices, and whether one more holding fits.

use super::{DeviceId, Inventory, Offered, Pool, amount};
use crate::VerbError;
use k8s_openapi::api::resource::v1::{AllocationResult, ResourceClaim};
use pontoon_api::pod::Amounts;
use pontoon_api::quantity::Quantity;
use pontoon_api::{Resource as _, device_claim};
use pontoon_state::{DecodeError, Object, Summary, View};
use std::collections::HashMap;
use std::sync::Arc;

/// A device, or a share of one.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Holding {
    /// The device.
    pub id: DeviceId,
    /// What it takes of the device's capacities. `None` for the whole device.
    pub share: Option<Arc<Amounts>>,
}

/// The holdings of a view, and those that are planned on top of them.
#[derive(Debug)]
pub struct Usage {
    inventory: Arc<Inventory>,
    stored: Arc<Shares>,
    planned: Shares,
}

type Shares = HashMap<DeviceId, Vec<Option<Arc<Amounts>>>>;

struct OfClaim(Vec<Holding>);
struct OfView(Result<Arc<Shares>, VerbError>);

impl Holding {
    /// A device, or a share of it.
    #[must_use]
    pub fn new(id: DeviceId, share: Option<Amounts>) -> Self {
        Self {
            id,
            share: share.map(Arc::new),
        }
    }

    /// Those of an allocation. Admin access holds nothing.
    pub fn all_of(allocation: Option<&AllocationResult>) -> impl Iterator<Item = Self> {
        let results = device_claim::results(allocation).iter();
        results
            .filter(|it| it.admin_access != Some(true))
            .map(|result| {
                let consumed = result.consumed_capacity.iter().flatten();
                let consumed = consumed.map(|(name, it)| (name.clone(), amount(it)));
                Self::new(
                    DeviceId::of(result),
                    result.share_id.as_ref().map(|_| consumed.collect()),
                )
            })
    }
}

impl Usage {
    /// What the claims of a view hold.
    ///
    /// # Errors
    /// A claim cannot be read, so no device is known to be free.
    pub fn of(view: &View) -> Result<Self, VerbError> {
        let read = || {
            let mut shares = Shares::new();
            for claim in view.of::<ResourceClaim>().list(None) {
                for it in claim.summary::<OfClaim>()?.0.iter().cloned() {
                    shares.entry(it.id).or_default().push(it.share);
                }
            }
            Ok(Arc::new(shares))
        };
        let stored = view.derived(&[ResourceClaim::RESOURCE], |_, _| OfView(read()));
        Ok(Self {
            inventory: Inventory::of(view),
            stored: stored.0.clone()?,
            planned: Shares::new(),
        })
    }

    /// Whether it can be given beside all others. A device that no slice offers has no known amounts.
    #[must_use]
    pub fn fits(&self, Holding { id, share }: &Holding) -> bool {
        if self
            .shares(id)
            .any(|other| other.is_none() || share.is_none())
        {
            return false;
        }
        let Some((pool, offered)) = self.inventory.find(id) else {
            return true;
        };
        let is_open = if self.holders(id) > 0 {
            offered.is_shareable()
        } else {
            self.has_counters(pool, offered)
        };
        is_open
            && share
                .as_ref()
                .is_none_or(|it| self.has_capacity(offered, it))
    }

    /// How many holdings a device has.
    #[must_use]
    pub fn holders(&self, id: &DeviceId) -> usize {
        self.shares(id).count()
    }

    /// Plans a holding.
    pub fn hold(&mut self, holding: Holding) {
        self.planned
            .entry(holding.id)
            .or_default()
            .push(holding.share);
    }

    /// Takes back the holding of this device that was planned last.
    pub fn undo(&mut self, id: &DeviceId) {
        self.planned.get_mut(id).and_then(Vec::pop);
    }

    fn shares(&self, id: &DeviceId) -> impl Iterator<Item = &Option<Arc<Amounts>>> {
        self.stored
            .get(id)
            .into_iter()
            .chain(self.planned.get(id))
            .flatten()
    }

    fn has_capacity(&self, offered: &Offered, wanted: &Amounts) -> bool {
        offered
            .device
            .capacity
            .iter()
            .flatten()
            .all(|(name, whole)| {
                let held = self
                    .shares(&offered.id)
                    .flatten()
                    .filter_map(|it| it.get(name));
                sum(held.chain(wanted.get(name))) <= amount(&whole.value)
            })
    }

    fn has_counters(&self, pool: &Pool, offered: &Offered) -> bool {
        if offered.consumes.is_empty() {
            return true;
        }
        let used: Vec<_> = pool
            .devices
            .iter()
            .filter(|it| self.holders(&it.id) > 0)
            .collect();
        offered.consumes.iter().all(|(name, wanted)| {
            let held = used.iter().filter_map(|it| it.consumes.get(name));
            Some(&sum(held.chain([wanted]))) <= pool.counters.get(name)
        })
    }
}

impl Summary for OfClaim {
    fn of(object: &Object) -> Result<Self, DecodeError> {
        let claim = object.content()?;
        Ok(Self(
            Holding::all_of(device_claim::allocation(&claim)).collect(),
        ))
    }
}

fn sum<'a>(all: impl Iterator<Item = &'a Quantity>) -> Quantity {
    all.fold(Quantity::ZERO, |sum, it| sum.plus(it))
}
