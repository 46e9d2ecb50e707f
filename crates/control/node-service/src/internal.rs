//! What other crates of Pontoon need, and no release promises.

pub use crate::front::{AccessReviewer, NodesFront};
pub use crate::session::open_session;
