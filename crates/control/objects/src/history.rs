//! The history of what people changed, and its inverse
//! ([ADR 29](../../../../docs/adr/0029-history-is-a-journal-beside-the-objects.md)).
//!
//! A [`Draft`](crate::Draft) asks [`pontoon_state::journal`] to record a person's writes. The
//! entries of one run of a tool form a [`Run`], which users know as a change. [`Undo`] plans its
//! inverse, and drafts that as ordinary writes of the caller.
//!
//! Invariants:
//! - what the caller may not read is in no answer;
//! - an undo is planned from the present, so doing it twice changes nothing more.

mod attribution;
mod cascade;
mod compat;
mod credentials;
pub(crate) mod difference;
mod lineage;
mod past;
pub(crate) mod pending;
pub(crate) mod relations;
mod revive;
pub(crate) mod runs;
mod steps;
mod subjects;
mod switch;
mod write;

pub use attribution::Attribution;
pub(crate) use attribution::Recording;
#[allow(deprecated)]
pub use compat::{latest, objects_at};
pub use past::{between, created, walk_at};
pub use runs::{Run, run_at};
pub use steps::{Conflicts, Deed, Step};
pub use subjects::Undo;
pub use write::{Outcome, Reversal};

use pontoon_custom::definitions::built_in;
use pontoon_state::Key;

/// Whether the caller may read an object as it was at a time, in milliseconds since 1970.
pub type Sees<'a> = &'a dyn Fn(&Key, i64) -> bool;

/// An object's type as messages name it: `deployment.apps`. Without its definition, a custom kind
/// is called by its plural.
#[must_use]
pub fn type_name(catalogue: &crate::Catalogue, resource: &str) -> String {
    match (
        kind_name(catalogue, resource).map(str::to_lowercase),
        resource.split_once('.'),
    ) {
        (None, _) => resource.to_owned(),
        (Some(kind), None) => kind,
        (Some(kind), Some((_, group))) => format!("{kind}.{group}"),
    }
}

/// Such as `Deployment`. `None` for a custom kind without its definition.
#[doc(hidden)]
#[must_use]
pub fn kind_name<'a>(catalogue: &'a crate::Catalogue, resource: &str) -> Option<&'a str> {
    let (plural, group) = resource.split_once('.').unwrap_or((resource, ""));
    let mut known = built_in().map(|kind| kind.descriptor());
    match known.find(|kind| (kind.plural, kind.group) == (plural, group)) {
        Some(found) => Some(found.kind),
        None => catalogue.definition(resource).map(|it| &*it.wanted.kind),
    }
}
