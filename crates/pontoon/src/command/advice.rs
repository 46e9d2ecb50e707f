//! What to type instead, for command lines that clap cannot read: above all what hands that know
//! kubectl type.

use clap::{
    Command,
    error::{ContextKind, ContextValue, ErrorKind},
};
use pontoon_api::kinds;

/// kubectl's verbs that work on a Pontoon cluster and are not here.
const KUBECTLS: [&str; 3] = ["api-versions", "cluster-info", "cp"];

/// A hint for a command line that was refused; none where clap says enough. `words` are as they
/// were typed.
pub(super) fn hint(command: &Command, error: &clap::Error, words: &[String]) -> Option<String> {
    let told = |kind| match error.get(kind) {
        Some(ContextValue::String(text)) => Some(text.as_str()),
        _ => None,
    };
    match error.kind() {
        ErrorKind::InvalidSubcommand => {
            let word = told(ContextKind::InvalidSubcommand)?;
            if KUBECTLS.contains(&word) {
                return Some(format!("kubectl has {word}, and works on the same cluster"));
            }
            names_a_kind(word).then(|| format!("pontoon get {word}"))
        }
        ErrorKind::UnknownArgument => {
            let word = told(ContextKind::InvalidArg)?;
            let verb = words
                .iter()
                .find(|word| command.find_subcommand(word).is_some())?;
            match verb.as_str() {
                "exec" if !word.starts_with('-') => {
                    let at = words.iter().position(|typed| typed == word)?;
                    Some(format!(
                        "write the command after --: pontoon {} -- {}",
                        words[..at].join(" "),
                        words[at..].join(" ")
                    ))
                }
                "apply" | "create" | "delete" | "diff" | "plan" | "replace"
                    if std::path::Path::new(word).exists() =>
                {
                    Some(format!("files are named with -f: pontoon {verb} -f {word}"))
                }
                "get" if word == "--raw" => {
                    Some("kubectl has get --raw, and works on the same cluster".to_owned())
                }
                _ => None,
            }
        }
        _ => None,
    }
}

fn names_a_kind(word: &str) -> bool {
    kinds::all().iter().any(|kind| {
        let found = kind.descriptor();
        found.plural == word || found.singular == word || found.short_names.contains(&word)
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    fn hint(line: &str) -> Option<String> {
        let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
        let command = crate::command::command();
        let error = command.clone().try_get_matches_from(&words).unwrap_err();
        super::hint(&command, &error, &words[1..])
    }

    #[test]
    fn what_was_meant_is_offered() {
        for (line, meant) in [
            ("pontoon pods", "pontoon get pods"),
            ("pontoon svc", "pontoon get svc"),
            (
                "pontoon cp web:/etc/hosts .",
                "kubectl has cp, and works on the same cluster",
            ),
            (
                "pontoon exec deploy/redis redis-cli ping",
                "write the command after --: pontoon exec deploy/redis -- redis-cli ping",
            ),
            (
                "pontoon apply /dev/null",
                "files are named with -f: pontoon apply -f /dev/null",
            ),
        ] {
            assert_eq!(hint(line).as_deref(), Some(meant), "{line}");
        }
        for line in [
            "pontoon fly",
            "pontoon get pods --fly",
            "pontoon apply /none/web.yaml",
        ] {
            assert_eq!(hint(line), None, "{line}");
        }
    }
}
