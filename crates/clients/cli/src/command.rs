//! The command line of a program that has these verbs: the whole program, and the client alone.

pub(crate) mod advice;
pub(crate) mod help;
mod subcommand;
pub(crate) mod switches;

#[allow(deprecated)]
pub use crate::compat::{command, parse, surroundings, verb, with_verbs};
pub use crate::invocation::variable;
pub(crate) use subcommand::Subcommand;
