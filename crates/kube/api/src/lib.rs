//! The objects of Kubernetes as Pontoon knows them: kinds, names, revisions, selectors, defaults,
//! validation, patches, and the texts of a `Status`.
//!
//! It is pure: no clock, no random numbers, no files, no sockets. The caller passes in times, uids
//! and generated names. This crate does not know how an object is stored or sent.
//!
//! Invariants:
//! - [`kinds`] is the only list of stored kinds, and [`reviews`] of the others: other code finds
//!   kinds there;
//! - setting defaults twice gives the same result as once;
//! - validation reports all errors at once.
#![cfg_attr(
    not(test),
    deny(
        clippy::disallowed_macros,
        clippy::disallowed_methods,
        clippy::disallowed_types
    )
)]

pub mod admission;
pub mod batch;
mod body;
pub mod claim;
pub mod decode;
pub mod deletion;
pub mod device_claim;
pub mod flow_control;
pub mod forecast;
#[doc(hidden)]
pub mod internal;
pub mod jsonpath;
pub mod kind;
pub mod kinds;
pub mod manifest;
mod overwrite;
pub mod patch;
pub mod pretty;
mod protobuf;
pub mod recorder;
pub mod reviews;
pub mod rollout;
pub mod schema;
pub mod start_order;
pub mod status;
#[doc(hidden)]
mod surge;
pub mod usage;

pub use body::{Body, Decoded, Validated};
pub use kind::{Admitted, Behaviour, Column, Descriptor, Kind, KindRef, Part, Scope, Verb};
pub use name::{NodeName, PodUid};
pub use pontoon_types::{
    Resource, limits, name, node_features, pod, pod_metadata, pool, quantity, reservations,
    revision, selector, sleep, text, validation, volume,
};
pub use revision::{Revision, Term};
pub use validation::{FieldError, FieldErrorKind};
