//! Rules for this repository: its layers, subjects, links, manual, builds and suggested commands.

mod builds;
mod internal;
pub(crate) mod layers;
mod links;
mod manual;
mod sources;
mod subjects;
mod suggestions;
mod untyped;
