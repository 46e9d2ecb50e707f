//! More names for the node's runtimes, for RuntimeClasses that were written for another cluster.

use crate::config::{ConfigError, Values};
use pontoon_api::validation::format::dns_label;
use std::collections::BTreeMap;

const NAME: &str = "runtime-alias";

/// The runtime of each alias. No alias hides another handler, which may isolate pods better.
pub(super) fn read(values: &Values) -> Result<BTreeMap<String, String>, ConfigError> {
    let of_containerd = values.entries("containerd-handler").into_iter();
    let taken: Vec<&str> = of_containerd
        .filter_map(|handler| handler.split('=').next())
        .chain(super::options::RUNTIMES)
        .collect();
    let mut aliases = BTreeMap::<String, String>::new();
    for text in values.entries(NAME) {
        let wrong = |why: &str| Err(values.wrong(NAME, &format!("cannot have {text}: {why}")));
        let Some((alias, runtime)) = text.split_once('=') else {
            return wrong("write NAME=RUNTIME, such as runc=process");
        };
        if !dns_label(alias).is_empty() {
            return wrong("a name has up to 63 lower-case letters, digits and inner hyphens");
        }
        if !values.entries("runtime").contains(&runtime) {
            return wrong(&format!("--runtime does not name {runtime:?}"));
        }
        if taken.contains(&alias) || aliases.contains_key(alias) {
            return wrong("another handler has this name");
        }
        aliases.insert(alias.to_owned(), runtime.to_owned());
    }
    Ok(aliases)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn aliases(text: &str) -> Result<BTreeMap<String, String>, ConfigError> {
        let flags = "--runtime process,containerd --containerd-handler kata=/k --runtime-alias";
        let flags: Vec<&str> = flags.split(' ').chain([text]).collect();
        let config = crate::config::tests::read_as(None, &flags, &[])?;
        Ok(config.node.agent.runtime_aliases)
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
