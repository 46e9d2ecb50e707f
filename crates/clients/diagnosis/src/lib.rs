//! Turns objects, events and observations into findings: what is wrong, why, on which evidence, and
//! what to do next.
//!
//! The crate is pure. A judgement reads a [`Snapshot`]. If the snapshot lacks something, the
//! judgement gives [`Query`]s instead of a result. The caller answers them and asks again, so it
//! needs to know nothing about kinds.
//!
//! Invariants:
//! - an object is called well only if everything that its judgement asked for was answered;
//! - a command in a finding has no placeholder, and names its namespace;
//! - rules read typed objects and give codes, and only `wording` has sentences;
//! - no verdict rests on an Event that a client wrote;
//! - objects of any shape are judged without a panic.
#![cfg_attr(
    not(test),
    deny(
        clippy::disallowed_macros,
        clippy::disallowed_methods,
        clippy::disallowed_types
    )
)]

pub mod alerts;
pub mod backups;
pub mod decode;
pub mod events;
pub mod fields;
pub mod node;
pub mod rights;
pub mod rollout;
pub mod wait;

mod acknowledgement;
mod autoscaler;
mod batch;
mod changes;
mod claim;
mod collection;
mod command;
mod compat;
mod diagnose;
mod dns_presence;
mod finding;
mod folders;
mod kinds;
mod limits;
mod listeners;
mod log_line;
mod lookup;
mod maintenance;
mod notes;
mod object;
mod pod;
mod pod_sources;
mod pools;
mod public_dns;
mod recreate;
mod replication;
mod rootless;
mod routing;
mod sample;
mod service;
mod signals;
mod sleep;
mod snapshot;
mod survey;
mod upstream;
mod urgency;
mod verdict;
mod wording;
mod workload;

use pontoon_types::internal::reports;

#[allow(deprecated)]
pub use compat::{
    Answer, Snapshot,
    text::{Finding, Survey, Unchecked},
};
pub use finding::{Health, Subject};
pub use listeners::Listener;
pub use sample::Sample;
pub use snapshot::Query;

/// Findings as codes with fields. It may change in any release.
#[doc(hidden)]
pub mod internal {
    /// The ConfigMap in which an administrator names the cluster.
    pub mod cluster_name {
        pub use crate::alerts::cluster_name::{KEY, NAME, NAMESPACE, parse};
    }
    /// The replication of volumes, for clients that show it or wait for it.
    pub mod replication {
        pub use crate::replication::{current, is_replicated, summary};
    }
    pub use crate::alerts::shares::{alerts_in_turns, summarize_alerts};
    pub use crate::alerts::tracker::{AlertTracker, AlertUpdate, OpenAlert};
    pub use crate::{
        acknowledgement::Acknowledgements,
        changes::{Action, Change, ChangedObject, Inquiry},
        command::Command,
        dns_presence::DnsPresence,
        finding::{Acknowledgement, Finding, Level, Next, Unchecked},
        kinds::{CUSTOM_RESOURCES, KEYS_ONLY},
        node::NodeHealth,
        object::Object,
        snapshot::{Answer, Snapshot},
        survey::Survey,
        wait::progress::Progress,
        wording::*,
    };
    pub use pontoon_types::internal::suggest;
}

#[cfg(test)]
mod tests;
