//! What Pontoon's other crates use. It may change in any release.

mod failure;
mod format;
mod keys;
pub mod limits;
mod mailbox;
mod protocol;
pub mod testing;
pub mod updater;

pub use failure::Failure;
pub use format::{Header, Manifest, architecture, is_older};
pub use mailbox::{DEFAULT_DIRECTORY, Mailbox, Upload};
pub use protocol::{Action, Order, Outcome, Phase, Status};
