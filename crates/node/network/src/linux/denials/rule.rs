//! What one rule of another firewall does with the first packet of an IPv4 connection. Pure.

use std::collections::BTreeMap;

#[derive(Debug)]
pub(super) struct Rule {
    /// Its conditions for `nft`. `None` if one is not understood.
    pub(super) matches: Option<String>,
    /// Whether it is an exception that is not understood. Later denials hold without it.
    pub(super) is_unclear: bool,
    /// Whether it names an address or a port.
    pub(super) is_specific: bool,
    pub(super) names_interface: bool,
    pub(super) verdict: Verdict,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Accept,
    Return,
    Deny,
    /// `jump` or `goto`, and the chain.
    Call(&'static str, String),
}

/// Why the conditions of a rule are not copied.
enum Skip {
    NeverMatches,
    Unknown,
}

type Sets = BTreeMap<String, String>;

/// One rule for each verdict of a line that such a packet can get.
pub(super) fn parse(line: &str, sets: &Sets) -> Vec<Rule> {
    let words = words(line);
    let Some(at) = words.iter().position(|it| *it == "vmap") else {
        return Vec::from_iter(rule(&words, sets));
    };
    let map = words.get(at + 1).copied().unwrap_or_default();
    let named = map.strip_prefix('@').and_then(|name| sets.get(name));
    let entries = named.map_or(map, String::as_str).trim_matches(['{', '}']);
    let rules = entries.split(',').filter_map(|entry| {
        let entry = entry.split_whitespace().filter(|it| *it != ":");
        let whole: Vec<&str> = words[..at].iter().copied().chain(entry).collect();
        rule(&whole, sets)
    });
    rules.collect()
}

/// Text in quotes or brackets is one word.
pub(super) fn words(line: &str) -> Vec<&str> {
    let (mut is_quoted, mut depth) = (false, 0);
    let parts = line.split(|letter: char| {
        match letter {
            '"' => is_quoted = !is_quoted,
            '{' | '(' if !is_quoted => depth += 1,
            '}' | ')' if !is_quoted => depth -= 1,
            _ => {}
        }
        letter.is_whitespace() && !is_quoted && depth == 0
    });
    parts.filter(|it| !it.is_empty()).collect()
}

fn rule(words: &[&str], sets: &Sets) -> Option<Rule> {
    let (conditions, verdict) =
        (0..words.len()).find_map(|at| Some((&words[..at], verdict(&words[at..])?)))?;
    let has = |any: &[&str]| {
        conditions
            .iter()
            .any(|word| any.contains(&word.trim_matches('"')))
    };
    // Rate limits are not copied: every client counts as below them.
    let is_exception = matches!(verdict, Verdict::Accept | Verdict::Return);
    let is_above_limit = has(&["over"])
        || (!is_exception && has(&["recent", "recent:", "hashlimit", "connlimit"]))
        || (conditions.iter()).any(|it| it.starts_with('{') && it.contains(" over "));
    if is_above_limit || has(&["ip6", "icmp", "icmpv6"]) {
        return None;
    }
    let matches = match matches(conditions, sets) {
        Ok(matches) => Some(matches),
        Err(Skip::Unknown) => None,
        Err(Skip::NeverMatches) => return None,
    };
    let is_ipset = has(&["match-set"]) || (has(&["xt"]) && has(&["set"]));
    let has_address =
        (conditions.windows(2)).any(|pair| matches!(pair, ["ip" | "ether", "saddr" | "daddr"]));
    let has_port = has(&["dport", "dports", "sport", "multiport"]);
    let is_unclear = is_exception && matches.is_none();
    let is_for_all = (conditions.windows(3)).any(|it| matches!(it, [_, "!=", "\"lo\""]));
    Some(Rule {
        matches,
        is_unclear,
        is_specific: has_address || has_port || is_ipset,
        names_interface: has(&["iif", "iifname"]) && !is_for_all,
        verdict,
    })
}

fn verdict(words: &[&str]) -> Option<Verdict> {
    Some(match words {
        ["accept", ..] => Verdict::Accept,
        ["return", ..] => Verdict::Return,
        ["drop" | "reject", ..] | ["xt", "target", "REJECT" | "\"REJECT\"", ..] => Verdict::Deny,
        ["jump", chain, ..] => Verdict::Call("jump", (*chain).to_owned()),
        ["goto", chain, ..] => Verdict::Call("goto", (*chain).to_owned()),
        _ => return None,
    })
}

fn matches(mut words: &[&str], sets: &Sets) -> Result<String, Skip> {
    let mut text = String::new();
    loop {
        words = match words {
            [] => return Ok(text),
            ["counter" | "log", rest @ ..]
            | ["packets" | "bytes" | "name" | "comment", _, rest @ ..]
            | ["prefix" | "level" | "group" | "flags", _, rest @ ..]
            | ["limit", "rate", _, rest @ ..]
            | ["ct", "count", _, rest @ ..]
            | ["meter", _, "size", _, _, rest @ ..]
            | ["meter" | "add" | "update", _, _, rest @ ..]
            | ["burst", _, _, rest @ ..]
            | ["xt", "match", "comment" | "\"comment\"", rest @ ..]
            | ["xt", "match", "hashlimit" | "\"hashlimit\"", rest @ ..]
            | ["xt", "match", "connlimit" | "\"connlimit\"", rest @ ..]
            | ["meta", "nfproto", "ipv4", rest @ ..]
            | ["fib", "daddr", "type", "local", rest @ ..] => rest,
            ["meta", "nfproto", "ipv6", ..] | ["fib", "daddr", "type", ..] => {
                return Err(Skip::NeverMatches);
            }
            ["ct", "state", states, ..] if *states != "!=" && !states.contains("new") => {
                return Err(Skip::NeverMatches);
            }
            ["tcp", "flags", rest @ ..] => {
                let length = 2 + rest.iter().take_while(|it| is_of_flags(it)).count();
                text += &(words[..length].join(" ") + " ");
                &words[length..]
            }
            // An index would make the whole table invalid when its interface goes.
            ["iif" | "iifname", rest @ ..] => compare("iifname", rest, sets, &mut text)?,
            ["oif" | "oifname", rest @ ..] => compare("oifname", rest, sets, &mut text)?,
            ["ip", "saddr" | "daddr" | "protocol", rest @ ..]
            | ["tcp" | "udp" | "sctp" | "th", "sport" | "dport", rest @ ..]
            | ["meta", "l4proto" | "pkttype", rest @ ..]
            | ["ct", "state" | "status", rest @ ..]
            | ["ether", "saddr", rest @ ..] => {
                compare(&words[..2].join(" "), rest, sets, &mut text)?
            }
            _ => return Err(Skip::Unknown),
        };
    }
}

fn is_of_flags(word: &str) -> bool {
    let known = [
        "", "x", "fin", "syn", "rst", "psh", "ack", "urg", "ecn", "cwr",
    ];
    let mut names = word.split(|letter: char| !letter.is_alphabetic());
    names.all(|name| known.contains(&name))
}

/// Adds the comparison at the start of `words` to `text`, and returns the other words. A rule cannot
/// name a set of another table, so it gets the elements.
fn compare<'a, 'b>(
    subject: &str,
    words: &'a [&'b str],
    sets: &Sets,
    text: &mut String,
) -> Result<&'a [&'b str], Skip> {
    let (operator, value, rest) = match words {
        [] | [".", ..] => return Err(Skip::Unknown),
        [
            operator @ ("!=" | "<" | ">" | "<=" | ">="),
            value,
            rest @ ..,
        ] => (format!("{operator} "), *value, rest),
        [value, rest @ ..] => (String::new(), *value, rest),
    };
    let value = match value.strip_prefix('@').map(|name| sets.get(name)) {
        None => value.to_owned(),
        Some(None) => return Err(Skip::Unknown),
        Some(Some(copy)) if copy.starts_with('@') => copy.clone(),
        Some(Some(set)) if set.is_empty() && operator.is_empty() => return Err(Skip::NeverMatches),
        Some(Some(set)) if set.is_empty() => return Ok(rest),
        Some(Some(set)) => {
            // A timeout or a comment may follow each element.
            let words = self::words(set);
            let elements = words.split_inclusive(|word| word.ends_with(','));
            let keys: Vec<&str> = elements.map(|it| it[0].trim_end_matches(',')).collect();
            format!("{{ {} }}", keys.join(", "))
        }
    };
    *text += &format!("{subject} {operator}{value} ");
    Ok(rest)
}
