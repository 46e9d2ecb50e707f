//! Rules for this repository: its layers, links and builds.

pub(crate) mod layers;
mod links;
