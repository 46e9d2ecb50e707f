//! The Linux data plane on a real kernel, each test in network and mount namespaces of its own:
//! nothing is added to the machine's.
//!
//! As root the namespaces are plain ones; an ordinary user's tests also get a user namespace. The
//! program `unshare` (util-linux) makes them, and `nft` (nftables) must be installed.
#![allow(clippy::unwrap_used)]

#[path = "linux/bandwidth.rs"]
mod bandwidth;
#[path = "linux/denials.rs"]
mod denials;
#[path = "linux/encryption.rs"]
mod encryption;
#[path = "linux/foreign.rs"]
mod foreign;
#[path = "linux/guard.rs"]
mod guard;
#[path = "linux/isolation.rs"]
mod isolation;
#[path = "linux/machine.rs"]
mod machine;
#[path = "linux/nodes.rs"]
mod nodes;
#[path = "linux/openings.rs"]
mod openings;
#[path = "linux/outside.rs"]
mod outside;
#[path = "linux/pods.rs"]
mod pods;
#[path = "linux/policies.rs"]
mod policies;
#[path = "linux/services.rs"]
mod services;
#[path = "linux/upkeep.rs"]
mod upkeep;
