//! The commands that findings suggest.

use crate::object::{Head, is_built_in};
pub use pontoon_types::internal::Command;
use pontoon_types::internal::suggest;

/// A line of a server that is a command of `pontoon`, and has only words that need no quotes.
pub(crate) fn parse(line: &str) -> Option<Command> {
    Some(suggest!("pontoon").with_argv(line.split(' ').skip(1))).filter(|it| it.to_string() == line)
}

/// Whether its verb changes nothing. Call it before `add_flags_of`.
pub(crate) fn only_reads(command: &Command) -> bool {
    matches!(
        command.verb(),
        Some("describe" | "get" | "history" | "logs" | "top" | "why")
    )
}

impl Head {
    /// The command in the object's namespace.
    pub(crate) fn command(&self, command: Command) -> Command {
        command.in_namespace(&self.namespace)
    }

    /// A verb for the object, such as `pontoon why pod/web -n shop`.
    pub(crate) fn verb(&self, verb: &'static str) -> Command {
        self.command(suggest!("pontoon {} {}", verb, self.argument()))
    }

    /// Such as `pod/web`.
    pub(crate) fn argument(&self) -> String {
        let (kind, name) = (self.kind.to_lowercase(), &self.name);
        match self.api_version.split_once('/') {
            Some((group, _)) if !is_built_in((&self.api_version, &self.kind)) => {
                format!("{kind}.{group}/{name}")
            }
            _ => format!("{kind}/{name}"),
        }
    }
}
