//! What servers, nodes and clients share of Kubernetes: names, revisions, quantities, selectors and
//! decoders. It is pure.
//!
//! The rules of kinds are in `pontoon_api`, so that a change of them rebuilds neither the store nor
//! the node. The paths of this crate are internal. `pontoon_api` exports its released items.
#![cfg_attr(
    not(test),
    deny(
        clippy::disallowed_macros,
        clippy::disallowed_methods,
        clippy::disallowed_types
    )
)]

#[doc(hidden)]
mod alerts;
#[doc(hidden)]
mod changes;
#[doc(hidden)]
mod command;
#[doc(hidden)]
mod compose;
#[doc(hidden)]
mod conditions;
pub mod decode;
#[doc(hidden)]
mod duration;
#[doc(hidden)]
pub mod internal;
pub mod limits;
#[doc(hidden)]
mod maintenance;
pub mod name;
pub mod node_features;
pub mod pod;
pub mod pod_metadata;
pub mod pool;
#[doc(hidden)]
mod public_address;
pub mod quantity;
#[doc(hidden)]
mod reports;
pub mod reservations;
mod resource;
pub mod revision;
#[doc(hidden)]
mod scratch;
pub mod selector;
#[doc(hidden)]
mod signals;
pub mod sleep;
pub mod text;
#[doc(hidden)]
mod traffic;
pub mod usage;
pub mod validation;
#[doc(hidden)]
mod version;
pub mod volume;

pub use name::{NodeName, PodUid};
pub use resource::Resource;
pub use revision::{Revision, Term};
