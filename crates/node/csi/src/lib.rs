//! The Container Storage Interface: the calls that a node makes to a driver, and the notes that it
//! exchanges with servers for them. The crate keeps no state and touches no volume.

mod call;
pub mod limits;
pub mod local;
pub mod notes;
mod plugin;

pub use call::CallError;
pub use plugin::{Introduction, Plugin, PodMount, Usage, answer_registration};

#[allow(clippy::all, unused_qualifications, reason = "generated")]
mod messages {
    tonic::include_proto!("csi.v1");
    tonic::include_proto!("pluginregistration");
}

/// Another name of [`PodMount`], for programs that use it.
#[deprecated = "use `PodMount`"]
pub type Place = PodMount;
