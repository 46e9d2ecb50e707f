//! Commands and their flags, from clap.

use super::{check, plain, table};
use crate::config::settings;
use clap::{Arg, Command};

const HEAD: &str = "\
# Commands

`--help` prints the same for each command. [The command line](command-line.md) explains kubeconfigs and
exit codes. A command also takes the global flags of the commands above it.
";

const WITH_SETTINGS: [&str; 4] = [
    "pontoon dev",
    "pontoon server",
    "pontoon agent",
    "pontoon config show",
];

fn row(argument: &Arg) -> [String; 2] {
    let short = argument
        .get_short()
        .filter(|_| argument.get_long().is_some());
    let short = short
        .map(|letter| format!("`-{letter}`, "))
        .unwrap_or_default();
    let help = argument.get_long_help().or(argument.get_help());
    let mut help = help.map(ToString::to_string).unwrap_or_default();
    if argument.get_action().takes_values() {
        let mut values = argument.get_possible_values();
        values.retain(|value| !value.is_hide_set() && !argument.is_hide_possible_values_set());
        let names: Vec<&str> = values.iter().map(|value| value.get_name()).collect();
        if !names.is_empty() {
            help += &format!(" [values: {}]", names.join(", "));
        }
        for default in argument.get_default_values() {
            help += &format!(" [default: {}]", default.to_string_lossy());
        }
    }
    if let Some(variable) = argument.get_env() {
        help += &format!(" [env: {}]", variable.display());
    }
    [format!("{short}`{argument}`"), help]
}

fn describe(page: &mut String, path: &str, command: &Command, globals: &[&Arg]) {
    let level = "#".repeat(path.split(' ').count().max(2));
    let about = command.get_long_about().or(command.get_about());
    let about = plain(&about.map(ToString::to_string).unwrap_or_default());
    let usage = command.clone().render_usage();
    *page += &format!("\n{level} {path}\n\n{about}\n\n```text\n{usage}\n```\n");
    let mut own: Vec<&Arg> = command.get_arguments().collect();
    own.retain(|it| !it.is_hide_set() && it.get_id() != "help");
    own.retain(|it| !(it.is_global_set() && globals.contains(it)));
    if WITH_SETTINGS.contains(&path) {
        own.retain(|it| settings::named(it.get_id().as_str()).is_none());
        *page += "\nEach of its [settings](settings.md) is a flag too.\n";
    }
    if !own.is_empty() {
        *page += &table(["argument", "meaning"], own.iter().copied().map(row));
    }
    if let Some(more) = command.get_after_long_help().or(command.get_after_help()) {
        *page += &format!("\n```text\n{more}\n```\n");
    }
    own.retain(|it| it.is_global_set());
    own.extend_from_slice(globals);
    for below in command.get_subcommands() {
        if !below.is_hide_set() && below.get_name() != "help" {
            describe(page, &format!("{path} {}", below.get_name()), below, &own);
        }
    }
}

#[test]
fn the_page_is_current() {
    let (mut page, mut command) = (HEAD.to_owned(), crate::command::command());
    command.build();
    describe(&mut page, "pontoon", &command, &[]);
    check("commands", &page);
}
