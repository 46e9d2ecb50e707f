//! What people tell the cluster about its alerts.

/// The annotation that `pontoon ack` writes.
pub const ACKNOWLEDGED: &str = "pontoon/acknowledged";
