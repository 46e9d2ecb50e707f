//! Knows who has an image, and decides who gets it (ADR 50). No layer passes here.
//!
//! It reaches nodes only through the port `Nodes`. All its items are internal, and may change in any
//! release.

mod fleet;
mod inspect;
mod limits;
mod loaded;
mod nodes;
mod pins;
mod pulled;
mod records;
mod sharing;
mod stand_in;

#[doc(hidden)]
pub mod internal {
    pub use crate::inspect::inspect_image;
    pub use crate::nodes::{NodeError, Nodes};
    pub use crate::sharing::{Images, share_loaded, withdraw_loaded};
}
