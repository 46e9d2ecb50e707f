//! What Pontoon's other crates need of this one. It may change in any release.

pub mod compose_versions {
    pub use crate::compose_versions::*;
}
pub mod endpoints {
    pub use crate::endpoints::*;
}
pub mod external_ips {
    pub use crate::traffic::external_ips::*;
}
pub mod folder {
    pub use crate::admission::folder::*;
}
pub mod image_name {
    pub use crate::image_name::*;
}
pub mod members {
    pub use crate::members::*;
}
pub mod memory {
    pub use crate::memory::*;
}
pub mod namespaces {
    pub use crate::namespaces::*;
}
pub mod operation {
    pub use crate::volumes::operation::*;
}
pub mod prefetch {
    pub use crate::prefetch::*;
}
pub mod replication {
    pub use crate::volumes::replication::*;
}
pub mod reserved_ports {
    pub use crate::traffic::reserved_ports::*;
}
pub mod restored {
    pub use crate::restore::store::*;
}
pub mod scratch {
    pub use crate::restore::scratch::*;
}
pub mod trial {
    pub use crate::restore::trial::*;
}

pub use crate::admission::client_events::is_altered_event;
pub use crate::admission::pod_security::allows_host_ports;
pub use crate::history::pending::cancel_deletion;
pub use crate::history::runs::{latest_runs, runs_since};
pub use crate::history::{difference::Difference, kind_name, relations::relations};
pub use crate::labels::{has_label, label};
pub use crate::quota::rules::Quota;
pub use crate::target::{core_target, key_target};
pub use crate::unreadable::{find_readable, readable};
pub use crate::volumes::USED_BYTES;
pub use crate::volumes::inventory::{Data, data_on};
pub use crate::volumes::retention::Retention;
pub use crate::write::own::OwnStore;
pub use pontoon_types::internal::container_dns;
