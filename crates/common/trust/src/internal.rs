//! What other crates of Pontoon need, and no release promises.

pub use crate::provider::provider;
