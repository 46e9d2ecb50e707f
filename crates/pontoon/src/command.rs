//! The command line.

use crate::config::{Config, Role, settings};
use crate::{agent, dev, restore, server};
use clap::{Arg, ArgMatches, Command};
use pontoon_cli::internal as cli;
use std::path::PathBuf;
use std::process::ExitCode;

pub(crate) use pontoon_cli::command::variable;

/// Settings that people look for among the flags of a server.
const CLUSTER_DEFAULTS: &str = "\
Defaults for namespaces are stored in the cluster, so they are the same on all servers. Set one with
`pontoon label namespace kube-system --overwrite LABEL=VALUE`:
  pontoon/default-pod-security        The Pod Security level that is enforced: privileged, baseline or restricted
  pontoon/default-pod-security-warn   The level that gives warnings
  pontoon/default-pod-security-audit  The level that is noted in the audit log
  pontoon/default-host-image          restricted (only cluster administrators run image: host) or allowed
  pontoon/pod-addresses               closed (only nodes and pods reach the addresses of pods) or open
  pontoon/state-annotations           off (controllers keep their state out of your annotations) or on";

/// Everything that can be typed.
pub(crate) fn command() -> Command {
    let role = Arg::new("role")
        .value_name("COMMAND")
        .value_parser(clap::value_parser!(Role))
        .help("Only the settings of this command, with its defaults");
    let show = Command::new("show")
        .about("Print every setting, its value and where that came from")
        .arg(role)
        .args(settings::arguments(None));
    let command = Command::new("pontoon")
        .subcommand(dev::command().after_help(CLUSTER_DEFAULTS))
        .subcommand(
            Command::new("server")
                .about("Run a server: the replicated store, the API, controllers and the scheduler")
                .after_help(CLUSTER_DEFAULTS)
                .args(settings::arguments(Some(Role::Server))),
        )
        .subcommand(
            Command::new("agent")
                .about("Run a node of a cluster whose servers are elsewhere")
                .args(settings::arguments(Some(Role::Agent))),
        )
        .subcommand(crate::updater::command().hide(true))
        .subcommand(pontoon_console::command())
        .subcommand(crate::unshare::command());
    let command = cli::augment(command)
        .mut_subcommand("cluster", |cluster| {
            cluster.subcommand(restore::command().hide(true))
        })
        .mut_subcommand("restore", |verb| {
            verb.subcommand(restore::command().name("cluster"))
                .args_conflicts_with_subcommands(true)
                .disable_help_subcommand(true)
        })
        .mut_subcommand("config", |config| config.subcommand(show))
        .about("A Kubernetes-compatible cluster in one program");
    cli::with_groups(command)
}

/// Parses the command line and does what it says.
pub(crate) fn run() -> ExitCode {
    let (matches, invocation) = match cli::parse(command, crate::VERSION) {
        Ok(parsed) => parsed,
        Err(code) => return code,
    };
    match matches.subcommand() {
        Some(("dev", given)) => with_config(given, Some(Role::Dev), |it| dev::run(it, given)),
        Some(("server", given)) => with_config(given, Some(Role::Server), server::run),
        Some(("cluster", given)) if let Some(given) = given.subcommand_matches("restore") => {
            told(restore::run(restore::Options::read(given)))
        }
        Some(("restore", given)) if let Some(given) = given.subcommand_matches("cluster") => {
            told(restore::run(restore::Options::read(given)))
        }
        Some(("agent", given)) => with_config(given, Some(Role::Agent), |it| agent::run(&it)),
        Some(("console", given)) => pontoon_console::internal::run(given, &|| invocation.cluster()),
        Some(("updater", given)) => told(crate::updater::run(given)),
        Some(("unshare", given)) => told(crate::unshare::run(given)),
        Some(("config", given)) => match given.subcommand_matches("show") {
            Some(given) => with_config(given, given.get_one("role").copied(), |config| {
                print!("{}", config.values.show());
                Ok(())
            }),
            None => cli::run(&matches, &invocation),
        },
        _ => cli::run(&matches, &invocation),
    }
}

/// Where a command keeps everything unless told otherwise: the XDG base directory specification's
/// data home.
fn default_data_dir(command: &str) -> PathBuf {
    let home = variable("XDG_DATA_HOME")
        .map(PathBuf::from)
        .filter(|path| path.is_absolute());
    let home =
        home.or_else(|| variable("HOME").map(|home| PathBuf::from(home).join(".local/share")));
    home.unwrap_or_else(|| "/var/lib".into())
        .join("pontoon")
        .join(command)
}

/// Runs a command with its settings.
fn with_config(
    matches: &ArgMatches,
    role: Option<Role>,
    run: impl FnOnce(Config) -> anyhow::Result<()>,
) -> ExitCode {
    let place = if role == Some(Role::Agent) {
        "agent"
    } else {
        "dev"
    };
    let config = match Config::read(role, matches, variable, &default_data_dir(place)) {
        Ok(config) => config,
        Err(error) => {
            eprintln!("error: {error}");
            return ExitCode::from(2);
        }
    };
    for warning in &config.values.warnings {
        eprintln!("warning: {warning}");
    }
    told(run(config))
}

/// The exit code, and why when it is not zero.
fn told(done: anyhow::Result<()>) -> ExitCode {
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {}", chain(&error));
            ExitCode::FAILURE
        }
    }
}

/// An error and its causes on one line, each once.
fn chain(error: &anyhow::Error) -> String {
    let mut parts: Vec<String> = Vec::new();
    for cause in error.chain() {
        let cause = cause.to_string();
        if !parts.iter().any(|part| part.contains(&cause)) {
            parts.push(cause);
        }
    }
    parts.join(": ")
}

#[cfg(test)]
mod tests {
    use super::command;

    #[test]
    fn the_command_line_makes_sense_to_clap() {
        command().debug_assert();
    }

    #[test]
    fn the_help_names_every_command_on_two_screens() {
        let mut program = command();
        let help = program.render_help().to_string();
        assert!(help.lines().count() <= 2 * 25, "{help}");
        let words = Vec::from_iter(help.split([' ', ',', '\n']));
        for verb in program
            .get_subcommands()
            .filter(|it| it.get_name() != "help")
        {
            let name = verb.get_name();
            assert_eq!(words.contains(&name), !verb.is_hide_set(), "{name}: {help}");
        }
    }
}
