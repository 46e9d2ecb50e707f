//! From the arguments of a process to its exit code.

use crate::{
    command::{Subcommand, advice, switches},
    console::Console,
    embed, exit,
    globals::{Globals, Surroundings, impersonation},
    invocation::{Invocation, variable},
    kubeconfig::{self, known_servers::KnownServers},
    session,
};
use clap::{ArgMatches, Args as _, Command, FromArgMatches as _, Subcommand as _};
use std::cell::OnceCell;
use std::ffi::OsString;
use std::process::ExitCode;

/// The flags and the surroundings of this process, as a program holds them.
#[derive(Debug, Clone)]
pub struct Process(Invocation);

impl Process {
    /// The cluster of the user's kubeconfig. Call it inside a tokio runtime.
    ///
    /// # Errors
    /// When there is no kubeconfig that can be used.
    pub fn cluster(&self) -> Result<embed::Cluster, embed::Error> {
        embed::Cluster::of(&self.0)
    }
}

/// Adds the verbs and the global flags behind a program's own commands. It replaces the description.
pub fn augment(program: Command) -> Command {
    with_globals(Subcommand::augment_subcommands(program))
}

pub(crate) fn with_globals(command: Command) -> Command {
    Globals::augment_args(with_impersonation(command))
        .version(env!("CARGO_PKG_VERSION"))
        .subcommand_required(true)
        .arg_required_else_help(true)
}

/// Adds `--as` and its relatives before the verb, and behind every verb that has no `--as` of its own.
pub(crate) fn with_impersonation(command: Command) -> Command {
    command
        .args(impersonation::flags("before"))
        .mut_subcommands(|verb| {
            let has_own = verb.get_arguments().any(|it| it.get_long() == Some("as"));
            if has_own || !Subcommand::has_subcommand(verb.get_name()) {
                return verb;
            }
            verb.args(impersonation::flags("behind").map(|flag| flag.global(true)))
        })
}

/// Parses the arguments of this process, which is a build of `version`.
///
/// # Errors
/// The code to exit with, after help or a complaint was printed.
pub fn parse(
    command: fn() -> Command,
    version: &'static str,
) -> Result<(ArgMatches, Process), ExitCode> {
    let matches = arguments(&command().version(version))?;
    let surroundings = Surroundings {
        now: jiff::Timestamp::now,
        command,
        version,
        variable,
    };
    let invocation = Invocation::read(&matches, surroundings).unwrap_or_else(|error| error.exit());
    Ok((matches, Process(invocation)))
}

pub(crate) fn arguments(command: &Command) -> Result<ArgMatches, ExitCode> {
    let words = switches::plain(command, std::env::args_os());
    let matches = command.clone().try_get_matches_from(&words);
    matches.map_err(|error| unread(command, &error, &words))
}

/// Runs the verb that was parsed, on a runtime of its own and with the standard streams.
pub fn run(matches: &ArgMatches, process: &Process) -> ExitCode {
    let verb = Subcommand::from_arg_matches(matches).unwrap_or_else(|error| error.exit());
    block_on(verb, &process.0)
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
    let first = OnceCell::new();
    let open = || {
        let profile = kubeconfig::read(invocation)?;
        let session = session::open_profile(&profile, invocation)?;
        first.get_or_init(|| {
            if let Some(warning) = &session.expiry_warning {
                eprintln!("Warning: {warning}");
            }
            let known = KnownServers::of(&profile, invocation.surroundings.variable);
            (known, session.client.clone())
        });
        Ok(session)
    };
    let code = runtime.block_on(verb.run(&open, invocation, &mut Console::standard()));
    if let Some((Some(known), client)) = first.get().filter(|_| code == exit::OK) {
        runtime.block_on(known.refresh(client));
    }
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
