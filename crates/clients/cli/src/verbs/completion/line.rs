//! What belongs at the end of an unfinished command line. It asks no server.
//!
//! An argument's `value_name` says what it takes: `TYPE/NAME`, `POD`, `NODE`, `FILE` and so on.

use clap::{Arg, Command, ValueHint};
use std::collections::BTreeMap;

/// What to offer.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Wanted {
    Words(Vec<String>),
    Files,
    Contexts,
    Kinds,
    /// The names of the objects of a kind.
    Names(String),
}

/// The finished words of a line.
pub(super) struct Line<'a> {
    verb: &'a Command,
    arguments: Vec<&'a str>,
    /// The values of flags, by their long names.
    pub flags: BTreeMap<&'a str, &'a str>,
    /// The flag whose value comes next.
    open: Option<&'a Arg>,
}

impl<'a> Line<'a> {
    /// `None` behind `--`. The command must be built, so that verbs have the global flags.
    pub(super) fn read(command: &'a Command, words: &'a [String]) -> Option<Self> {
        let mut line = Self {
            verb: command,
            arguments: Vec::new(),
            flags: BTreeMap::new(),
            open: None,
        };
        for word in words {
            if let Some(flag) = line.open.take() {
                line.note(flag, word);
            } else if word == "--" {
                return None;
            } else if word.starts_with('-') {
                match line.flag(word) {
                    Some((flag, Some(value))) => line.note(flag, value),
                    Some((flag, None)) if !flag.is_require_equals_set() => line.open = Some(flag),
                    _ => {}
                }
            } else if let Some(verb) = line.verb.find_subcommand(word) {
                line.verb = verb;
            } else {
                line.arguments.push(word);
            }
        }
        Some(line)
    }

    /// What to offer for the last word, and the end of that word which an offer must begin with.
    pub(super) fn wanted<'w>(&self, word: &'w str) -> (Wanted, &'w str) {
        if let Some(flag) = self.open {
            return self.value(flag, word);
        }
        if word.starts_with('-') {
            if let Some((flag, Some(value))) = self.flag(word) {
                return self.value(flag, value);
            }
            let flags = self.verb.get_arguments().filter(|it| !it.is_hide_set());
            let names = flags.filter_map(Arg::get_long).map(|it| format!("--{it}"));
            return (Wanted::Words(names.collect()), word);
        }
        let last = self.verb.get_positionals().last();
        let repeated = last.filter(|it| {
            it.get_num_args()
                .is_some_and(|count| count.max_values() > 1)
        });
        let next = self.verb.get_positionals().nth(self.arguments.len());
        if let Some(argument) = next.or(repeated).filter(|_| !self.verb.has_subcommands()) {
            return self.value(argument, word);
        }
        let verbs = self.verb.get_subcommands().filter(|it| !it.is_hide_set());
        let names = verbs.map(|it| it.get_name().to_owned());
        (Wanted::Words(names.collect()), word)
    }

    fn note(&mut self, flag: &'a Arg, value: &'a str) {
        self.flags
            .insert(flag.get_long().unwrap_or_default(), value);
    }

    /// The flag of a word if it takes a value, and the value if the word has it.
    fn flag<'w>(&self, word: &'w str) -> Option<(&'a Arg, Option<&'w str>)> {
        let verb = self.verb;
        let flags = move || {
            verb.get_arguments()
                .filter(|it| it.get_action().takes_values())
        };
        if let Some(long) = word.strip_prefix("--") {
            let (name, value) = match long.split_once('=') {
                Some((name, value)) => (name, Some(value)),
                None => (long, None),
            };
            return Some((flags().find(|it| it.get_long() == Some(name))?, value));
        }
        word.char_indices().skip(1).find_map(|(at, letter)| {
            let flag = flags().find(|it| it.get_short() == Some(letter))?;
            let rest = &word[at + letter.len_utf8()..];
            Some((
                flag,
                (!rest.is_empty()).then(|| rest.trim_start_matches('=')),
            ))
        })
    }

    fn value<'w>(&self, argument: &Arg, word: &'w str) -> (Wanted, &'w str) {
        let name = argument.get_value_names().and_then(<[_]>::first);
        let name = name.map_or("", |name| name.as_str());
        let names = |kind: &str| Wanted::Names(kind.to_owned());
        let wanted = match (argument.get_long(), name) {
            (Some("namespace"), _) => names("namespaces"),
            (Some("context"), _) | (_, "CONTEXT") => Wanted::Contexts,
            (_, "NODE") => names("nodes"),
            (None, "NAME") if matches!(self.verb.get_name(), "pod" | "node") => {
                names(self.verb.get_name())
            }
            _ if name.contains("TYPE/") || name.contains("TYPE[") => {
                return self.object(name, word);
            }
            _ if name.contains("FILE") || name.contains("DIR") => Wanted::Files,
            _ if argument.get_value_hint() == ValueHint::AnyPath => Wanted::Files,
            _ => {
                let values = argument.get_possible_values();
                Wanted::Words(values.iter().map(|it| it.get_name().to_owned()).collect())
            }
        };
        (wanted, word)
    }

    fn object<'w>(&self, form: &str, word: &'w str) -> (Wanted, &'w str) {
        if let Some((kind, name)) = word.split_once('/') {
            return (Wanted::Names(kind.to_owned()), name);
        }
        let is_two_words = form.contains("TYPE[/") || form.contains("TYPE NAME");
        match self.arguments.first() {
            Some(kind) if is_two_words && !kind.contains('/') => {
                (Wanted::Names((*kind).to_owned()), word)
            }
            _ if form.starts_with("POD") => (Wanted::Names("pods".to_owned()), word),
            _ => (Wanted::Kinds, word.rsplit(',').next().unwrap_or(word)),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn the_place_in_the_line_decides_what_is_offered() {
        let mut command = crate::harness::command();
        command.build();
        let names = |kind: &str| Wanted::Names(kind.to_owned());
        for (text, wanted, start) in [
            ("get po,se", Wanted::Kinds, "se"),
            ("-n get get -A pods a ", names("pods"), ""),
            ("logs -f deploy/w", names("deploy"), "w"),
            ("exec -itn shop ", names("pods"), ""),
            ("get pods --namespace=k", names("namespaces"), "k"),
            ("drain ", names("nodes"), ""),
            ("apply -f ", Wanted::Files, ""),
            ("config use-context ", Wanted::Contexts, ""),
        ] {
            let words: Vec<String> = text.split(' ').map(str::to_owned).collect();
            let (last, before) = words.split_last().unwrap();
            let line = Line::read(&command, before).unwrap();
            assert_eq!(line.wanted(last), (wanted, start), "{text}");
        }
    }
}
