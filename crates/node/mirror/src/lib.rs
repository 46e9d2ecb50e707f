//! One replica of a volume, as a process that outlives the agent (ADR 56).
//!
//! On the primary, the volume is the kernel's RAID 1 over a loop device and one NBD device, a leg,
//! for each other replica. The process is the far end of the legs. It relays their requests over
//! mTLS to the same process on other nodes, which writes its own image. `replication` decides.
//!
//! Invariants:
//! - a leg answers a write or flush only when its replica has done it, or is not required;
//! - a flush is answered only when this process has synced the local image too;
//! - a replica syncs its write-intent bitmap before a write that the bitmap lacks;
//! - md takes a failed flush for a success, so legs fail only after the volume's users are killed.

mod bitmap;
mod chunks;
mod control;
mod digest;
mod disk;
mod handle;
mod image;
mod kernel;
mod lease;
mod limits;
mod node;
mod primary;
mod process;
mod relay;
mod secondary;
mod seeded;
mod shared;
mod slots;
mod state_file;
mod transport;
mod wire;

#[doc(hidden)]
pub mod internal {
    pub use crate::control::{Device, Keys, Orders, Status, Timing};
    pub use crate::handle::{Mirror, SUBCOMMAND};
    pub use crate::kernel::check_support;
    pub use crate::process::run;
    #[cfg(feature = "seeded-bugs")]
    pub use crate::seeded::Bug;
    pub use crate::transport::{PREAMBLE_FIRST_BYTE, read_preamble};
}
