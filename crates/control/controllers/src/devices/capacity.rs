//! How much of a device a request takes (KEP-5075).

use k8s_openapi::api::resource::v1::{CapacityRequestPolicy, DeviceCapacity, ExactDeviceRequest};
use pontoon_api::pod::Amounts;
use pontoon_api::quantity::Quantity;
use pontoon_objects::devices::{Holding, Offered, amount};

/// `None` if even the unused device cannot serve the request.
pub(super) fn holding(offered: &Offered, request: &ExactDeviceRequest) -> Option<Holding> {
    let asked = request
        .capacity
        .as_ref()
        .and_then(|it| it.requests.as_ref());
    let mut share = Amounts::new();
    if asked.is_some() || offered.is_shareable() {
        for (name, capacity) in offered.device.capacity.iter().flatten() {
            let wanted = asked.and_then(|it| it.get(name)).map(amount);
            share.insert(name.clone(), consumed(capacity, wanted)?);
        }
    }
    let has_all = asked
        .into_iter()
        .flatten()
        .all(|(name, _)| share.contains_key(name));
    has_all.then(|| Holding::new(offered.id.clone(), offered.is_shareable().then_some(share)))
}

fn consumed(capacity: &DeviceCapacity, wanted: Option<Quantity>) -> Option<Quantity> {
    let whole = amount(&capacity.value);
    let taken = match (wanted, &capacity.request_policy) {
        (Some(wanted), Some(policy)) => rounded_up(wanted, policy)?,
        (None, Some(policy)) => policy.default.as_ref().map_or(whole, amount),
        (wanted, None) => wanted.unwrap_or(whole),
    };
    (taken <= whole).then_some(taken)
}

fn rounded_up(wanted: Quantity, policy: &CapacityRequestPolicy) -> Option<Quantity> {
    if let Some(values) = &policy.valid_values {
        return values.iter().map(amount).find(|it| *it >= wanted);
    }
    let Some(range) = &policy.valid_range else {
        return Some(wanted);
    };
    let min = amount(&range.min);
    let mut taken = wanted.max(min);
    if let Some(step) = range.step.as_ref().filter(|_| taken > min) {
        let missing = (min.units() - taken.units()).checked_rem_euclid(amount(step).units())?;
        taken = Quantity::from_bytes(taken.units().checked_add(missing)?);
    }
    range
        .max
        .as_ref()
        .is_none_or(|max| taken <= amount(max))
        .then_some(taken)
}
