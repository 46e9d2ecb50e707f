//! `--as`, `--as-group` and `--as-uid`.

#[allow(deprecated)]
pub use crate::compat::{adopt, with_flags};

use clap::{Arg, ArgAction, ArgMatches, builder::NonEmptyStringValueParser};
use pontoon_identity::kubeconfig::Impersonation;

/// Each flag that was typed replaces its field of a kubeconfig.
pub(crate) fn apply(typed: Impersonation, wanted: &mut Impersonation) {
    wanted.user = typed.user.or(wanted.user.take());
    wanted.uid = typed.uid.or(wanted.uid.take());
    if !typed.groups.is_empty() {
        wanted.groups = typed.groups;
    }
}

pub(crate) fn flags(place: &str) -> [Arg; 3] {
    [
        ("as", "USER", "Act as this user"),
        (
            "as-group",
            "GROUP",
            "With --as: a group of that user. Can be repeated",
        ),
        ("as-uid", "UID", "With --as: the uid of that user"),
    ]
    .map(|(name, value, help)| {
        Arg::new(format!("{place}-{name}"))
            .long(name)
            .value_name(value)
            .value_parser(NonEmptyStringValueParser::new())
            .action(ArgAction::Append)
            .help(help)
            .help_heading("Cluster")
    })
}

pub(crate) fn read(matches: &ArgMatches) -> Impersonation {
    let verb = matches.subcommand().map_or(matches, |(_, verb)| verb);
    let values = |name: &str| {
        let mut all: Vec<String> = Vec::new();
        for (place, level) in [("before", matches), ("behind", verb)] {
            if let Ok(Some(given)) = level.try_get_many::<String>(&format!("{place}-{name}")) {
                all.extend(given.cloned());
            }
        }
        all
    };
    let mut typed = Impersonation::default();
    typed.user = values("as").pop();
    typed.uid = values("as-uid").pop();
    typed.groups = values("as-group");
    typed
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn typed(line: &str) -> Impersonation {
        let command = crate::harness::command();
        read(&command.try_get_matches_from(line.split(' ')).unwrap())
    }

    #[test]
    fn each_invocation_of_a_process_acts_as_its_own_user() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let kubeconfig = "current-context: a
contexts: [{name: a, context: {cluster: a, user: a}}]
clusters: [{name: a, cluster: {server: 'https://127.0.0.1:1'}}]
users: [{name: a, user: {token: t, as: carl}}]";
        std::fs::write(&file, kubeconfig).unwrap();
        for (flag, user) in [("--as=ann", "ann"), ("--as=bob", "bob"), ("-A", "carl")] {
            let line = [
                "pontoon",
                "get",
                "pods",
                flag,
                "--kubeconfig",
                file.path().to_str().unwrap(),
            ];
            let matches = crate::harness::command()
                .try_get_matches_from(line)
                .unwrap();
            let invocation =
                crate::invocation::Invocation::read(&matches, crate::harness::SURROUNDINGS);
            let profile = crate::kubeconfig::read(&invocation.unwrap()).unwrap();
            assert_eq!(profile.impersonation.user.as_deref(), Some(user));
        }
    }

    #[test]
    fn the_flags_count_at_every_place_but_not_where_a_verb_has_its_own() {
        let both = typed("pontoon --as-group a rollout status deploy/web --as ann --as-group b");
        assert_eq!(both.user.as_deref(), Some("ann"));
        assert_eq!(both.groups, ["a", "b"]);
        assert_eq!(typed("pontoon can-i get pods --as ann").user, None);
        assert!(typed("pontoon --as ann can-i get pods").user.is_some());
    }
}
