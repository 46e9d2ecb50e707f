//! For Pontoon's own crates.

pub mod pod_addresses {
    pub use crate::pod_addresses::*;
}
