//! Flags that only some verbs with files have.
//!
//! Programs may build the arguments of `apply`, `plan` and `diff` whole, so those get no new
//! fields. Each verb declares its flags, and [`VerbFlags`] within its files reads them.

use crate::compose::MoveInFlags;
use clap::{Arg, ArgAction, ArgMatches, Command};
use pontoon_compose_client::internal::ImageLookup;

const SET: &str = "applyset";
const PRUNE: &str = "prune";
const PULL: &str = "pull";
const PRINT: &str = "print-manifests";

/// The values of those flags. A flag that the verb lacks is unset.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct VerbFlags {
    pub(crate) set: Option<String>,
    pub(crate) prune: bool,
    pub(crate) output: Option<String>,
    pub(crate) pull: Option<PullPolicy>,
    pub(crate) move_in: MoveInFlags,
}

/// When a registry is asked for the image of a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum PullPolicy {
    Always,
    Missing,
    Never,
    /// As the service's pull_policy says.
    Policy,
}

impl From<PullPolicy> for ImageLookup {
    fn from(policy: PullPolicy) -> Self {
        match policy {
            PullPolicy::Always => Self::Always,
            PullPolicy::Missing => Self::Missing,
            PullPolicy::Never => Self::Never,
            PullPolicy::Policy => Self::AsWritten,
        }
    }
}

impl VerbFlags {
    pub(crate) fn for_sets() -> [Arg; 3] {
        [
            Arg::new(PULL)
                .long(PULL)
                .value_name("WHEN")
                .value_parser(clap::value_parser!(PullPolicy))
                .num_args(0..=1)
                .default_value("policy")
                .default_missing_value("always")
                .help_heading("Compose files")
                .help("When to ask registries for newer images; alone it means always"),
            Arg::new(SET)
                .long(SET)
                .value_name("NAME")
                .value_parser(clap::builder::NonEmptyStringValueParser::new())
                .help("The set that the objects are members of [default: the compose project]"),
            Arg::new(PRUNE).long(PRUNE).action(ArgAction::SetTrue).help(
                "Delete members of the set that are not in the files, except those with data",
            ),
        ]
    }

    pub(crate) fn for_printing() -> Arg {
        Arg::new(PRINT)
            .short('o')
            .long("output")
            .value_name("FORMAT")
            .value_parser(["json", "yaml"])
            .help(
                "json prints the plan for programs. yaml prints the manifests of the files instead",
            )
    }
}

impl clap::Args for VerbFlags {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}

impl clap::FromArgMatches for VerbFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let text = |id: &str| matches.try_get_one::<String>(id).ok().flatten().cloned();
        Ok(Self {
            set: text(SET),
            prune: matches!(matches.try_get_one::<bool>(PRUNE), Ok(Some(true))),
            output: text(PRINT),
            pull: matches
                .try_get_one::<PullPolicy>(PULL)
                .ok()
                .flatten()
                .copied(),
            move_in: MoveInFlags::of(matches),
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}
