//! Switches as kubectl's users write them: `--all-containers=true`, `--no-headers=false`.

use clap::{Arg, ArgAction, Command};
use std::ffi::OsString;

/// The command line with each `--switch=true` as `--switch`, and without each `--switch=false`. What is behind `--` is
/// somebody else's.
pub(crate) fn plain(command: &Command, words: impl IntoIterator<Item = OsString>) -> Vec<OsString> {
    let mut words = words.into_iter();
    let mut plain: Vec<OsString> = words.next().into_iter().collect();
    let mut level = command;
    while let Some(word) = words.next() {
        let text = word.to_str().unwrap_or("");
        let begins_command =
            !text.starts_with('-') && level.get_positionals().any(Arg::is_trailing_var_arg_set);
        if text == "--" || begins_command {
            plain.push(word);
            break;
        }
        if let Some(below) = level.find_subcommand(text) {
            level = below;
        } else if let Some((name, value)) = text
            .strip_prefix("--")
            .and_then(|flag| flag.split_once('='))
        {
            let switch = flag(command, level, |argument| argument.get_long() == Some(name))
                .is_some_and(|found| matches!(found.get_action(), ArgAction::SetTrue));
            match value {
                "true" if switch => {
                    plain.push(format!("--{name}").into());
                    continue;
                }
                "false" if switch => continue,
                _ => {}
            }
        } else if takes_next(command, level, text) {
            // A value may be called as a verb is.
            plain.push(word);
            plain.extend(words.next());
            continue;
        }
        plain.push(word);
    }
    plain.extend(words);
    plain
}

/// A flag of this level, or one that every level has.
fn flag<'a>(
    root: &'a Command,
    level: &'a Command,
    is_it: impl Fn(&Arg) -> bool,
) -> Option<&'a Arg> {
    let mut all = level.get_arguments().chain(root.get_arguments());
    all.find(|argument| is_it(argument))
}

/// Whether a flag's value is the next word.
fn takes_next(root: &Command, level: &Command, text: &str) -> bool {
    let found = match (text.strip_prefix("--"), text.strip_prefix('-')) {
        (Some(name), _) => flag(root, level, |argument| argument.get_long() == Some(name)),
        (None, Some(letters)) if letters.chars().count() == 1 => {
            let letter = letters.chars().next();
            flag(root, level, |argument| argument.get_short() == letter)
        }
        _ => None,
    };
    found.is_some_and(|found| {
        matches!(found.get_action(), ArgAction::Set | ArgAction::Append)
            && !found.is_require_equals_set()
    })
}

#[cfg(test)]
mod tests {
    fn typed(line: &str) -> String {
        let words = ["pontoon"].into_iter().chain(line.split(' '));
        let plain = super::plain(&crate::harness::command(), words.map(Into::into));
        let plain: Vec<_> = plain
            .iter()
            .map(|word| word.to_str().unwrap_or("?"))
            .collect();
        assert_eq!(plain[0], "pontoon");
        plain[1..].join(" ")
    }

    #[test]
    fn a_switch_may_be_given_its_value() {
        for (line, plain) in [
            (
                "logs web --all-containers=true",
                "logs web --all-containers",
            ),
            ("get pods --no-headers=false -A", "get pods -A"),
            ("-n get get pods --watch=true", "-n get get pods --watch"),
            (
                "compose run --rm=true web tool --rm=false",
                "compose run --rm web tool --rm=false",
            ),
        ] {
            assert_eq!(typed(line), plain);
        }
        for line in [
            "rollout status deploy/web --watch=false",
            "get pods --output=true",
            "exec web -- tool --quiet=true",
        ] {
            assert_eq!(typed(line), line);
        }
    }
}
