//! What older agents need.

use pontoon_state::seeded::{VolumeBug, makes_volume_bug};

/// An agent of 0.3.0 asks for kept data also for the sake of another volume. It sends only a sentence.
pub(crate) fn is_for_full_disk(why: &str) -> bool {
    !why.starts_with("a volume must reserve") || makes_volume_bug(VolumeBug::KeptDataIsFree)
}
