//! What the cluster knows of objects beyond their kinds: which kinds there are, who may do what,
//! and the one way to write an object.
//!
//! It reads a [`View`](pontoon_state::View), and has no clock, file or socket. The store, webhooks
//! and random numbers come in through ports.
//!
//! Invariants:
//! - verbs, controllers and nodes write objects through a [`Draft`];
//! - every write is conditional on the object that it was made from;
//! - time and random choices are fixed for a request, so a write that is made again asks the same
//!   questions.
#![cfg_attr(
    not(test),
    deny(
        clippy::disallowed_macros,
        clippy::disallowed_methods,
        clippy::disallowed_types
    )
)]

pub mod admission;
mod catalogue;
pub mod certificates;
mod choices;
mod compat;
#[doc(hidden)]
mod compose_versions;
pub mod devices;
pub mod disruption;
#[doc(hidden)]
mod endpoints;
mod error;
pub mod fields;
pub mod history;
#[doc(hidden)]
mod image_name;
#[doc(hidden)]
pub mod internal;
pub mod json;
#[doc(hidden)]
mod labels;
pub mod limits;
#[doc(hidden)]
mod members;
#[doc(hidden)]
mod memory;
#[doc(hidden)]
mod namespaces;
pub mod node_restriction;
pub mod notes;
mod outline;
pub mod pools;
#[doc(hidden)]
mod prefetch;
pub mod quota;
pub mod rbac;
pub mod references;
mod request;
pub mod respond;
mod restore;
pub mod routing;
pub mod scale;
pub mod services;
pub mod show;
pub mod sleep;
pub mod start_order;
pub mod summaries;
mod target;
#[cfg(test)]
mod tests;
pub mod traffic;
mod typed;
mod unreadable;
pub mod volumes;
mod webhooks;
pub mod write;
mod writer;

pub use admission::{Operation, Review};
pub use catalogue::{Catalogue, Foreseen};
pub use compat::access;
pub use error::{Cause, VerbError};
pub use request::{Origin, Request, User};
pub use target::{ResourceName, Target};
pub use webhooks::{Answer, NoWebhooks, Question, Webhooks};
pub use write::{Draft, Drafted, Effect, Stop};
pub use writer::{Done, Start, Writer};
