//! What ServiceCIDR and IPAddress objects mean for the addresses of services.

use crate::labels::has_label;
use ipnet::Ipv4Net;
use k8s_openapi::api::networking::v1::{IPAddress, ServiceCIDR};
use pontoon_api::{Resource as _, claim};
use pontoon_state::{Key, Object, View};
use std::net::Ipv4Addr;

/// The resource of ServiceCIDR objects.
pub const CIDRS: &str = ServiceCIDR::RESOURCE;
/// The resource of IPAddress objects.
pub const ADDRESSES: &str = IPAddress::RESOURCE;
/// The label, and its value, of IPAddress objects that show the address of a service.
pub const MANAGED: (&str, &str) = ("ipaddress.kubernetes.io/managed-by", "ipallocator.k8s.io");

/// Whether an IPAddress only shows the address of a service.
#[must_use]
pub fn is_managed(address: &Object) -> bool {
    has_label(&address.meta, MANAGED.0, MANAGED.1)
}

/// The service address that a key claims, if it does.
#[must_use]
pub fn claimed(key: &Key) -> Option<Ipv4Addr> {
    let name = (&*key.resource == claim::RESOURCE).then_some(&key.name)?;
    name.strip_prefix(claim::address_claim("").as_str())?
        .parse()
        .ok()
}

/// Whether a service has an address of this ServiceCIDR that no open one has.
#[must_use]
pub fn is_needed(view: &View, cidr: &Object) -> bool {
    let Some(range) = range_of(cidr) else {
        return false;
    };
    let others: Vec<Ipv4Net> = open(view).collect();
    let mut addresses = view
        .list(claim::RESOURCE, None)
        .filter_map(|claim| claimed(&claim.key));
    addresses.any(|address| has(range, address) && !others.iter().any(|other| has(*other, address)))
}

/// Whether a new service can ask for this address: no service has it, and nobody has reserved it.
#[must_use]
pub fn is_free(view: &View, address: &str) -> bool {
    super::holder(view, &claim::address_claim(address)).is_none() && !is_reserved(view, address)
}

/// The ranges of the ServiceCIDR objects that are not being deleted.
pub(super) fn open(view: &View) -> impl Iterator<Item = Ipv4Net> {
    view.list(CIDRS, None)
        .filter(|cidr| !cidr.meta.deleting)
        .filter_map(|cidr| range_of(cidr))
}

/// Whether a service may have this address of a range.
pub(super) fn has(range: Ipv4Net, address: Ipv4Addr) -> bool {
    range.network() < address && address < range.broadcast()
}

/// Whether somebody has made an IPAddress to keep services from an address.
pub(super) fn is_reserved(view: &View, address: &str) -> bool {
    view.get(&Key::new(ADDRESSES, "", address))
        .is_some_and(|found| !is_managed(found))
}

fn range_of(cidr: &Object) -> Option<Ipv4Net> {
    let cidrs = cidr.content::<ServiceCIDR>().ok()?.spec?.cidrs?;
    cidrs.iter().find_map(|text| text.parse().ok())
}
