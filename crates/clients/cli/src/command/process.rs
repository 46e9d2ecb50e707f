//! From the arguments of a process to its exit code.

use super::{Subcommand, advice, switches, variable};
use crate::{Console, Globals, Surroundings, globals::impersonation, session};
use clap::{ArgMatches, Args as _, Command, FromArgMatches as _, Subcommand as _};
use pontoon_identity::kubeconfig::Impersonation;
use std::ffi::OsString;
use std::process::ExitCode;

/// What holds for every verb of one run. Reading a kubeconfig takes it, so no connection goes without
/// `--as`.
#[derive(Debug, Clone)]
pub struct Invocation {
    pub(crate) globals: Globals,
    pub(crate) impersonation: Impersonation,
    pub(crate) surroundings: Surroundings,
}

impl Invocation {
    pub(crate) fn read(
        matches: &ArgMatches,
        surroundings: Surroundings,
    ) -> Result<Self, clap::Error> {
        Ok(Self {
            globals: Globals::from_arg_matches(matches)?,
            impersonation: impersonation::read(matches),
            surroundings,
        })
    }

    pub(crate) fn with(&self, globals: Globals) -> Self {
        Self {
            globals,
            ..self.clone()
        }
    }
}

/// Adds the verbs and the global flags behind a program's own commands. It replaces the description.
pub fn augment(program: Command) -> Command {
    with_globals(Subcommand::augment_subcommands(program))
}

pub(crate) fn with_globals(command: Command) -> Command {
    Globals::augment_args(impersonation::with_flags(command))
        .version(env!("CARGO_PKG_VERSION"))
        .subcommand_required(true)
        .arg_required_else_help(true)
}

/// Parses the arguments of this process, which is a build of `version`.
///
/// # Errors
/// The code to exit with, after help or a complaint was printed.
pub fn parse(
    command: fn() -> Command,
    version: &'static str,
) -> Result<(ArgMatches, Invocation), ExitCode> {
    let matches = arguments(&command().version(version))?;
    let surroundings = Surroundings {
        now: jiff::Timestamp::now,
        command,
        version,
        variable,
    };
    let invocation = Invocation::read(&matches, surroundings).unwrap_or_else(|error| error.exit());
    Ok((matches, invocation))
}

pub(crate) fn arguments(command: &Command) -> Result<ArgMatches, ExitCode> {
    let words = switches::plain(command, std::env::args_os());
    let matches = command.clone().try_get_matches_from(&words);
    matches.map_err(|error| unread(command, &error, &words))
}

/// Runs the verb that was parsed, on a runtime of its own and with the standard streams.
pub fn run(matches: &ArgMatches, invocation: &Invocation) -> ExitCode {
    let verb = Subcommand::from_arg_matches(matches).unwrap_or_else(|error| error.exit());
    block_on(verb, invocation)
}

pub(crate) fn block_on(verb: Subcommand, invocation: &Invocation) -> ExitCode {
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
    let warned = std::sync::Once::new();
    let open = || {
        session::open(invocation).inspect(|session| {
            if let Some(warning) = &session.expiry_warning {
                warned.call_once(|| eprintln!("Warning: {warning}"));
            }
        })
    };
    let code = runtime.block_on(verb.run(&open, invocation, &mut Console::standard()));
    // Reading standard input blocks a thread that cannot be stopped: the answer is out, do not wait
    // for it.
    runtime.shutdown_background();
    ExitCode::from(code)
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
