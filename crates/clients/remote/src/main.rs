//! The client alone, for clusters on other machines. A release installs it as `pontoon`.
//!
//! It has no store, no node, and no library that needs Linux.

use clap::{Arg, Command};
use pontoon_cli::internal as cli;
use std::process::ExitCode;

/// Commands that only the whole program has.
const LEFT_OUT: [&str; 5] = ["dev", "server", "agent", "updater", "unshare"];

fn main() -> ExitCode {
    let (matches, invocation) = match cli::parse(command, env!("BUILD_VERSION")) {
        Ok(parsed) => parsed,
        Err(code) => return code,
    };
    match matches.subcommand() {
        Some(("console", given)) => pontoon_console::internal::run(given, &|| invocation.cluster()),
        Some((name, _)) if LEFT_OUT.contains(&name) => {
            eprintln!("error: this is the client alone, and `{name}` needs the whole program");
            eprintln!("hint: on Linux, run install.sh without --client");
            ExitCode::from(2)
        }
        _ => cli::run(&matches, &invocation),
    }
}

fn command() -> Command {
    let words = Arg::new("words").num_args(0..).allow_hyphen_values(true);
    let command = cli::augment(Command::new("pontoon"))
        .subcommand(pontoon_console::command())
        .subcommands(LEFT_OUT.map(|name| Command::new(name).hide(true).arg(words.clone())))
        .about("The client of Pontoon, for clusters on other machines")
        .after_help("Set KUBECONFIG to a kubeconfig of the cluster, and run `pontoon get nodes`.");
    cli::with_groups(command)
}
