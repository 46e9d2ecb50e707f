//! The verbs of the `pontoon` command and the format of its output. Verbs, flags and output are
//! those of kubectl where kubectl has them. `why`, `plan` and `rebalance` are Pontoon's own.
//!
//! `command/subcommand.rs` lists the verbs, and a program adds its own commands to them. Released
//! programs parse a [`Verb`] with clap, and give it to [`run_verb`].
//!
//! This crate does not run servers or nodes. Requests go through `pontoon.v1`, and output goes
//! through a [`Console`], so that a test sees every byte.
//!
//! Invariants:
//! - answers go to standard output, and everything else to standard error;
//! - colours, progress and questions appear only on a terminal;
//! - the exit code says what happened (see [`exit`]);
//! - a verb that waits uses a watch, and does not poll.

// Flags and limits of the verbs that are left out stay.
#![cfg_attr(not(feature = "machine"), allow(dead_code))]

pub mod command;
pub mod console;
pub mod embed;
pub mod exit;
pub mod globals;
#[doc(hidden)]
pub mod internal;
pub mod output;
pub mod verbs;

mod arguments;
mod compat;
mod compose;
mod error;
mod invocation;
mod kubeconfig;
mod limits;
mod manifests;
mod process;
mod progress;
mod session;
mod subjects;
mod volume_sizes;

#[cfg(test)]
mod harness;
#[cfg(test)]
mod tests;

#[allow(deprecated)]
pub use compat::{run, run_verb};
pub use console::Console;
pub use globals::{Globals, Surroundings};
pub use kubeconfig::finds;
#[allow(deprecated)]
pub use verbs::{UserCommand, Verb};
