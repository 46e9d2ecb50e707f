//! The annotations that servers and agents before 0.3.0 ignore. Compose services rely on them.

#[doc(hidden)]
pub(crate) mod container_dns;
#[doc(hidden)]
pub(crate) mod container_options;
#[doc(hidden)]
pub(crate) mod restart;
#[doc(hidden)]
pub(crate) mod volume_annotations;

use crate::traffic;

/// In a Node's `declaredFeatures`: its agent knows all of them.
pub const NAME: &str = "ComposeAnnotations";

const KEYS: &[&str] = &[
    container_dns::LINKS,
    container_dns::NAMES,
    container_dns::NODE_ALIASES,
    container_dns::SERVERS,
    restart::RESTART,
    restart::SERVICE_VARIABLES,
    restart::START_PERIOD,
    traffic::ALL_PORTS,
    traffic::EVERY_NODE,
    traffic::NETWORK_OF,
    traffic::PREFER_READY,
    traffic::SHARE_NETWORK,
    volume_annotations::ENFORCED_SIZE,
    volume_annotations::FILE_OWNERS,
    volume_annotations::REPLICA_VOLUMES,
];

/// Whether an annotation is one of them.
#[must_use]
pub fn covers(key: &str) -> bool {
    KEYS.contains(&key) || container_options::KEYS.contains(&key)
}
