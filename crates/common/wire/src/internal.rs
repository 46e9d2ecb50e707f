//! What other crates of Pontoon need, and no release promises.

pub use crate::current::*;
pub use crate::outage::Outage;
pub use crate::pinned::{PINNED, pinned_name, unpinned_name};

/// What peers up to 0.2.0 need.
pub mod compat {
    pub use crate::compat::notes::{NoteBody, NoteCall};
    pub use crate::compat::{
        declare_tunnel_ends, declares_tunnel_ends, downgrade_relay, downgrade_tunnel,
        is_unknown_tunnel, outage_in_words, transcode, upgrade_hello, upgrade_relay,
        upgrade_tunnel,
    };
}
