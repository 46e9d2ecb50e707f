//! Shared with the other crates of Pontoon. It may change in any release.

pub mod level {
    pub use crate::level::{MARKERS, OBJECT_REVISIONS, REPLICATED_VOLUMES, SHORT_JOURNAL};
}
pub mod marker {
    pub use crate::marker::*;
}
pub mod quota {
    pub use crate::quota::*;
}
pub use crate::server_name::ServerName;
pub use crate::span::Span;
