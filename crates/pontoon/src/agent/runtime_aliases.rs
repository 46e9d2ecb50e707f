//! More names for the node's runtimes, for RuntimeClasses that were written for another cluster.

use anyhow::{Context as _, ensure};
use clap::{Arg, ArgAction, ArgMatches};
use pontoon_api::validation::format::dns_label;
use std::collections::BTreeMap;

const NAME: &str = "runtime-alias";

/// The flag.
pub(super) fn argument() -> Arg {
    Arg::new(NAME)
        .long(NAME)
        .value_name("NAME=RUNTIME")
        .help("One more handler for RuntimeClasses, which is only another name for a runtime of this node, such as runc=process")
        .value_delimiter(',')
        .action(ArgAction::Append)
        .env("PONTOON_RUNTIME_ALIASES")
}

/// The runtime of each alias. No alias hides another handler, which may isolate pods better.
pub(super) fn read(matches: &ArgMatches) -> anyhow::Result<BTreeMap<String, String>> {
    let given = |flag: &str| matches.get_many::<String>(flag).into_iter().flatten();
    let of_containerd = matches.get_raw("containerd-handler").into_iter().flatten();
    let taken: Vec<&str> = of_containerd
        .filter_map(|handler| handler.to_str()?.split('=').next())
        .chain(super::options::RUNTIMES)
        .collect();
    let mut aliases = BTreeMap::new();
    for text in given(NAME) {
        let (alias, runtime) = text.split_once('=').with_context(|| {
            format!("--{NAME} {text}: write NAME=RUNTIME, such as runc=process")
        })?;
        ensure!(
            dns_label(alias).is_empty(),
            "--{NAME} {text}: a name has up to 63 lower-case letters, digits and inner hyphens"
        );
        ensure!(
            given("runtime").any(|name| name == runtime),
            "--{NAME} {text}: --runtime does not name {runtime:?}"
        );
        ensure!(
            !taken.contains(&alias) && !aliases.contains_key(alias),
            "--{NAME} {text}: another handler has this name"
        );
        aliases.insert(alias.to_owned(), runtime.to_owned());
    }
    Ok(aliases)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn aliases(text: &str) -> anyhow::Result<BTreeMap<String, String>> {
        let command = clap::Command::new("agent").args(crate::agent::options::arguments());
        let flags =
            "agent --runtime process,containerd --containerd-handler kata=/k --runtime-alias";
        read(&command.get_matches_from(flags.split(' ').chain([text])))
    }

    #[test]
    fn an_alias_is_a_free_name_for_a_runtime_of_the_node() {
        let both = aliases("crun=process,runc=containerd").unwrap();
        assert_eq!([&both["crun"], &both["runc"]], ["process", "containerd"]);
        for (text, why) in [
            ("runc", "write NAME=RUNTIME"),
            ("=process", "lower-case"),
            ("runc=docker", "--runtime does not name"),
            ("docker=process", "another handler"),
            ("kata=process", "another handler"),
            ("a=process,a=containerd", "another handler"),
        ] {
            let error = aliases(text).unwrap_err().to_string();
            assert!(error.contains(why), "{text}: {error}");
        }
    }
}
