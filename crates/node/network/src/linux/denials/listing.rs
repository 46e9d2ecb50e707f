//! A table of another firewall, read from text. Pure.
//!
//! The JSON of `nft` would not do: it leaves out the ports and states of rules that `iptables` wrote.

use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(super) struct Listing {
    /// The lines of each chain, with the one that names its hook.
    pub(super) chains: BTreeMap<String, Vec<String>>,
    /// The elements of each named set or map, between commas. For an ipset, `@` and the name of its copy.
    pub(super) sets: BTreeMap<String, String>,
}

impl Listing {
    /// Reads the output of `nft --stateless list table`.
    pub(super) fn of_nft(text: &str) -> Self {
        let mut listing = Self::default();
        let text = text.replace("\n\t\t\t", " ").replace("\n\t\t}", " }");
        let mut block = ("", "");
        for line in text.lines() {
            let Some(inner) = line.strip_prefix("\t\t") else {
                let mut words = line.split_whitespace();
                block = (words.next().unwrap_or(""), words.next().unwrap_or(""));
                if block.0 == "flags" && line.contains("dormant") {
                    return Self::default();
                }
                continue;
            };
            match block {
                ("chain", name) => listing.push(name, inner),
                ("set" | "map", name) => {
                    let set = listing.sets.entry(name.to_owned()).or_default();
                    if let Some(elements) = inner.strip_prefix("elements = ") {
                        set.push_str(elements.trim_matches(['{', '}', ' ']));
                    }
                }
                _ => {}
            }
        }
        listing
    }

    /// Reads the output of `iptables-restore-translate`, which comments out what it cannot translate.
    pub(super) fn of_translation(text: &str) -> Self {
        let mut listing = Self::default();
        for line in text.lines() {
            let after = |prefix: &str| line.strip_prefix(prefix)?.split_once(' ');
            if let Some((chain, hook)) = after("add chain ip filter ") {
                listing.push(chain, hook.trim_start_matches("{ "));
            } else if let Some((chain, rule)) = after("add rule ip filter ") {
                listing.push(chain, rule);
            } else if let Some((chain, rule)) = after("# -t filter -A ") {
                let rule = rule
                    .replace("-j DROP", "drop")
                    .replace("-j ACCEPT", "accept")
                    .replace("-j RETURN", "return")
                    .replace("-j REJECT", "reject");
                listing.push(chain, &rule.replace("-j ", "jump ").replace("--", ""));
            }
        }
        listing
    }

    fn push(&mut self, chain: &str, line: &str) {
        let lines = self.chains.entry(chain.to_owned()).or_default();
        lines.push(line.to_owned());
    }
}
