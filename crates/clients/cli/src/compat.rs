//! Forms that released programs call.
#![allow(deprecated)]

pub(crate) mod verbs;

pub use crate::invocation::compat::adopt;

use crate::verbs::cluster::{RecoverArgs, ReplaceAuthoritiesArgs};
use crate::{
    command::{Subcommand, variable},
    invocation::compat::invocation,
    process, session,
};
use crate::{
    console::Console,
    globals::{Globals, Surroundings},
    verbs::{UserCommand, Verb},
};
use clap::{ArgMatches, Args as _, Command, FromArgMatches as _, Subcommand as _};
use std::process::ExitCode;

/// The verbs and the global flags, and nothing else.
#[deprecated(note = "use the `pontoon` program")]
pub fn command() -> Command {
    with_verbs(Command::new("pontoon"))
}

/// Adds the verbs and the global flags behind a program's own commands. It replaces the description.
#[deprecated(note = "use the `pontoon` program")]
pub fn with_verbs(program: Command) -> Command {
    let command = Verb::augment_subcommands(program).mut_subcommand("cluster", |cluster| {
        let recover = RecoverArgs::augment_args(Command::new("recover"));
        let replace = ReplaceAuthoritiesArgs::augment_args(Command::new("replace-authorities"));
        cluster.subcommands([recover, replace])
    });
    process::with_globals(command)
}

/// Parses the arguments of this process.
///
/// # Errors
/// The code to exit with, after help or a complaint was printed.
#[deprecated(note = "use the `pontoon` program")]
pub fn parse(command: &Command) -> Result<ArgMatches, ExitCode> {
    process::arguments(command).inspect(adopt)
}

/// The clock and the variables of this process, whose whole command line is `command`.
#[deprecated(note = "use the `pontoon` program")]
pub fn surroundings(command: fn() -> Command) -> Surroundings {
    Surroundings {
        now: jiff::Timestamp::now,
        command,
        version: env!("CARGO_PKG_VERSION"),
        variable,
    }
}

/// Runs the verb that was parsed, on a runtime of its own and with the standard streams.
#[deprecated(note = "use the `pontoon` program")]
pub fn verb(matches: &ArgMatches, surroundings: &Surroundings) -> ExitCode {
    let cluster = matches.subcommand_matches("cluster");
    let verb = match cluster.and_then(ArgMatches::subcommand) {
        Some(("recover", given)) => RecoverArgs::from_arg_matches(given).map(Verb::Recover),
        Some(("replace-authorities", given)) => {
            ReplaceAuthoritiesArgs::from_arg_matches(given).map(Verb::ReplaceAuthorities)
        }
        _ => Verb::from_arg_matches(matches),
    };
    let parsed = verb.and_then(|verb| Ok((verb, Globals::from_arg_matches(matches)?)));
    let (verb, globals) = match parsed {
        Ok(parsed) => parsed,
        Err(error) => error.exit(),
    };
    process::block_on(verb.into(), &invocation(globals, surroundings))
}

/// Does what was typed. The answer is on the console; the code is for scripts.
#[deprecated(note = "use the `pontoon` program")]
pub async fn run_verb(
    verb: Verb,
    globals: Globals,
    surroundings: &Surroundings,
    console: &mut Console,
) -> ExitCode {
    let invocation = invocation(globals, surroundings);
    let open = || session::open(&invocation);
    let running = Subcommand::from(verb).run(&open, &invocation, console);
    ExitCode::from(running.await)
}

/// [`run_verb`] for a [`UserCommand`].
#[deprecated(note = "use the `pontoon` program")]
pub async fn run(
    verb: UserCommand,
    globals: Globals,
    surroundings: &Surroundings,
    console: &mut Console,
) -> ExitCode {
    run_verb(Verb::User(verb), globals, surroundings, console).await
}

/// Adds the flags before the verb, and behind every verb that has no `--as` of its own. A program
/// that calls this and [`run_verb`](crate::run_verb) must call [`adopt`](crate::globals::impersonation::adopt).
#[must_use]
#[deprecated(note = "use the `pontoon` program")]
pub fn with_flags(command: Command) -> Command {
    process::with_impersonation(command)
}
