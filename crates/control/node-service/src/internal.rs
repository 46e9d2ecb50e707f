//! What other crates of Pontoon need, and no release promises.

pub use crate::service::front::{AccessReviewer, NodesFront};
pub use crate::service::images::{ImagesFront, inspect_image, share_loaded, withdraw_loaded};
pub use crate::service::open_session;
pub use crate::service::prefetch::{drive_prefetches, prefetch_for_drain};
pub use crate::service::volumes::drive_replicas;
pub use crate::signals::{Reader, SignalStore};
pub use pontoon_successors::internal::shutdown::replaceable as movable_pods;
pub use pontoon_successors::internal::{Holdup, may_have_spare, prepare_drain};
pub use pontoon_volume_control::internal::{
    Counters, MoveError, Nodes, Transfer, begin_moves, prepare_replicas, run_moves,
};
