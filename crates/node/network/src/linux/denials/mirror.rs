//! Copies the input and forward chains of another firewall, without its default denial. Pure.
//!
//! A denial is explicit if its rule names an address, a port or an incoming interface, or if a rule
//! that names an address or a port leads to its chain. Rules keep their order, so an earlier
//! `accept` is an exception here too.

use super::listing::Listing;
use super::rule::{self, Rule, Verdict};
use crate::linux::guard::{Denials, mark_as_denied};
use crate::linux::names::TABLE_PREFIX;
use std::collections::{BTreeMap, BTreeSet};

/// The copies of some tables.
#[derive(Debug, Default)]
pub(super) struct Mirror {
    pub(super) denials: Denials,
    /// Whether a rule looks into a named set.
    pub(super) has_sets: bool,
    /// Explicit denials and their exceptions that are not understood, each with its chain.
    pub(super) unsupported: BTreeSet<String>,
}

/// The work on one base chain.
struct Walk<'a> {
    listing: &'a Listing,
    prefix: String,
    deny: String,
    /// The name of each chain's copy and whether it can deny, by the arguments of [`Walk::chain`].
    copies: BTreeMap<(String, bool), (String, bool)>,
    script: String,
    /// Exceptions that are not understood. They matter once a denial follows.
    unclear: BTreeSet<String>,
    has_sets: &'a mut bool,
    unsupported: &'a mut BTreeSet<String>,
}

impl Mirror {
    /// Adds a table. The names of its chains' copies begin with `prefix`.
    pub(super) fn add(&mut self, prefix: &str, listing: &Listing) {
        for (name, lines) in &listing.chains {
            let has = |hook: &str| lines.iter().any(|line| line.starts_with(hook));
            let (hook, entries, deny) = if has("type filter hook input ") {
                ("input", &mut self.denials.input, mark_as_denied())
            } else if has("type filter hook forward ") {
                ("forward", &mut self.denials.forward, "drop".to_owned())
            } else {
                continue;
            };
            let mut walk = Walk {
                listing,
                prefix: format!("{prefix}_{hook}{}", entries.len()),
                deny,
                copies: BTreeMap::new(),
                script: String::new(),
                unclear: BTreeSet::new(),
                has_sets: &mut self.has_sets,
                unsupported: &mut self.unsupported,
            };
            if let (entry, true) = walk.chain(name, false) {
                entries.push(entry);
                self.denials.chains += &walk.script;
            }
        }
    }
}

impl Walk<'_> {
    /// `is_specific` says whether only certain addresses or ports get here. The kernel allows no
    /// loops of chains.
    fn chain(&mut self, name: &str, is_specific: bool) -> (String, bool) {
        let key = (name.to_owned(), is_specific);
        if let Some(known) = self.copies.get(&key) {
            return known.clone();
        }
        let (listing, own) = (self.listing, format!("comment \"{TABLE_PREFIX}"));
        let (mut body, mut can_deny) = (String::new(), false);
        let lines = listing.chains.get(name).into_iter().flatten();
        for line in lines.filter(|line| !line.contains(&own)) {
            // The sets that packets fill are those of rate limits.
            *self.has_sets |=
                line.contains(" @") && !line.contains("add @") && !line.contains("update @");
            // Guards of the machine's own SSH are common, and are not meant for pods.
            let is_for_ssh = line.contains("dport 22 ") || line.contains("dports 22 ");
            let place = || format!("`{}` in the chain {name}", line.trim());
            for rule in rule::parse(line, &listing.sets) {
                let (verdict, denies) = self.verdict(&rule, name, is_specific);
                if rule.is_unclear && (rule.is_specific || is_specific) && !is_for_ssh {
                    self.unclear.insert(place());
                } else if denies && rule.verdict == Verdict::Deny && !is_for_ssh {
                    self.unsupported.append(&mut self.unclear);
                }
                // The rules of a chain without a name are not read.
                let is_inline =
                    matches!(&rule.verdict, Verdict::Call(_, it) if it.starts_with('{'));
                match &rule.matches {
                    Some(matches) if !is_inline => {
                        body += &format!("    {matches}{verdict}\n");
                        can_deny |= denies;
                    }
                    _ if is_for_ssh => {}
                    _ if is_inline || (denies && rule.is_specific) => {
                        self.unsupported.insert(place());
                    }
                    _ => {}
                }
            }
        }
        let copy = format!("{}_{}", self.prefix, self.copies.len());
        self.script += &format!("  chain {copy} {{\n{body}  }}\n");
        self.copies.insert(key, (copy.clone(), can_deny));
        (copy, can_deny)
    }

    /// The verdict of a rule's copy, and whether that can deny.
    fn verdict(&mut self, rule: &Rule, chain: &str, is_specific: bool) -> (String, bool) {
        let is_specific = rule.is_specific || (is_specific && !holds_default(chain));
        let is_by_user = matches!(chain, "ufw-user-input" | "ufw-user-forward");
        match &rule.verdict {
            Verdict::Deny if is_specific || is_by_user || rule.names_interface => {
                (format!("counter {}", self.deny), true)
            }
            Verdict::Deny | Verdict::Accept => ("accept".to_owned(), false),
            Verdict::Return => ("return".to_owned(), false),
            Verdict::Call(verb, target) => {
                let (copy, can_deny) = self.chain(target, is_specific);
                (format!("{verb} {copy}"), can_deny)
            }
        }
    }
}

/// Whether a chain ends with a default, whatever leads to it. ufw sends noisy ports such as Samba's
/// straight to its policy. Each zone of firewalld rejects the rest, but two exist only to deny.
fn holds_default(chain: &str) -> bool {
    let zone = (chain.strip_prefix("filter_IN_")).or_else(|| chain.strip_prefix("filter_FWD_"));
    chain.starts_with("ufw-skip-to-policy-")
        || zone.is_some_and(|it| !matches!(it, "drop" | "block"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mirror(rules: &[&str]) -> Mirror {
        let hook = "add chain ip filter INPUT { type filter hook input priority 0; }";
        let text = format!("{hook}\n{}", rules.join("\n"));
        let mut mirror = Mirror::default();
        mirror.add("t", &Listing::of_translation(&text));
        mirror
    }

    #[test]
    fn a_denial_holds_without_an_unclear_exception_which_is_reported() {
        for exception in [
            "add rule ip filter INPUT tcp dport 443 xt match set counter accept",
            "# -t filter -A INPUT -p tcp --dport 443 -m set --match-set cdn src -j ACCEPT",
        ] {
            assert!(mirror(&[exception]).unsupported.is_empty());
            let both = mirror(&[exception, "add rule ip filter INPUT tcp dport 443 drop"]);
            let first = both.denials.chains.lines().nth(1).unwrap_or_default();
            assert!(first.ends_with(&mark_as_denied()), "{first}");
            assert_eq!(both.unsupported.len(), 1);
        }
    }

    #[test]
    fn an_exception_below_a_rate_limit_is_for_everyone() {
        let both = mirror(&[
            "add rule ip filter INPUT tcp dport 443 xt match connlimit counter accept",
            "add rule ip filter INPUT tcp dport 443 drop",
        ]);
        assert!(both.denials.chains.contains("tcp dport 443 accept"));
        assert!(both.unsupported.is_empty());
    }

    #[test]
    fn defaults_and_rate_limits_are_not_copied_or_told_or_read_again() {
        for rule in [
            "counter reject with icmp host-prohibited",
            "iifname != \"lo\" drop",
            "tcp dport 80 xt match \"recent\" drop",
            "tcp dport 80 add @flood { ip saddr limit rate over 9/second } drop",
        ] {
            let copy = mirror(&[&format!("add rule ip filter INPUT {rule}")]);
            assert_eq!(copy.denials, Denials::default(), "{rule}");
            assert!(copy.unsupported.is_empty() && !copy.has_sets, "{rule}");
        }
    }
}
