//! The command line of a program that has these verbs: the whole program, and the client alone.

mod advice;
mod switches;

use crate::globals::impersonation;
use crate::verbs::cluster::{RecoverArgs, ReplaceAuthoritiesArgs};
use crate::{Console, Globals, Surroundings, Verb};
use clap::{ArgMatches, Args as _, Command, FromArgMatches as _, Subcommand as _};
use std::ffi::OsString;
use std::process::ExitCode;

/// The verbs and the global flags, and nothing else.
pub fn command() -> Command {
    with_verbs(Command::new("pontoon"))
}

/// Adds the verbs and the global flags behind a program's own commands. It replaces the description.
pub fn with_verbs(program: Command) -> Command {
    let command = Verb::augment_subcommands(program).mut_subcommand("cluster", |cluster| {
        let recover = RecoverArgs::augment_args(Command::new("recover"));
        let replace = ReplaceAuthoritiesArgs::augment_args(Command::new("replace-authorities"));
        cluster.subcommands([recover, replace])
    });
    Globals::augment_args(impersonation::with_flags(command))
        .version(env!("CARGO_PKG_VERSION"))
        .subcommand_required(true)
        .arg_required_else_help(true)
}

/// Parses the arguments of this process.
///
/// # Errors
/// The code to exit with, after help or a complaint was printed.
pub fn parse(command: &Command) -> Result<ArgMatches, ExitCode> {
    let words = switches::plain(command, std::env::args_os());
    let matches = command.clone().try_get_matches_from(&words);
    matches
        .inspect(impersonation::adopt)
        .map_err(|error| unread(command, &error, &words))
}

/// The clock and the variables of this process, whose whole command line is `command`.
pub fn surroundings(command: fn() -> Command) -> Surroundings {
    Surroundings {
        now: jiff::Timestamp::now,
        command,
        version: env!("CARGO_PKG_VERSION"),
        variable,
    }
}

/// An environment variable, unless it is unset or empty.
pub fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// Runs the verb that was parsed, on a runtime of its own and with the standard streams.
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
    let runtime = match tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
    {
        Ok(runtime) => runtime,
        Err(error) => {
            eprintln!("error: cannot start: {error}");
            return ExitCode::FAILURE;
        }
    };
    let code = runtime.block_on(crate::run_verb(
        verb,
        globals,
        surroundings,
        &mut Console::standard(),
    ));
    // Reading standard input blocks a thread that cannot be stopped: the answer is out, do not wait
    // for it.
    runtime.shutdown_background();
    code
}

/// Prints what clap has to say, be it help or a complaint, and what may have been meant.
fn unread(command: &Command, error: &clap::Error, words: &[OsString]) -> ExitCode {
    // Nobody reads it: the exit code still tells.
    let _ = error.print();
    let typed = words.iter().skip(1);
    let typed: Vec<String> = typed.map(|word| word.to_string_lossy().into()).collect();
    if let Some(hint) = advice::hint(command, error, &typed) {
        eprintln!("hint: {hint}");
    }
    ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(2))
}
