//! Signed releases, and the updater that installs them on one machine.
//!
//! A server or an agent leaves orders in a mailbox. The updater runs as root and trusts only the keys
//! on its machine. This crate knows nothing of clusters, and all its calls block.

#[doc(hidden)]
pub mod internal;
