//! Signed releases, and the updater that installs them on one machine.
//!
//! A server or an agent leaves orders in a mailbox. The updater runs as root and trusts only the keys
//! on its machine. This crate knows nothing of clusters, and all its calls block.

#[doc(hidden)]
mod failure;
#[doc(hidden)]
mod format;
#[doc(hidden)]
pub mod internal;
#[doc(hidden)]
mod keys;
#[doc(hidden)]
mod limits;
#[doc(hidden)]
mod mailbox;
#[doc(hidden)]
mod protocol;
#[doc(hidden)]
mod testing;
#[doc(hidden)]
mod updater;
