//! What the programs and the console need, and no release promises.

pub use crate::command::process::{Invocation, augment, parse, run};
