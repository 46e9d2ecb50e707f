//! The client alone, for clusters on other machines. A release installs it as `pontoon`.
//!
//! It has no store, no node, and no library that needs Linux.

use clap::{Arg, Command, FromArgMatches as _};
use pontoon_cli::Globals;
use pontoon_cli::command::{parse, surroundings, verb};
use std::process::ExitCode;

/// Commands that only the whole program has.
const LEFT_OUT: [&str; 4] = ["dev", "server", "agent", "unshare"];

fn main() -> ExitCode {
    let matches = match parse(&command()) {
        Ok(matches) => matches,
        Err(code) => return code,
    };
    match matches.subcommand() {
        Some(("console", given)) => {
            let globals = Globals::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
            pontoon_console::run(given, globals, &surroundings(command))
        }
        Some((name, _)) if LEFT_OUT.contains(&name) => {
            eprintln!("error: this is the client alone, and `{name}` needs the whole program");
            eprintln!("hint: on Linux, run install.sh without --client");
            ExitCode::from(2)
        }
        _ => verb(&matches, &surroundings(command)),
    }
}

fn command() -> Command {
    let words = Arg::new("words").num_args(0..).allow_hyphen_values(true);
    pontoon_cli::command::command()
        .subcommand(pontoon_console::command())
        .subcommands(LEFT_OUT.map(|name| Command::new(name).hide(true).arg(words.clone())))
        .about("The client of Pontoon, for clusters on other machines")
        .after_help("Set KUBECONFIG to a kubeconfig of the cluster, and run `pontoon get nodes`.")
}
