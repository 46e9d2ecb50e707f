//! Replicas in one process.
#![allow(clippy::unwrap_used)]

mod agreement;
mod batches;
mod cluster;
mod corruption;
mod disks;
mod distance;
mod keys;
mod members;
mod membership;
mod narrow;
mod partition;
mod reclaim;
mod records;
mod rollback;
mod single;
mod space;
mod survivor;
