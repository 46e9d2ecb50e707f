//! What can go wrong in the verb layer.

pub use pontoon_objects::{Cause, VerbError};
