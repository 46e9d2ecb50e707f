//! No device is given twice, whoever writes the allocation.
//!
//! A new allocation is checked against the claims of the draft's view. It also rewrites a record that
//! stands for the device's pool, and requires the record to be unchanged. So of two drafts that did
//! not see each other, only one commits.

use super::{Current, Draft};
use crate::devices::{DeviceId, Holding, Usage};
use crate::json::meta_mut;
use crate::{Origin, Target, VerbError};
use k8s_openapi::api::resource::v1::ResourceClaim;
use pontoon_api::device_claim::{FINALIZER, allocation};
use pontoon_state::records::Record;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The last allocation from some pools. Pools share 256 records, so none has to be removed.
#[derive(Serialize, Deserialize)]
struct PoolFence {
    /// The revision that it was checked against.
    checked: u64,
}

impl Record for PoolFence {
    const RESOURCE: &'static str = "poolfences.pontoon";
    const KIND: &'static str = "PoolFence";
}

impl Draft<'_> {
    /// Guards a write of a claim's status. For the cluster's own writes, the finalizer comes and goes
    /// with the allocation, because a transaction writes an object only once.
    pub(super) fn guard_allocation(
        &mut self,
        target: &Target,
        current: &Current<'_>,
        object: &mut Value,
    ) -> Result<(), VerbError> {
        let old: ResourceClaim = current.object.content()?;
        let new = ResourceClaim::deserialize(&*object)
            .map_err(|error| VerbError::Internal(error.to_string()))?;
        if allocation(&old).is_some() == allocation(&new).is_some() {
            return Ok(());
        }
        for holding in Holding::all_of(allocation(&new)) {
            self.fence(&holding.id);
            let usage = match &mut self.devices {
                Some(usage) => usage,
                none => none.insert(Box::new(Usage::of(self.view)?)),
            };
            if !usage.fits(&holding) {
                return Err(target.conflict(format!("the device {} is not free", holding.id)));
            }
            usage.hold(holding);
        }
        if self.request.origin != Origin::Client {
            let mut finalizers = old.metadata.finalizers.unwrap_or_default();
            finalizers.retain(|it| it != FINALIZER);
            finalizers.extend(allocation(&new).map(|_| FINALIZER.to_owned()));
            let metadata = meta_mut(object)?;
            if finalizers.is_empty() {
                metadata.remove("finalizers");
            } else {
                metadata.insert("finalizers".into(), finalizers.into());
            }
        }
        Ok(())
    }

    fn fence(&mut self, device: &DeviceId) {
        // Servers of all versions must compute the same name.
        let hash = |sum: u8, byte| sum.wrapping_mul(31).wrapping_add(byte);
        let name = device.pool.bytes().fold(0, hash).to_string();
        let key = PoolFence::key(&name);
        if self.transaction.writes.iter().any(|it| *it.key() == key) {
            return;
        }
        let checked = self.view.revision().0;
        self.put(&key, PoolFence { checked }.encoded(&name));
    }
}
