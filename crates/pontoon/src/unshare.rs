//! `pontoon unshare`: runs a command with the ids of a node without root.
//!
//! Containers of such a node make files of subordinate ids. Their user may read or remove those only
//! from a namespace that has these ids.

use crate::{HOLD, myself};
use anyhow::Context as _;
use clap::{Arg, ArgMatches, Command};
use std::ffi::OsString;
use std::os::unix::process::CommandExt as _;

const WORDS: &str = "command";

pub(crate) fn command() -> Command {
    let words = Arg::new(WORDS)
        .value_name("COMMAND")
        .help("The program and its arguments")
        .value_parser(clap::value_parser!(OsString))
        .num_args(1..)
        .trailing_var_arg(true)
        .required(true);
    Command::new("unshare")
        .about("Run a command that may read and remove all files of `pontoon dev` without root")
        .after_help("Example:\n  pontoon unshare rm -rf ~/.local/share/pontoon/dev")
        .arg(words)
}

/// Becomes the command. Must run before any thread exists.
pub(crate) fn run(given: &ArgMatches) -> anyhow::Result<()> {
    let mut words = given.get_many::<OsString>(WORDS).into_iter().flatten();
    let program = words.next().context("no command is given")?;
    if !nix::unistd::geteuid().is_root()
        && let Some(shortage) = pontoon_network::rootless::enter_users(&myself(HOLD))?
    {
        eprintln!("warning: {shortage}");
    }
    let error = std::process::Command::new(program).args(words).exec();
    Err(error).with_context(|| format!("{} cannot be run", program.display()))
}
