//! The released paths of modules that have other names.

/// [`crate::rbac`], [`crate::certificates`] and [`crate::node_restriction`] under one name.
pub mod access {
    pub use crate::certificates::{self, Issuer, trust_bundle};
    pub use crate::node_restriction as nodes;
    pub use crate::rbac::*;
}
