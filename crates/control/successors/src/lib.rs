//! Prepares the pods that replace others: where they would run, their spares, and their images.
//!
//! Drains, shutdowns, rollouts and moves of volumes use it. It stops no pod, and reaches nodes only
//! through the port `Puller`. All its items are internal, and may change in any release.

mod admission;
mod limits;
mod placement;
mod pods;
mod prefetch;
mod puller;
mod shutdown;
mod spares;

#[doc(hidden)]
pub mod internal {
    pub use crate::admission::{controller_request, is_transient};
    pub use crate::prefetch::driver::run_prefetches;
    pub use crate::prefetch::{Departure, Holdup, prefetch_for_drain};
    pub use crate::puller::{PullError, Puller};
    pub use crate::spares::{Leaving, may_have_spare, prepare_drain, spare_of};

    pub mod limits {
        pub use crate::limits::*;
    }

    pub mod order {
        pub use crate::prefetch::order::*;
    }

    pub mod placement {
        pub use crate::placement::*;
    }

    pub mod pods {
        pub use crate::pods::*;
    }

    pub mod shutdown {
        pub use crate::shutdown::*;
    }
}
