//! Runs a verb for a user who has no rights on this machine, and gives its result as a value.

use super::Cluster;
use crate::error::{CliError, Obstacle};
use crate::output::lines::{Line, Style};
use crate::verbs::plan::value::Plan;
use crate::{command::Subcommand, invocation::Invocation};
use crate::{
    console::{Console, Terminal},
    exit,
    globals::{Globals, Surroundings},
};
use clap::{Args as _, Command, FromArgMatches as _, Subcommand as _, error::ErrorKind};
use pontoon_types::internal::suggest;
use std::{io, sync::mpsc};

/// The verbs that need nothing of this machine.
const CONFINED_VERBS: &[&str] = &[
    "ack",
    "apply",
    "cordon",
    "create job",
    "delete",
    "drain",
    "history",
    "patch",
    "plan",
    "replace",
    "rollout",
    "scale",
    "uncordon",
    "undo",
];

pub(super) const CONFINED: Surroundings = Surroundings {
    now: jiff::Timestamp::now,
    command,
    version: env!("CARGO_PKG_VERSION"),
    variable: |_| None,
};

/// What a verb may read.
#[derive(Clone, Default)]
pub struct Input {
    /// Its standard input.
    pub bytes: Vec<u8>,
    /// The `.env` of a compose file.
    pub dotenv: Option<String>,
}

impl From<Vec<u8>> for Input {
    fn from(bytes: Vec<u8>) -> Self {
        Self {
            bytes,
            dotenv: None,
        }
    }
}

/// The URL of the first server, if the cluster is that of a kubeconfig.
#[must_use]
pub fn server_url(cluster: &Cluster) -> Option<&str> {
    cluster.server.as_deref()
}

/// Why a verb did not succeed.
#[derive(Debug, Clone)]
pub struct Failure {
    /// For people: how far it got, and the error.
    pub lines: Vec<Line>,
    /// `--force` and `--delete-emptydir-data` would let this drain go on.
    pub needs_force: bool,
}

/// What `plan` or `undo` would do. `words` are those behind `pontoon`.
///
/// # Errors
/// Also when conflicts forbid an undo. Then the failure shows the plan.
pub async fn plan(
    cluster: &Cluster,
    words: &[String],
    input: impl Into<Input>,
) -> Result<Plan, Failure> {
    let (verb, invocation) = parse(words)?;
    let Input { bytes, dotenv } = input.into();
    let mut session = cluster.session_with(&invocation.globals);
    session.dotenv = dotenv;
    let (mut console, printed) = capture(bytes);
    let result = match verb {
        Subcommand::Plan(args) => Box::pin(args.plan(&session, &mut console))
            .await
            .map(|plan| (plan, None)),
        Subcommand::Undo(args) => Box::pin(args.plan(&session)).await,
        _ => Err(CliError::usage("this verb has no plan")),
    };
    let notes = printed().concat();
    match result {
        Ok((mut plan, None)) => {
            plan.notes.extend(notes.lines().map(str::to_owned));
            Ok(plan)
        }
        Ok((plan, Some(refusal))) => Err(Failure::new(plan.lines(false), &refusal)),
        Err(error) => Err(Failure::new(Style::Note.lines(&notes).collect(), &error)),
    }
}

/// Runs a verb whose plan the user has confirmed, and gives its report for people.
///
/// # Errors
/// When the command would not exit with 0.
pub async fn perform(
    cluster: &Cluster,
    words: &[String],
    input: impl Into<Input>,
) -> Result<String, Failure> {
    let (verb, invocation) = parse(words)?;
    let Input { bytes, dotenv } = input.into();
    let open = || {
        let mut session = cluster.session_with(&invocation.globals);
        session.dotenv.clone_from(&dotenv);
        Ok(session)
    };
    let (mut console, printed) = capture(bytes);
    let running = async {
        match verb {
            Subcommand::Undo(args) if args.yes && !args.dry_run => {
                let result = args.perform(&open()?, &mut console).await?;
                Ok(console.line(&result.to_string())?)
            }
            verb => match verb.dispatch(&open, &invocation, &mut console).await? {
                exit::OK => Ok(()),
                code => Err(CliError::Told(code)),
            },
        }
    };
    let result = Box::pin(running).await;
    let report = printed().concat();
    result.map_err(|error| Failure::new(Style::Plain.lines(&report).collect(), &error))?;
    Ok(report)
}

impl Failure {
    pub(super) fn new(mut lines: Vec<Line>, error: &CliError) -> Self {
        lines.extend(Style::Note.lines(&error.report().unwrap_or_default()));
        let needs_force = matches!(error, CliError::DrainBlocked { blocked, .. }
            if blocked.iter().all(|(_, obstacle)| *obstacle != Obstacle::DaemonSet));
        Self { lines, needs_force }
    }
}

impl From<clap::Error> for Failure {
    fn from(error: clap::Error) -> Self {
        Self {
            lines: Style::Note.lines(&error.to_string()).collect(),
            needs_force: false,
        }
    }
}

/// It has no `--as`, because the caller's client decides who the user is.
fn command() -> Command {
    let program = Command::new("pontoon")
        .no_binary_name(true)
        .subcommand_required(true);
    Subcommand::augment_subcommands(Globals::augment_args(program))
}

pub(crate) fn parse(words: &[String]) -> Result<(Subcommand, Invocation), clap::Error> {
    let matches = command().try_get_matches_from(words)?;
    let verb = match matches.subcommand() {
        Some(("create", what)) => format!("create {}", what.subcommand_name().unwrap_or_default()),
        other => other.map_or("", |(verb, _)| verb).to_owned(),
    };
    if !CONFINED_VERBS.contains(&verb.as_str()) {
        let message = format!(
            "`{command}` runs only on the command line",
            command = suggest!("pontoon {}", verb)
        );
        return Err(clap::Error::raw(ErrorKind::InvalidSubcommand, message));
    }
    let invocation = Invocation::read(&matches, CONFINED)?;
    Ok((Subcommand::from_arg_matches(&matches)?, invocation))
}

/// A console without a terminal, and a function that gives its standard output and error.
pub(crate) fn capture(input: Vec<u8>) -> (Console, impl FnOnce() -> [String; 2]) {
    let [(out, printed), (err, noted)] = [mpsc::channel(), mpsc::channel()];
    let no_terminal = Terminal {
        input: false,
        output: false,
        errors: false,
        colour: false,
    };
    let input = Box::new(io::Cursor::new(input));
    let console = Console::new(Box::new(Pipe(out)), Box::new(Pipe(err)), input, no_terminal);
    let text = |parts: mpsc::Receiver<Vec<u8>>| {
        String::from_utf8_lossy(&Vec::from_iter(parts.try_iter()).concat()).into_owned()
    };
    (console, move || [printed, noted].map(text))
}

/// Collects what a verb prints.
struct Pipe(mpsc::Sender<Vec<u8>>);

impl io::Write for Pipe {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.send(bytes.to_vec()).map_err(io::Error::other)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
