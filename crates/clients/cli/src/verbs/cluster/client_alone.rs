//! Without the feature `machine`, the verbs that work on this machine say what they need.

use super::check::{CheckArgs, Findings};
use super::setup::{InitArgs, JoinArgs};
use crate::{console::Console, error::CliError, globals::Surroundings, invocation::Invocation};

impl InitArgs {
    pub(crate) async fn run(self, _: &Invocation, _: &mut Console) -> Result<u8, CliError> {
        Err(refusal())
    }
}

impl JoinArgs {
    pub(crate) async fn run(self, _: &Invocation, _: &mut Console) -> Result<u8, CliError> {
        Err(refusal())
    }
}

impl CheckArgs {
    pub(super) async fn this_machine(self, _: &Surroundings) -> Result<Findings, CliError> {
        Err(refusal())
    }
}

fn refusal() -> CliError {
    CliError::hinted(
        "this is the client alone, which cannot check or set up a machine",
        "on Linux, run install.sh without --client",
    )
}
