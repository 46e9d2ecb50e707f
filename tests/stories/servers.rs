//! The servers through crashes, damage and changes of membership.

pub(crate) mod continuity;
mod crash;
mod disks;
mod ha;
mod narrow;
mod repair;
mod survivor;
