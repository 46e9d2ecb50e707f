//! The command line of `pontoon dev`.

use super::{Mode, detach, stop};
use crate::config::{Config, Role, settings};
use clap::{Arg, ArgAction, ArgMatches, Command};

pub(crate) fn command() -> Command {
    let switch = |name: &'static str| Arg::new(name).long(name).action(ArgAction::SetTrue);
    // These choose the cluster, before and after `stop` and `reset`.
    let settings = settings::arguments(Some(Role::Dev))
        .into_iter()
        .map(|flag| {
            let chooses = matches!(flag.get_id().as_str(), "config" | "data-dir");
            flag.global(chooses)
        });
    let stop = Command::new("stop")
        .about("End the cluster and its pods, also after a crash; keep its data");
    let reset = Command::new("reset")
        .about("Stop the cluster, and delete its objects, volumes, images and backups")
        .arg(switch("yes").short('y').help("Do not ask on a terminal"));
    Command::new("dev")
        .about("Run a whole cluster in this process: no root, no Docker")
        .arg(
            switch("detach")
                .short('d')
                .help("Run in the background, and return when the cluster is ready"),
        )
        .arg(switch("keep-pods").help("Leave pods running at the end; the next start finds them"))
        .arg(switch(detach::CHILD).hide(true))
        .args(settings)
        .subcommands([stop, reset])
}

pub(crate) fn run(config: Config, given: &ArgMatches) -> anyhow::Result<()> {
    let mode = Mode {
        keeps_pods: given.get_flag("keep-pods"),
        is_detached: given.get_flag(detach::CHILD),
    };
    match given.subcommand() {
        Some(("stop", _)) => stop::stop(config),
        Some(("reset", given)) => stop::reset(config, given.get_flag("yes")),
        _ if given.get_flag("detach") && !mode.is_detached => detach::start(&config),
        _ => super::serve(config, mode),
    }
}
