//! The text of each setting and where it came from, and the ways to read it. A flag wins over the
//! environment, which wins over the file, which wins over the default.

use super::settings::{self, Role, Setting};
use super::{ConfigError, file};
use clap::ArgMatches;
use pontoon_types::internal::duration::parse_or_seconds;
use pontoon_types::internal::suggest;
use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::Duration;

/// The setting whose value is never printed.
const SECRET: &str = "token";

/// Where a value came from, the strongest first.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Source {
    /// Given on the command line.
    Flag,
    /// Given in this environment variable.
    Environment(String),
    /// Given in this file and line.
    File(PathBuf, usize),
    /// Nobody gave it.
    Default,
}

/// All settings. Those that the command does not read have their defaults.
#[derive(Debug, Clone)]
pub(crate) struct Values {
    role: Option<Role>,
    all: BTreeMap<&'static str, (String, Source)>,
    /// Lines of the file that are for another command. Several commands may share a file.
    pub(crate) warnings: Vec<String>,
}

impl Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Flag => f.write_str("flag"),
            Self::Environment(name) => write!(f, "environment {name}"),
            Self::File(path, line) => write!(f, "file {}, line {line}", path.display()),
            Self::Default => f.write_str("default"),
        }
    }
}

impl Values {
    pub(super) fn read(
        role: Option<Role>,
        matches: &ArgMatches,
        environment: impl Fn(&str) -> Option<String>,
        default_data_dir: &Path,
    ) -> Result<Self, ConfigError> {
        let flag = |name: &str| {
            // A command does not have the flags of every setting.
            let given = matches.try_get_many::<String>(name).ok().flatten()?;
            Some(given.map(String::as_str).collect::<Vec<_>>().join(","))
        };
        let path = flag("config").or_else(|| environment("PONTOON_CONFIG"));
        let read = path.as_ref().map(|path| file::read(Path::new(path)));
        let path = PathBuf::from(path.unwrap_or_default());
        let read = read.transpose().map_err(|why| ConfigError::File {
            path: path.clone(),
            why,
        });
        let mut entries = read?.unwrap_or_default();
        let (mut all, mut warnings) = (BTreeMap::new(), Vec::new());
        for setting in settings::all() {
            let (name, variable) = (setting.name, setting.variable());
            let entry = entries.remove(name);
            let in_file =
                entry.and_then(|it| Some((it.value?, Source::File(path.clone(), it.line))));
            if let (Some((_, from)), Some(command)) = (&in_file, role.map(Role::name))
                && !setting.is_for(role)
            {
                warnings.push(format!(
                    "{name} (from {from}) is not a setting of `{verb}`",
                    verb = suggest!("pontoon {}", command)
                ));
            }
            let in_variable = environment(&variable).filter(|value| !value.is_empty());
            let found = flag(name)
                .map(|value| (value, Source::Flag))
                .or(in_variable.map(|value| (value, Source::Environment(variable))))
                .or(in_file)
                .filter(|_| setting.is_read_by(role));
            let default = || (default_of(setting, role, default_data_dir), Source::Default);
            all.insert(name, found.unwrap_or_else(default));
        }
        Ok(Self {
            role,
            all,
            warnings,
        })
    }

    /// Whether the command has this setting.
    pub(crate) fn has(&self, name: &str) -> bool {
        settings::named(name).is_some_and(|setting| setting.is_for(self.role))
    }

    pub(crate) fn text(&self, name: &str) -> &str {
        &self.all[name].0
    }

    pub(crate) fn source(&self, name: &str) -> &Source {
        &self.all[name].1
    }

    /// The text, unless it is empty.
    pub(crate) fn given(&self, name: &str) -> Option<String> {
        Some(self.text(name).to_owned()).filter(|text| !text.is_empty())
    }

    /// The error for a value. `why` goes on from the value: "is not a number".
    pub(crate) fn wrong(&self, name: &'static str, why: &str) -> ConfigError {
        let (value, from) = self.all[name].clone();
        ConfigError::Value {
            name,
            from,
            value,
            why: why.to_owned(),
        }
    }

    pub(crate) fn parsed<T, E: Display>(
        &self,
        name: &'static str,
        parse: impl Fn(&str) -> Result<T, E>,
    ) -> Result<Option<T>, ConfigError> {
        let parsed = self.given(name).map(|text| parse(&text)).transpose();
        parsed.map_err(|why| self.wrong(name, &format!("cannot be used: {why}")))
    }

    pub(crate) fn entries(&self, name: &str) -> Vec<&str> {
        let entries = self.text(name).split(',').map(str::trim);
        entries.filter(|entry| !entry.is_empty()).collect()
    }

    pub(crate) fn list<T, E: Display>(
        &self,
        name: &'static str,
        parse: impl Fn(&str) -> Result<T, E>,
    ) -> Result<Vec<T>, ConfigError> {
        let parsed: Result<Vec<T>, E> = self.entries(name).into_iter().map(parse).collect();
        parsed.map_err(|why| self.wrong(name, &format!("cannot be used: {why}")))
    }

    /// Whether the value is `yes` and not `no`.
    pub(crate) fn is(&self, name: &'static str, yes: &str, no: &str) -> Result<bool, ConfigError> {
        match self.text(name) {
            text if text == yes || text == no => Ok(text == yes),
            _ => Err(self.wrong(name, &format!("is neither {yes} nor {no}"))),
        }
    }

    /// A decimal number, which may have `_` between its digits.
    pub(crate) fn number<T: FromStr + PartialOrd + Display>(
        &self,
        name: &'static str,
        range: RangeInclusive<T>,
    ) -> Result<T, ConfigError> {
        let number = self.text(name).replace('_', "").parse::<T>().ok();
        let why = format!("is not a number from {} to {}", range.start(), range.end());
        number
            .filter(|it| range.contains(it))
            .ok_or_else(|| self.wrong(name, &why))
    }

    /// A duration within a range of seconds. `or` names the setting's other values.
    pub(crate) fn duration(
        &self,
        name: &'static str,
        seconds: RangeInclusive<u64>,
        or: &str,
    ) -> Result<Duration, ConfigError> {
        let (least, most) = seconds.into_inner();
        let why = format!("is not a duration or a number of seconds from {least} to {most}{or}");
        parse_or_seconds(&self.text(name).replace('_', ""))
            .filter(|it| (Duration::from_secs(least)..=Duration::from_secs(most)).contains(it))
            .ok_or_else(|| self.wrong(name, &why))
    }

    /// An address to listen on. `None` when it is unset or `off`.
    pub(crate) fn listener(
        &self,
        name: &'static str,
    ) -> Result<Option<std::net::SocketAddr>, ConfigError> {
        let text = self.given(name).filter(|text| text != "off");
        let why = "is neither off nor ADDRESS:PORT, such as 127.0.0.1:9000";
        text.map(|text| text.parse().map_err(|_| self.wrong(name, why)))
            .transpose()
    }

    /// Two settings, each of which needs the other.
    pub(crate) fn pair<T: From<String>>(
        &self,
        first: &'static str,
        second: &'static str,
    ) -> Result<Option<(T, T)>, ConfigError> {
        match (self.given(first), self.given(second)) {
            (Some(first), Some(second)) => Ok(Some((first.into(), second.into()))),
            (Some(_), None) => Err(self.wrong(first, &format!("needs {second} too"))),
            (None, Some(_)) => Err(self.wrong(second, &format!("needs {first} too"))),
            (None, None) => Ok(None),
        }
    }

    /// Every setting of the command, its value and where it came from, a line each.
    pub(crate) fn show(&self) -> String {
        let is_shown = |name: &&str| self.has(name) || *self.source(name) != Source::Default;
        let names: Vec<&str> = settings::all().map(|it| it.name).filter(is_shown).collect();
        let width = names.iter().map(|name| name.len()).max().unwrap_or(0);
        let line = |name: &str| {
            let value = match self.text(name) {
                "" => "(unset)",
                _ if name == SECRET => "(not shown)",
                value => value,
            };
            format!("{name:width$}  {value}  ({})\n", self.source(name))
        };
        names.into_iter().map(line).collect()
    }
}

fn default_of(setting: &Setting, role: Option<Role>, default_data_dir: &Path) -> String {
    match setting.name {
        "data-dir" => default_data_dir.display().to_string(),
        "node-name" => nix::unistd::gethostname().map_or_else(
            |_| "node".into(),
            |name| name.to_string_lossy().to_lowercase(),
        ),
        "console-listen" if role == Some(Role::Dev) => "127.0.0.1:0".to_owned(),
        "console-listen" => "off".to_owned(),
        _ => setting.default.to_owned(),
    }
}
