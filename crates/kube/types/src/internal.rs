//! What other crates of Pontoon need, and no release promises.

pub mod changes {
    pub use crate::changes::*;
}
pub mod compose_feature {
    pub use crate::compose::{NAME, covers};
}
pub mod conditions {
    pub use crate::conditions::*;
}
pub mod container_dns {
    pub use crate::compose::container_dns::*;
}
pub mod container_options {
    pub use crate::compose::container_options::*;
}
pub mod duration {
    pub use crate::duration::*;
}
pub mod public_address {
    pub use crate::public_address::*;
}
pub mod reports {
    pub use crate::reports::*;
}
pub mod restart {
    pub use crate::compose::restart::*;
}
pub mod scratch {
    pub use crate::scratch::*;
}
pub mod signals {
    pub use crate::signals::*;
}
pub mod traffic {
    pub use crate::traffic::*;
}
pub mod version {
    pub use crate::version::*;
}
pub mod volume_annotations {
    pub use crate::compose::volume_annotations::*;
}

pub use crate::alerts::ACKNOWLEDGED;
pub use crate::command::Command;
pub use crate::decode::pasted::{PASTED_BYTES, check_pasted, memory_of};
pub use crate::decode::stored::RESERVED_KEY;
pub use crate::maintenance::CORDONED_BY;
pub use crate::node_features::NODE_PREFETCHES;
pub use crate::resource::STORED_NAMES;
pub use crate::suggest;
pub use crate::text::COLOUR_CODE;
pub use crate::validation::format::domain_and_path;
