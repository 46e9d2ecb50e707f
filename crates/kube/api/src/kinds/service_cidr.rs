//! ServiceCIDR: a range from which services get their cluster addresses.

use super::typed::{Definition, spec_and_status};
use crate::kind::{Column, Descriptor, Part, Subresource};
use crate::kinds::checks::Checks as _;
use crate::validation::{self, Errors, Path, format};
use k8s_openapi::api::networking::v1::ServiceCIDR;
use serde_json::Value;

pub(super) struct ServiceCidrs;

static DESCRIPTOR: Descriptor = Descriptor {
    subresources: &[Subresource::status("ServiceCIDR")],
    columns: &[
        Column::NAME,
        Column::text("CIDRs", "Its ranges."),
        Column::AGE,
    ],
    ..Descriptor::of::<ServiceCIDR>("servicecidr")
};

impl Definition for ServiceCidrs {
    type Object = ServiceCIDR;
    const STATUS_KEEPS_METADATA: bool = true;

    const DESCRIPTOR: &'static Descriptor = &DESCRIPTOR;

    fn default(object: &mut ServiceCIDR) {
        object.status.get_or_insert_default();
    }

    spec_and_status!();

    fn validate(object: &ServiceCIDR, errors: &mut Errors) {
        let (path, all) = (Path::new("spec.cidrs"), cidrs(object));
        match all {
            [] => errors.required(&path, "give a range such as 10.97.0.0/16"),
            [_] => {}
            [one, other] if one.contains(':') != other.contains(':') => {}
            _ => {
                return errors.invalid(&path, all, "may have one range of IPv4 and one of IPv6");
            }
        }
        errors.check_formats(&path, all, format::cidr);
    }

    /// A range of the other family may be added.
    fn validate_update(new: &ServiceCIDR, old: &ServiceCIDR, _: Part, errors: &mut Errors) {
        let (path, new, old) = (Path::new("spec.cidrs"), cidrs(new), cidrs(old));
        if new.len() < old.len() {
            return validation::immutable(errors, &path, &new, &old);
        }
        for (index, (new, old)) in new.iter().zip(old).enumerate() {
            validation::immutable(errors, &path.index(index), new, old);
        }
    }

    fn warnings(object: &ServiceCIDR) -> Vec<String> {
        let of_ipv6 = cidrs(object).iter().filter(|cidr| cidr.contains(':'));
        of_ipv6
            .map(|cidr| {
                format!("spec.cidrs: services get IPv4 addresses only; {cidr} has no effect")
            })
            .collect()
    }

    fn cells(object: &ServiceCIDR) -> Vec<Value> {
        vec![cidrs(object).join(",").into()]
    }
}

fn cidrs(object: &ServiceCIDR) -> &[String] {
    object
        .spec
        .as_ref()
        .and_then(|spec| spec.cidrs.as_deref())
        .unwrap_or_default()
}
