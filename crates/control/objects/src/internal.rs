//! What Pontoon's other crates need of this one. It may change in any release.

pub mod compose_versions;
pub mod external_ips;
pub mod folder;
pub mod image_name;
pub mod memory;
pub mod namespaces;
pub mod prefetch;
pub mod replication;
pub mod reserved_ports;
pub mod restored;
pub mod scratch;
pub mod trial;

pub use crate::admission::client_events::is_altered_event;
pub use crate::admission::pod_security::allows_host_ports;
pub use crate::history::runs::{latest_runs, runs_since};
pub use crate::history::{difference::Difference, kind_name, relations::relations};
pub use crate::quota::rules::Quota;
pub use crate::target::{core_target, key_target};
pub use crate::unreadable::readable;
pub use crate::write::own::OwnStore;

/// The annotation of a volume that has released its unused disk space for a restore: about what it
/// still takes.
pub const USED_BYTES: &str = "pontoon/used-bytes";
