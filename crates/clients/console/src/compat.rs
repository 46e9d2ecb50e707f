//! Forms that released programs call.

use clap::ArgMatches;
use pontoon_cli::{Globals, Surroundings, embed::Cluster};
use std::process::ExitCode;

/// Serves the console with the user's kubeconfig until the process is ended.
pub fn run(matches: &ArgMatches, globals: Globals, surroundings: &Surroundings) -> ExitCode {
    crate::command::run(matches, &|| Cluster::open(&globals, surroundings))
}
