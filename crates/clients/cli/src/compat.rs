//! Forms that released programs call.

mod access;
pub(crate) mod findings;
pub(crate) mod verbs;

use crate::verbs::cluster::{RecoverArgs, ReplaceAuthoritiesArgs};
use crate::{Console, Globals, Surroundings, UserCommand, Verb};
use crate::{
    command::{Invocation, Subcommand, process, variable},
    session,
};
use crate::{embed, exit, globals::impersonation};
use clap::{ArgMatches, Args as _, Command, FromArgMatches as _, Subcommand as _};
use pontoon_identity::kubeconfig::Impersonation;
use std::{process::ExitCode, sync::OnceLock};

/// The released functions have no parameter for `--as`.
static ADOPTED: OnceLock<Impersonation> = OnceLock::new();

/// Takes the flags of this process's command line. Only the first call counts.
pub fn adopt(matches: &ArgMatches) {
    ADOPTED.get_or_init(|| impersonation::read(matches));
}

fn invocation(globals: Globals, surroundings: &Surroundings) -> Invocation {
    Invocation {
        globals,
        impersonation: ADOPTED.get().cloned().unwrap_or_default(),
        surroundings: *surroundings,
    }
}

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
    process::with_globals(command)
}

/// Parses the arguments of this process.
///
/// # Errors
/// The code to exit with, after help or a complaint was printed.
pub fn parse(command: &Command) -> Result<ArgMatches, ExitCode> {
    process::arguments(command).inspect(adopt)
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
    process::block_on(verb.into(), &invocation(globals, surroundings))
}

/// Does what was typed. The answer is on the console; the code is for scripts.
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
pub async fn run(
    verb: UserCommand,
    globals: Globals,
    surroundings: &Surroundings,
    console: &mut Console,
) -> ExitCode {
    run_verb(Verb::User(verb), globals, surroundings, console).await
}

/// What a verb did.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Outcome {
    /// See [`exit`].
    pub code: u8,
    /// Standard output.
    pub out: String,
    /// Standard error.
    pub err: String,
}

impl embed::Cluster {
    /// Runs the words behind `pontoon`, with `input` as standard input.
    pub async fn run(&self, words: &[String], input: Vec<u8>) -> Outcome {
        let (mut console, printed) = embed::confined::capture(input);
        let code = match embed::confined::parse(words) {
            Ok((verb, invocation)) => {
                let open = || Ok(self.session_with(&invocation.globals));
                verb.run(&open, &invocation, &mut console).await
            }
            Err(complaint) => {
                console.note(&complaint.to_string());
                exit::TROUBLE
            }
        };
        let [out, err] = printed();
        Outcome { code, out, err }
    }

    /// The cluster of the user's kubeconfig. Call it inside a tokio runtime.
    ///
    /// # Errors
    /// When there is no kubeconfig that can be used.
    pub fn open(globals: &Globals, surroundings: &Surroundings) -> Result<Self, embed::Error> {
        invocation(globals.clone(), surroundings).cluster()
    }
}

/// A server of 0.1.0 does not name the object that it refuses.
pub(crate) fn is_one_object_too_large(error: &pontoon_client::ClientError) -> bool {
    error.to_string().contains("too large: the object has")
}
