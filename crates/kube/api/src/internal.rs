//! What Pontoon's other crates need of this one. It may change in any release.

pub mod admission {
    pub use crate::admission::plugins::*;
}
pub mod body {
    pub use crate::body::typed::*;
}
pub mod checks {
    pub use crate::kinds::checks::*;
}
pub mod protobuf {
    pub use crate::protobuf::encode::*;
}
pub mod rollout {
    pub use crate::rollout::{
        AWAITING_IMAGES, FAILED, FAILING_DURING, GOOD, HEALTHY_FOR, MAX_ERROR_RATE, PREFETCH,
        PULL_FAILED, READY_WITHIN,
    };
}
pub mod surge {
    pub use crate::surge::*;
}

pub use crate::decode::lenient::{lenient, without_mistyped};
pub use crate::patch::json::apply_if_tests_hold;
pub use pontoon_types::internal::restart;
pub use pontoon_types::internal::{COLOUR_CODE, conditions, signals};
