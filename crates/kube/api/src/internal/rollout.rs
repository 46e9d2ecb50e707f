//! The annotations of [`crate::rollout`] that hold a duration.

/// How long new pods must stay ready.
pub const HEALTHY_FOR: &str = "rollout.pontoon/healthy-for";
/// How long a new pod may be not ready.
pub const READY_WITHIN: &str = "rollout.pontoon/ready-within";
