//! `pontoon updater`: the command line of the service that installs releases on this machine.
//!
//! Paths and commands have no defaults, so only root's configuration can restart or reboot a machine.
//! The next version takes over with the same arguments, so a flag is never removed.

use anyhow::Context as _;
use clap::{ArgMatches, Args, Command, FromArgMatches as _};
use pontoon_release::internal::updater::{self, Settings};
use pontoon_telemetry::log;
use std::os::unix::process::CommandExt as _;
use std::path::{PathBuf, absolute};
use std::time::Duration;

#[derive(Args)]
struct Options {
    /// Where the updater keeps its state, and where server and agent leave orders.
    #[arg(long, value_name = "DIR")]
    directory: PathBuf,
    /// The file from which server and agent are started.
    #[arg(long, value_name = "FILE")]
    program: PathBuf,
    /// The directory of trusted minisign public keys, named NAME.pub.
    #[arg(long, value_name = "DIR")]
    keys: PathBuf,
    /// A shell command that restarts one service. Give the server's first, then the agent's.
    #[arg(long, value_name = "COMMAND", required = true)]
    restart_command: Vec<String>,
    /// A shell command that reboots the machine.
    #[arg(long, value_name = "COMMAND")]
    reboot_command: String,
    /// A shell command in which $NEW_PROGRAM checks this machine's settings.
    #[arg(long, value_name = "COMMAND")]
    check_command: Option<String>,
    /// How long the new program's check may take.
    #[arg(long, value_name = "SECONDS", default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..=3600))]
    check_seconds: u64,
    /// A shell command that installs the other files of $ARCHIVE when an upgrade is finished.
    #[arg(long, value_name = "COMMAND")]
    finish_command: Option<String>,
    /// A file whose content changes with each boot.
    #[arg(
        long,
        value_name = "FILE",
        default_value = "/proc/sys/kernel/random/boot_id"
    )]
    boot_id_file: PathBuf,
}

pub(crate) fn command() -> Command {
    Options::augment_args(Command::new("updater"))
        .about("Run the service that installs signed releases on this machine and reboots it")
}

/// Returns only when it fails.
pub(crate) fn run(given: &ArgMatches) -> anyhow::Result<()> {
    let options = Options::from_arg_matches(given)?;
    let logs = log::Config {
        format: log::Format::Auto,
        filter: None,
    };
    let _telemetry =
        pontoon_telemetry::start(&logs, None).context("telemetry cannot be started")?;
    let program = absolute(options.program)?;
    updater::run(Settings {
        directory: absolute(options.directory)?,
        program: program.clone(),
        keys: absolute(options.keys)?,
        check_command: options.check_command,
        check_timeout: Duration::from_secs(options.check_seconds),
        restart_commands: options.restart_command,
        finish_command: options.finish_command,
        reboot_command: options.reboot_command,
        boot_id_file: options.boot_id_file,
    })?;
    let error = std::process::Command::new(&program)
        .args(std::env::args_os().skip(1))
        .exec();
    Err(error).with_context(|| format!("{} cannot be run", program.display()))
}
