//! Backups in restic's repository format. No other crate uses `rustic_core`.
//!
//! A repository is a set of files that never change. [`Store`] is the port to them. Everything here
//! blocks, so it runs on a thread of its own.

mod store;

pub use store::{FileKind, Store, StoreError};
