//! Rules for this repository: its layers, subjects, links, builds and suggested commands.

mod builds;
mod internal;
pub(crate) mod layers;
mod links;
mod sources;
mod subjects;
mod suggestions;
mod untyped;
