//! Rules for this repository: its layers, links and builds.

mod builds;
pub(crate) mod layers;
mod links;
mod subjects;
