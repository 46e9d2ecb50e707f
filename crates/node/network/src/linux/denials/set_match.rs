//! Rewrites the `-m set` matches of iptables as look-ups such as `ip saddr @ipset:NAME`. Pure.
//!
//! `nft` lists such a match without its arguments, and `iptables-restore-translate` gives up on its
//! whole rule. So the arguments come from `iptables-save`, by their order in the chain.

use super::listing::Listing;
use super::rule::words;
use std::collections::{BTreeMap, BTreeSet};

/// Begins an ipset's key in [`Listing::sets`]. No set of nftables has a colon in its name.
pub(super) const PREFIX: &str = "ipset:";

/// A match that can be translated, with a number that nobody uses, and its translation.
const PLACEHOLDER: &str = "-m devgroup --src-group 0x69707365";
const TRANSLATED: &str = "iifgroup 0x69707365";
const UNNAMED: &str = "xt match set";

/// The output of `iptables-save` with a placeholder for each match, for the translator.
pub(super) fn with_placeholders(saved: &str) -> String {
    let saved = without_escapes(saved);
    let hide = |line| replace(line, saved_length, || PLACEHOLDER.to_owned()) + "\n";
    saved.lines().map(hide).collect()
}

/// A translation with its placeholders in the form in which `nft` lists the matches.
pub(super) fn without_placeholders(translation: &str) -> String {
    (translation.replace(TRANSLATED, UNNAMED)).replace(PLACEHOLDER, UNNAMED)
}

pub(super) fn is_in(listing: &Listing) -> bool {
    rules(listing).next().is_some()
}

/// The rules that have such a match.
pub(super) fn rules(listing: &Listing) -> impl Iterator<Item = &String> {
    listing.chains.values().flatten().filter(|it| count(it) > 0)
}

/// Returns the names of the ipsets. A chain that does not agree with `saved` stays as it is.
pub(super) fn rewrite(listing: &mut Listing, saved: &str) -> BTreeSet<String> {
    let (saved, mut names) = (without_escapes(saved), BTreeSet::new());
    let mut chains = BTreeMap::<&str, Vec<String>>::new();
    for line in saved.lines() {
        let ["-A", chain, rule @ ..] = &words(line)[..] else {
            continue;
        };
        let lookups = find(rule, saved_length).map(|it| lookup(&it[2..], &mut names));
        chains.entry(*chain).or_default().extend(lookups);
    }
    for (chain, lookups) in chains {
        let lines = listing.chains.get_mut(chain);
        let lines =
            lines.filter(|all| all.iter().map(|it| count(it)).sum::<usize>() == lookups.len());
        let mut lookups = lookups.into_iter();
        for line in lines.into_iter().flatten() {
            *line = replace(line, listed_length, || lookups.next().unwrap_or_default());
        }
    }
    names
}

/// An escaped quote must not end a comment.
fn without_escapes(saved: &str) -> String {
    saved.replace("\\\\", "_").replace("\\\"", "_")
}

/// Options that change the result stay, so that the rule counts as not understood.
fn lookup(arguments: &[&str], names: &mut BTreeSet<String>) -> String {
    let (operator, arguments) = match arguments {
        ["!", rest @ ..] => ("!= ", rest),
        _ => ("", arguments),
    };
    let ["--match-set", name, directions, options @ ..] = arguments else {
        return UNNAMED.to_owned();
    };
    let field = match directions.split(',').next() {
        // `ipset` would take the name for an option.
        _ if name.starts_with('-') => return UNNAMED.to_owned(),
        Some("src") => "saddr",
        Some("dst") => "daddr",
        _ => return UNNAMED.to_owned(),
    };
    names.insert((*name).to_owned());
    let lookup = format!("ip {field} {operator}@{PREFIX}{name}");
    let is_harmless = |it: &&str| matches!(*it, "!" | "--update-counters" | "--update-subcounters");
    match options.iter().all(is_harmless) {
        true => lookup,
        false => format!("{lookup} {}", options.join(" ")),
    }
}

/// The number of words of the match that begins here, if one does.
type Length = fn(&[&str]) -> Option<usize>;

fn saved_length(words: &[&str]) -> Option<usize> {
    let rest = words.strip_prefix(&["-m", "set"])?;
    let end = rest.iter().position(|it| matches!(*it, "-m" | "-j" | "-g"));
    Some(2 + end.unwrap_or(rest.len()))
}

fn listed_length(words: &[&str]) -> Option<usize> {
    match words {
        ["xt", "match", "set" | "\"set\"", ..] => Some(3),
        // Before nft 1.0.6.
        ["#", "match-set", _, _, ..] => Some(4),
        ["#", "!", "match-set", _, _, ..] => Some(5),
        _ => None,
    }
}

fn find<'a>(words: &'a [&'a str], length: Length) -> impl Iterator<Item = &'a [&'a str]> {
    (0..words.len()).filter_map(move |at| Some(&words[at..at + length(&words[at..])?]))
}

fn count(line: &str) -> usize {
    find(&words(line), listed_length).count()
}

fn replace(line: &str, length: Length, mut next: impl FnMut() -> String) -> String {
    let (words, mut parts, mut at) = (words(line), Vec::new(), 0);
    while at < words.len() {
        let found = length(&words[at..]);
        parts.push(found.map_or_else(|| words[at].to_owned(), |_| next()));
        at += found.unwrap_or(1);
    }
    parts.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    const SAVED: &str = "-A IN -m set ! --match-set drop src ! --update-counters \
        -m comment --comment \"a \\\" -m set b\" -m set --match-set b dst --return-nomatch -j DROP";

    fn rewritten(rule: &str) -> String {
        let mut listing = Listing::of_translation(&format!("add rule ip filter IN {rule}"));
        assert!(is_in(&listing));
        assert_eq!(Vec::from_iter(rewrite(&mut listing, SAVED)), ["b", "drop"]);
        listing.chains["IN"].concat()
    }

    #[test]
    fn each_form_of_a_match_gets_its_arguments() {
        for rule in [
            "xt match set xt match \"set\" drop",
            "# ! match-set drop src # match-set b dst drop",
        ] {
            let wanted = "ip saddr != @ipset:drop ip daddr @ipset:b --return-nomatch drop";
            assert_eq!(rewritten(rule), wanted);
        }
    }

    #[test]
    fn a_chain_that_differs_from_the_saved_one_is_left_alone() {
        assert_eq!(rewritten("xt match set accept"), "xt match set accept");
    }
}
