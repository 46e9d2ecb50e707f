//! The command line of a program that has these verbs: the whole program, and the client alone.

mod advice;
pub(crate) mod process;
mod subcommand;
mod switches;

pub use crate::compat::{command, parse, surroundings, verb, with_verbs};
pub(crate) use process::Invocation;
pub(crate) use subcommand::Subcommand;

/// An environment variable, unless it is unset or empty.
pub fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}
