//! The verbs of the `pontoon` command and the format of its output. Verbs, flags and output are
//! those of kubectl where kubectl has them. `why`, `plan` and `rebalance` are Pontoon's own.
//!
//! [`Verb`] is what clap parses. The program adds its own commands to it. [`run_verb`] executes a
//! verb.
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
pub mod output;
pub mod verbs;

mod compat;
mod compose;
mod diagnosis;
mod error;
mod files;
mod kubeconfig;
mod limits;
mod manifests;
mod pods;
mod progress;
mod resources;
mod session;
mod subjects;
mod watching;

#[cfg(test)]
mod harness;
#[cfg(test)]
mod tests;

pub use compat::run;
pub use console::Console;
pub use globals::{Globals, Surroundings};
pub use kubeconfig::finds;
pub use verbs::{UserCommand, Verb};

use error::CliError;
use futures::future::LocalBoxFuture;
use pontoon_diagnosis::{fields, rights};
use std::process::ExitCode;

/// Does what was typed. The answer is on the console; the code is for scripts.
pub async fn run_verb(
    verb: Verb,
    globals: Globals,
    surroundings: &Surroundings,
    console: &mut Console,
) -> ExitCode {
    let done = dispatch_boxed(verb, globals, surroundings, console).await;
    ExitCode::from(finish(done, console))
}

/// Boxed, so that the future is compiled in this crate and not in its caller's (ADR 24).
#[inline(never)]
fn dispatch_boxed<'a>(
    verb: Verb,
    globals: Globals,
    surroundings: &'a Surroundings,
    console: &'a mut Console,
) -> LocalBoxFuture<'a, Result<u8, CliError>> {
    Box::pin(verbs::dispatch(verb, globals, surroundings, console))
}

/// Tells what went wrong, and gives the code to exit with.
fn finish(done: Result<u8, CliError>, console: &mut Console) -> u8 {
    match done {
        Ok(code) => code,
        Err(error) => {
            if let Some(report) = error.report() {
                console.note(&report);
            }
            error.code()
        }
    }
}
