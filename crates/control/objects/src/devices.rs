//! Dynamic resource allocation: which devices there are, and which of them claims hold.
//!
//! Invariant: no write gives a claim a device, or a part of one, that other claims hold. The
//! [`Draft`](crate::Draft) checks that for every writer (`write/allocation.rs`).

mod inventory;
mod selector;
mod usage;

use crate::labels::has_label;
use k8s_openapi::api::core::v1::Namespace;
use k8s_openapi::apimachinery::pkg::api::resource;
use pontoon_api::quantity::Quantity;
use pontoon_state::View;

pub use inventory::{DeviceId, Inventory, Offered, Pool};
pub use selector::Selector;
pub use usage::{Holding, Usage};

/// The label of a namespace whose claims may reach devices that others use.
pub const ADMIN_ACCESS: &str = "resource.kubernetes.io/admin-access";

/// Whether a namespace has [`ADMIN_ACCESS`].
#[must_use]
pub fn allows_admin_access(view: &View, namespace: &str) -> bool {
    let found = view.of::<Namespace>().find("", namespace);
    found.is_some_and(|it| has_label(it.meta(), ADMIN_ACCESS, "true"))
}

/// A stored amount. Validation accepts negative ones, which must not make room: they count as zero.
#[must_use]
pub fn amount(stored: &resource::Quantity) -> Quantity {
    stored
        .0
        .parse()
        .unwrap_or(Quantity::ZERO)
        .max(Quantity::ZERO)
}
