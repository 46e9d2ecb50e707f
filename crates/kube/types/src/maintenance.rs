//! What upgrades and reboots write on Nodes.

/// The annotation of a Node whose cordon a maintenance run will lift.
pub const CORDONED_BY: &str = "pontoon/cordoned-by";
