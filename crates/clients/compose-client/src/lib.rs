//! Reads, builds and takes over compose projects on a client's machine.
//!
//! `pontoon-compose` turns files into objects, and has no effects. This crate gives it the files,
//! asks the cluster and runs Docker.
//!
//! Invariants:
//! - it parses no flags, and what it has to say goes through a `Frontend`;
//! - a confined session sees no file, variable or program of this machine.

mod error;
mod frontend;
mod limits;
mod project;

#[doc(hidden)]
pub mod internal {
    pub use crate::error::ComposeError;
    pub use crate::frontend::{Frontend, FrontendError, ImageSource};
    pub use crate::project::images::ImageLookup;
    pub use crate::project::move_in::MoveInOptions;
    pub use crate::project::services::{FileSearch, Sources};
    pub use crate::project::tags::BuildPolicy;
    pub use crate::project::{Project, ProjectOptions, is_compose, read as read_project};

    pub mod data_loss {
        pub use crate::project::data_loss::{read_and_warn, warn};
    }
}
