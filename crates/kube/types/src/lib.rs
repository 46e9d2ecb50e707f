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

pub mod decode;
#[doc(hidden)]
pub mod internal;
pub mod limits;
pub mod name;
pub mod node_features;
pub mod pod;
pub mod pod_metadata;
pub mod pool;
pub mod quantity;
pub mod reservations;
mod resource;
pub mod revision;
pub mod selector;
pub mod sleep;
pub mod text;
pub mod usage;
pub mod validation;
pub mod volume;

pub use name::{NodeName, PodUid};
pub use resource::Resource;
pub use revision::{Revision, Term};
