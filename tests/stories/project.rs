//! Rules for this repository: its layers, subjects, links and builds.

mod builds;
mod internal;
pub(crate) mod layers;
mod links;
mod sources;
mod subjects;
mod untyped;
