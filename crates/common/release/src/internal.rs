//! What Pontoon's other crates use. It may change in any release.

pub mod limits {
    pub use crate::limits::*;
}
pub mod testing {
    pub use crate::testing::*;
}
pub mod updater {
    pub use crate::updater::*;
}

pub use crate::failure::Failure;
pub use crate::format::{Header, Manifest, architecture, is_older};
pub use crate::mailbox::{DEFAULT_DIRECTORY, Mailbox, Upload};
pub use crate::protocol::{Action, Order, Outcome, Phase, Status};
