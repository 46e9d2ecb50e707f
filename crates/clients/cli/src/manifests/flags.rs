//! Flags that only some verbs with files have.
//!
//! Programs may build the arguments of `apply`, `plan` and `diff` whole, so those get no new
//! fields. Each verb declares its flags, and [`VerbFlags`] within its files reads them.

use clap::{Arg, ArgAction, ArgMatches, Command};

const SET: &str = "applyset";
const PRUNE: &str = "prune";
const PRINT: &str = "print-manifests";

/// The values of those flags. A flag that the verb lacks is unset.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct VerbFlags {
    pub(crate) set: Option<String>,
    pub(crate) prune: bool,
    pub(crate) output: Option<String>,
}

impl VerbFlags {
    pub(crate) fn for_sets() -> [Arg; 2] {
        [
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
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}
