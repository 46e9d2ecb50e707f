//! What a setting is, and the flags that are made of the table.

use super::table::GROUPS;
use clap::{Arg, ArgAction};

/// A command that has settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Role {
    Dev,
    Server,
    Agent,
}

/// One setting.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Setting {
    pub(crate) roles: &'static [Role],
    /// Its name as a flag and in the file: `data-dir`.
    pub(crate) name: &'static str,
    /// What stands for its value in help texts.
    pub(crate) value: &'static str,
    /// Empty where there is none, or where the help text describes it.
    pub(crate) default: &'static str,
    pub(crate) help: &'static str,
    is_list: bool,
    variable: Option<&'static str>,
}

impl Role {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Dev => "dev",
            Self::Server => "server",
            Self::Agent => "agent",
        }
    }
}

impl Setting {
    pub(super) const fn new(
        roles: &'static [Role],
        name: &'static str,
        value: &'static str,
    ) -> Self {
        Self {
            roles,
            name,
            value,
            default: "",
            help: "",
            is_list: false,
            variable: None,
        }
    }

    pub(super) const fn or(self, default: &'static str) -> Self {
        Self { default, ..self }
    }

    pub(super) const fn help(self, help: &'static str) -> Self {
        Self { help, ..self }
    }

    /// Its value has entries between commas, and its flag may be repeated.
    pub(super) const fn list(self) -> Self {
        Self {
            is_list: true,
            ..self
        }
    }

    /// Its variable was released under a name that does not follow the rule.
    pub(super) const fn in_variable(self, name: &'static str) -> Self {
        Self {
            variable: Some(name),
            ..self
        }
    }

    /// Its environment variable.
    pub(crate) fn variable(&self) -> String {
        let by_rule = || format!("PONTOON_{}", self.name.replace('-', "_").to_uppercase());
        self.variable.map_or_else(by_rule, str::to_owned)
    }

    /// Whether the command has it. `None` stands for any command.
    pub(super) fn is_for(&self, role: Option<Role>) -> bool {
        role.is_none_or(|role| self.roles.contains(&role))
    }

    /// Whether the command reads it. `dev` has a server inside, which reads all its variables and keys.
    pub(super) fn is_read_by(&self, role: Option<Role>) -> bool {
        self.is_for(role) || (role == Some(Role::Dev) && self.is_for(Some(Role::Server)))
    }

    fn argument(&self) -> Arg {
        let default = match self.default {
            "" => String::new(),
            value => format!(" [default: {value}]"),
        };
        let action = if self.is_list {
            ArgAction::Append
        } else {
            ArgAction::Set
        };
        Arg::new(self.name)
            .long(self.name)
            .value_name(self.value)
            .action(action)
            .allow_negative_numbers(true)
            .help(format!("{}{default} [env: {}]", self.help, self.variable()))
    }
}

pub(crate) fn all() -> impl Iterator<Item = &'static Setting> {
    GROUPS.iter().flat_map(|(_, settings)| settings.iter())
}

pub(crate) fn named(name: &str) -> Option<&'static Setting> {
    all().find(|setting| setting.name == name)
}

/// `--config`, and the flags of one command's settings or of all.
pub(crate) fn arguments(role: Option<Role>) -> Vec<Arg> {
    let file = Arg::new("config")
        .long("config")
        .value_name("FILE")
        .help("A YAML file of settings. Its keys are the names of the flags [env: PONTOON_CONFIG]");
    let mut flags = vec![file];
    for (heading, settings) in GROUPS {
        let own = settings.iter().filter(|setting| setting.is_for(role));
        flags.extend(own.map(|setting| setting.argument().help_heading(*heading)));
    }
    flags
}
