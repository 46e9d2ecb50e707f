//! Turns files of the Compose specification into manifests.
//!
//! [`load`] gives the merged [`Model`], and [`render`] its objects. The crate is pure: files and
//! variables come through [`Machine`].
//!
//! Invariants:
//! - each key of a service is translated, warned about or refused, with its file and line;
//! - a protection without a counterpart is refused;
//! - whatever expands is paid for first, from a budget that follows the size of the files;
//! - the same input gives the same objects.
#![cfg_attr(
    not(test),
    deny(
        clippy::disallowed_macros,
        clippy::disallowed_methods,
        clippy::disallowed_types
    )
)]

mod budget;
mod dotenv;
mod footprint;
mod image;
mod limits;
mod long_form;
mod machine;
mod merge;
mod model;
mod named_volumes;
mod neighbours;
mod node;
mod object;
mod port_nodes;
mod render;
mod resume;
mod running;
mod runtime_nodes;
mod secret_versions;
mod service_state;
mod stored;
#[cfg(test)]
mod tests;
mod units;
mod variables;
mod volume_nodes;
mod yaml;

/// What the command needs, and no release promises.
#[doc(hidden)]
pub mod internal {
    pub use crate::footprint::{DataMount, Footprint, PublishedPort, ServiceFootprint};
    pub use crate::image::{IMAGE_CHECKS, ImageConfig, ImageHealthcheck, last::recall_images};
    pub use crate::image::{ImageUse, image_uses, recorded_images, unchecked_services};
    pub use crate::machine::FileAccess;
    pub use crate::model::one_off::{ONE_OFF_LABEL, OneOff, OneOffObjects};
    pub use crate::model::services::{
        ServiceGraph, is_unused, service_of, service_selector, used_by,
    };
    pub use crate::model::{CommandChoices, discovery::find_files, own_volumes::OwnVolumes};
    pub use crate::port_nodes::PortNodes;
    pub use crate::render::have_one_source;
    pub use crate::resume::Rerun;
    pub use crate::running::{built_repository, tagged_services};
    pub use crate::secret_versions::SecretVersions;
    pub use crate::service_state::{
        Health, ServiceState, renewal_patch, restart_patch, start_patch, stop_patch,
    };
    pub use crate::stored::{ContainerData, StoredProject};
}

pub use machine::{Entry, Machine};
pub use model::{Choices, Model, load};
pub use node::{Place, Remark};
pub use render::{Build, Manifests, PROJECT_LABEL, Target, render};
pub use running::built_images;
pub use yaml::is_compose;
