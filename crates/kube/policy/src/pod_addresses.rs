//! The setting that closes the addresses of pods and services to machines outside the cluster.

/// A label of the namespace `kube-system`. Without it the addresses are open.
pub const LABEL: &str = "pontoon/pod-addresses";
/// The label's value in a new cluster.
pub const CLOSED: &str = "closed";
/// Its other value.
pub const OPEN: &str = "open";
/// Has the key [`CLOSED`] while they are closed, and then each range of a ServiceCIDR as a key.
pub const TOPIC: &str = "pod-addresses";
