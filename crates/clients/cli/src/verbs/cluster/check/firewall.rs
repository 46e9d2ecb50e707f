//! Whether this machine's firewall closes ports. Rules are read, not evaluated, so a finding is a warning.
//! Forwarding is not looked at, because the agent opens it for pods.

use super::Findings;
use super::machine::{Port, output};
use crate::fields;
use serde_json::Value;
use std::collections::BTreeSet;

pub(super) fn check(ports: &[Port], findings: &mut Findings) {
    let listed = output("nft", &["--json", "list", "chains"]);
    let Some(listed) = listed.and_then(|json| serde_json::from_str::<Value>(&json).ok()) else {
        return findings.warning(
            "firewall",
            "It is not checked: that needs root and the program nft.",
        );
    };
    let chains = fields::list(&listed, "/nftables")
        .iter()
        .map(|item| &item["chain"]);
    let tables: BTreeSet<_> = chains
        .filter(|chain| chain["hook"] == "input")
        .map(|chain| {
            (
                fields::text(chain, "/family"),
                fields::text(chain, "/table"),
            )
        })
        .filter(|(family, table)| matches!(*family, "ip" | "inet") && !table.starts_with("pontoon"))
        .collect();
    for (family, table) in tables {
        let rules =
            output("nft", &["--stateless", "list", "table", family, table]).unwrap_or_default();
        for (protocol, number, purpose) in ports.iter().filter(|port| closes(&rules, port)) {
            findings.warning("firewall", format!("The table {family} {table} seems to close {protocol} port {number}. Open it for {purpose}."));
        }
    }
    if std::fs::read_to_string("/proc/net/ip_tables_names")
        .is_ok_and(|names| names.contains("filter"))
    {
        findings.warning("firewall", "The rules of iptables-legacy are not checked.");
    }
    findings.otherwise(
        "firewall",
        "No rule of this machine closes a port that Pontoon needs.",
    );
}

/// The first rule that names the port decides. Without one, the end of the input chain does.
fn closes(table: &str, port: &Port) -> bool {
    let (mut is_input, mut refuses_the_rest) = (false, false);
    for rule in table.lines().map(str::trim) {
        if names(rule, port) {
            return rule.contains(" drop") || rule.contains(" reject");
        }
        is_input = rule.contains("hook input") || (is_input && rule != "}");
        let verdict = rule.trim_start_matches("counter ");
        refuses_the_rest |= is_input
            && (rule.contains("policy drop") || verdict == "drop" || verdict.starts_with("reject"));
    }
    refuses_the_rest
}

fn names(rule: &str, (protocol, number, _): &Port) -> bool {
    let Some((_, list)) = rule
        .split_once(&format!("{protocol} dport "))
        .or(rule.split_once("th dport "))
    else {
        return false;
    };
    let items = list.split(['{', ',', ' ']).filter(|item| !item.is_empty());
    let mut ranges = items.map_while(|item| {
        let (first, last) = item.split_once('-').unwrap_or((item, item));
        Some(first.parse::<u16>().ok()?..=last.parse().ok()?)
    });
    ranges.any(|range| range.contains(number))
}
