//! Taints of devices: they keep new claims away, and `NoExecute` also evicts the pods that use them.

use super::Claim;
use super::references::living;
use crate::controller::{Context, Controller, Intent, Plan, PlanError, keys_of};
use jiff::Timestamp;
use k8s_openapi::api::resource::v1::{
    AllocationResult, Device, DeviceTaint, DeviceToleration, ResourceClaim, ResourceSlice,
};
use pontoon_api::Resource as _;
use pontoon_api::device_claim::{allocation, consumers, is_pod, results};
use pontoon_objects::devices::{DeviceId, Inventory};
use pontoon_state::{Change, Key, View};
use pontoon_types::internal::conditions::disruption;

const EVICTS: &str = "NoExecute";

pub(crate) struct TaintEviction;

/// A taint that ends the use of an allocation.
pub(super) struct Deadline {
    pub(super) cause: String,
    since: Timestamp,
    seconds: i64,
}

impl Controller for TaintEviction {
    fn name(&self) -> &'static str {
        "device-taint-eviction-controller"
    }

    fn wakes(&self, change: &Change, view: &View, wake: &mut dyn FnMut(Key)) {
        let Some(object) = &change.after else { return };
        let evicts = |slice: ResourceSlice| {
            let devices = slice.spec.devices.iter().flatten();
            devices
                .flat_map(|it| it.taints.iter().flatten())
                .any(|it| it.effect == EVICTS)
        };
        if object.key.is::<ResourceClaim>() {
            wake(object.key.clone());
        } else if object.key.is::<ResourceSlice>() && object.content().is_ok_and(evicts) {
            keys_of(view, ResourceClaim::RESOURCE)
                .into_iter()
                .for_each(wake);
        }
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        keys_of(view, ResourceClaim::RESOURCE)
    }

    fn plan(&self, view: &View, key: &Key, context: &Context<'_>) -> Result<Plan, PlanError> {
        let mut plan = Plan::default();
        let Some(claim) = Claim::get(view, key)? else {
            return Ok(plan);
        };
        let mut all = deadlines(&Inventory::of(view), allocation(&claim.object)).into_iter();
        let Some(passed) = all.find(|it| plan.has_waited(it.since, it.seconds, context.now)) else {
            return Ok(plan);
        };
        let pods = consumers(&claim.object).iter().filter(|it| is_pod(it));
        let pods = pods.filter_map(|it| living(view, &key.namespace, &it.name, &it.uid));
        for base in pods.filter(|it| !it.meta().deleting).map(|it| it.object()) {
            plan.tell(&base, "DeviceTaintManagerEviction", passed.cause.clone());
            let condition = disruption("DeletionByDeviceTaintManager", &passed.cause, context.now);
            plan.writes.push(Intent::evict(&base, condition));
        }
        Ok(plan)
    }
}

/// Whether a request with these tolerations must not get the device.
pub(super) fn repels(device: &Device, tolerations: &[DeviceToleration]) -> bool {
    device.taints.iter().flatten().any(|taint| {
        matches!(&*taint.effect, EVICTS | "NoSchedule")
            && !tolerations.iter().any(|it| tolerates(it, taint))
    })
}

/// The taints of allocated devices that are not tolerated for ever.
pub(super) fn deadlines(
    inventory: &Inventory,
    allocation: Option<&AllocationResult>,
) -> Vec<Deadline> {
    let mut all = Vec::new();
    for result in results(allocation) {
        let Some((_, offered)) = inventory.find(&DeviceId::of(result)) else {
            continue;
        };
        for taint in offered
            .device
            .taints
            .iter()
            .flatten()
            .filter(|it| it.effect == EVICTS)
        {
            let fitting = result
                .tolerations
                .iter()
                .flatten()
                .filter(|it| tolerates(it, taint));
            // `None` is for ever, and sorts first.
            let seconds = fitting
                .map(|it| it.toleration_seconds)
                .min()
                .unwrap_or(Some(0));
            all.extend(seconds.map(|seconds| {
                Deadline {
                    cause: format!("the device {} has the taint {}", offered.id, taint.key),
                    since: taint
                        .time_added
                        .as_ref()
                        .map_or(Timestamp::UNIX_EPOCH, |it| it.0),
                    seconds,
                }
            }));
        }
    }
    all
}

fn tolerates(toleration: &DeviceToleration, taint: &DeviceTaint) -> bool {
    toleration
        .effect
        .as_ref()
        .is_none_or(|it| *it == taint.effect)
        && toleration.key.as_ref().is_none_or(|it| *it == taint.key)
        && (toleration.operator.as_deref() == Some("Exists") || toleration.value == taint.value)
}
