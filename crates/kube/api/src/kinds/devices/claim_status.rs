//! The status of a claim: its allocation, its consumers, and what drivers say of its devices.

use super::{requests, rules};
use crate::device_claim::{allocation, consumers, results};
use crate::kinds::checks::Checks as _;
use crate::kinds::conditions;
use crate::kinds::pod::placement::required_nodes;
use crate::kinds::storage::driver_name;
use crate::limits::{CLAIM_CONFIGS, CLAIM_CONSUMERS, CLAIM_DEVICES};
use crate::validation::{self, Errors, Path};
use k8s_openapi::api::resource::v1::{
    AllocatedDeviceStatus, AllocationResult, NetworkDeviceData, ResourceClaim, ResourceClaimSpec,
};

/// Kubernetes' limits.
const CONDITIONS: usize = 8;
const ADDRESSES: usize = 16;
const INTERFACE_BYTES: usize = 256;
const HARDWARE_ADDRESS_BYTES: usize = 128;

/// Whoever deallocates need not know what drivers have reported.
pub(super) fn drop_deallocated(claim: &mut ResourceClaim, old: &ResourceClaim) {
    let status = claim.status.get_or_insert_default();
    if let Some(devices) = &mut status.devices {
        devices.retain(|it| has(status.allocation.as_ref(), it) || !has(allocation(old), it));
    }
    status.devices.take_if(|it| it.is_empty());
}

pub(super) fn validate(new: &ResourceClaim, old: &ResourceClaim, errors: &mut Errors) {
    let (all, field) = (consumers(new), Path::new("status.reservedFor"));
    rules::set(
        Some(all),
        CLAIM_CONSUMERS,
        &field,
        errors,
        |it, path, errors| {
            for (name, value) in [
                ("resource", &it.resource),
                ("name", &it.name),
                ("uid", &it.uid),
            ] {
                errors.require_text(&path.child(name), value);
            }
            it.uid.clone()
        },
    );
    if !all.is_empty() && allocation(new).is_none() {
        errors.forbidden(&field, "needs status.allocation");
    } else if old.metadata.deletion_timestamp.is_some()
        && all.iter().any(|it| !consumers(old).contains(it))
    {
        errors.forbidden(
            &field,
            "a claim that is being deleted takes no new consumers",
        );
    }
    let all = new.status.as_ref().and_then(|it| it.devices.as_deref());
    let field = Path::new("status.devices");
    rules::set(all, usize::MAX, &field, errors, |it, path, errors| {
        if !has(allocation(new), it) {
            errors.invalid(path, &it.device, "is not allocated to this claim");
        }
        report(it, path, errors);
        (
            [&it.driver, &it.pool, &it.device].map(String::clone),
            it.share_id.clone(),
        )
    });
    let field = Path::new("status.allocation");
    match (allocation(new), allocation(old)) {
        (Some(is), Some(was)) => validation::immutable(errors, &field, is, was),
        (Some(is), None) => allocated(is, &new.spec, &field, errors),
        (None, _) => {}
    }
}

fn has(allocation: Option<&AllocationResult>, status: &AllocatedDeviceStatus) -> bool {
    let meant = (
        &status.driver,
        &status.pool,
        &status.device,
        &status.share_id,
    );
    results(allocation)
        .iter()
        .take(CLAIM_DEVICES)
        .any(|it| (&it.driver, &it.pool, &it.device, &it.share_id) == meant)
}

fn allocated(
    given: &AllocationResult,
    spec: &ResourceClaimSpec,
    path: &Path<'_>,
    errors: &mut Errors,
) {
    if let Some(selector) = &given.node_selector {
        required_nodes(selector, &path.child("nodeSelector"), errors);
    }
    let Some(devices) = &given.devices else {
        return;
    };
    let (all, field) = (devices.results.as_deref(), path.child("devices.results"));
    rules::list(all, CLAIM_DEVICES, &field, errors, |it, path, errors| {
        requests::reference(spec, &it.request, &path.child("request"), errors);
        identity(
            [&it.driver, &it.pool, &it.device],
            it.share_id.as_deref(),
            path,
            errors,
        );
        let failed = it.binding_failure_conditions.as_deref();
        rules::binding_conditions(it.binding_conditions.as_deref(), failed, path, errors);
    });
    let (all, field) = (devices.config.as_deref(), path.child("devices.config"));
    rules::list(all, CLAIM_CONFIGS, &field, errors, |it, path, errors| {
        let sources = ["FromClaim", "FromClass"];
        errors.require_choice(&path.child("source"), &it.source, &sources);
        requests::references(spec, it.requests.as_deref(), path, errors);
        rules::opaque(it.opaque.as_ref(), path, errors);
    });
}

fn identity(
    [driver, pool, device]: [&str; 3],
    share: Option<&str>,
    path: &Path<'_>,
    errors: &mut Errors,
) {
    driver_name(driver, &path.child("driver"), errors);
    rules::pool_name(pool, &path.child("pool"), errors);
    rules::label(device, &path.child("device"), errors);
    let is_uuid = |text: &str| {
        text.split('-').map(str::len).eq([8, 4, 4, 4, 12])
            && text
                .chars()
                .all(|it| matches!(it, '0'..='9' | 'a'..='f' | '-'))
    };
    if let Some(share) = share.filter(|it| !is_uuid(it)) {
        errors.invalid(
            &path.child("shareID"),
            share,
            "must be a UUID in lower case",
        );
    }
}

fn report(it: &AllocatedDeviceStatus, path: &Path<'_>, errors: &mut Errors) {
    identity(
        [&it.driver, &it.pool, &it.device],
        it.share_id.as_deref(),
        path,
        errors,
    );
    let (all, field) = (
        it.conditions.as_deref().unwrap_or_default(),
        path.child("conditions"),
    );
    errors.check_count(&field, all.len(), CONDITIONS);
    conditions::validate_at(all, &field, errors);
    if let Some(data) = &it.data {
        rules::driver_data(&data.0, &path.child("data"), errors);
    }
    if let Some(data) = &it.network_data {
        network(data, &path.child("networkData"), errors);
    }
}

fn network(data: &NetworkDeviceData, path: &Path<'_>, errors: &mut Errors) {
    for (field, text, most) in [
        ("interfaceName", &data.interface_name, INTERFACE_BYTES),
        (
            "hardwareAddress",
            &data.hardware_address,
            HARDWARE_ADDRESS_BYTES,
        ),
    ] {
        rules::length(text.as_deref(), most, &path.child(field), errors);
    }
    let (all, field) = (data.ips.as_deref(), path.child("ips"));
    rules::set(all, ADDRESSES, &field, errors, |text, path, errors| {
        if !text
            .parse::<ipnet::IpNet>()
            .is_ok_and(|it| it.to_string() == *text)
        {
            let detail =
                "must be an address with a prefix length in canonical form, such as 10.9.8.7/24";
            errors.invalid(path, text, detail);
        }
        text.clone()
    });
}
