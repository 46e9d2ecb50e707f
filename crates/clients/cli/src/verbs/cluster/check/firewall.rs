//! Whether this machine's firewall closes ports. Rules are read, not evaluated, so a finding is a warning.
//! The agent opens other programs' chains for pods, unless a program owns its table.

use super::machine::{Port, output};
use super::{Check, Findings};
use ipnet::Ipv4Net;
use pontoon_diagnosis::fields;
use pontoon_types::internal::suggest;
use serde_json::Value;
use std::collections::BTreeSet;

/// `pods` is their range, if the machine is a node.
pub(super) fn check(ports: &[Port], pods: Option<Ipv4Net>, findings: &mut Findings) {
    let listed = output("nft", &["--json", "list", "chains"]);
    let Some(listed) = listed.and_then(|json| serde_json::from_str::<Value>(&json).ok()) else {
        return findings.warning("firewall", Check::FirewallNotChecked);
    };
    let chains = fields::list(&listed, "/nftables")
        .iter()
        .map(|item| &item["chain"]);
    let tables: BTreeSet<_> = chains
        .filter(|chain| matches!(fields::text(chain, "/hook"), "input" | "forward"))
        .map(|chain| {
            (
                fields::text(chain, "/family"),
                fields::text(chain, "/table"),
            )
        })
        .filter(|(family, table)| matches!(*family, "ip" | "inet") && !table.starts_with("pontoon"))
        .collect();
    for (family, table) in tables {
        let name = format!("{family} {table}");
        match output("nft", &["--stateless", "list", "table", family, table]) {
            Some(rules) => {
                let pods = pods.filter(|pods| table != "firewalld" || !firewalld_trusts(*pods));
                for doubt in doubts(&name, &rules, ports, pods) {
                    findings.warning("firewall", doubt);
                }
            }
            None => findings.warning("firewall", Check::table_unreadable(name)),
        }
    }
    if std::fs::read_to_string("/proc/net/ip_tables_names")
        .is_ok_and(|names| names.contains("filter"))
    {
        findings.warning("firewall", Check::LegacyIptables);
    }
    findings.otherwise("firewall", Check::FirewallOpen);
}

fn firewalld_trusts(pods: Ipv4Net) -> bool {
    output(
        "firewall-cmd",
        &["--zone=trusted", &format!("--query-source={pods}")],
    )
    .is_some()
}

/// What speaks against a table.
fn doubts(name: &str, rules: &str, ports: &[Port], pods: Option<Ipv4Net>) -> Vec<Check> {
    let mut doubts = Vec::new();
    let refuses = |rule: &str| {
        rule.split([' ', ';', ',', '\t'])
            .any(|word| matches!(word, "drop" | "reject"))
    };
    if !rules.lines().any(refuses) {
        return doubts;
    }
    let is_owned = |rule: &str| rule.trim().starts_with("flags ") && rule.contains("owner");
    if let Some(pods) = pods.filter(|_| rules.lines().any(is_owned)) {
        let trust = suggest!(
            "firewall-cmd --permanent --zone=trusted --add-source={}",
            pods
        );
        let command = (name == "inet firewalld").then_some(trust);
        doubts.push(Check::table_owned(name, pods.to_string(), command));
    }
    // Rules for forwarded packets, such as Docker's, close no port of the machine.
    let chains = || rules.split("chain ");
    let hands_on = |chain: &str| chain.contains("jump ") || chain.contains("goto ");
    let may_refuse = chains().any(|chain| {
        chain.contains("hook input") && (hands_on(chain) || chain.lines().any(refuses))
    });
    let mut unknown = Vec::new();
    for port @ (protocol, number, purpose) in ports.iter().filter(|_| may_refuse) {
        if closes(rules, port) {
            doubts.push(Check::port_blocked(name, *protocol, *number, *purpose));
        } else if !rules.lines().any(|rule| names(rule, port)) {
            unknown.push(format!("{number}/{protocol}"));
        }
    }
    if !unknown.is_empty() {
        doubts.push(Check::ports_may_be_blocked(name, unknown));
    }
    doubts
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

#[cfg(test)]
mod tests {
    use super::*;

    fn said(rules: &[&str]) -> String {
        let pods = "10.244.0.0/16".parse().ok();
        doubts(
            "inet firewalld",
            &rules.join("\n"),
            &[("tcp", 80, "HTTP")],
            pods,
        )
        .iter()
        .map(Check::to_string)
        .collect()
    }

    #[test]
    fn a_table_is_well_only_if_it_refuses_no_input_or_names_each_port() {
        let input = "chain in {\ntype filter hook input priority 0; policy accept;";
        let forward = "chain on {\ntype filter hook forward priority 0; policy drop;\n}";
        assert_eq!(said(&[input, "}", forward]), "");
        assert_eq!(said(&[input, "tcp dport 80 accept", "drop", "}"]), "");
        assert!(said(&[input, "drop", "}"]).contains("seems to close tcp port 80"));
        let elsewhere = said(&[input, "jump zone", "}", "chain zone {", "reject", "}"]);
        assert!(
            elsewhere.contains("not known whether those for 80/tcp"),
            "{elsewhere}"
        );
        let owned = said(&["\tflags owner,persist", forward]);
        assert!(owned.contains("--add-source=10.244.0.0/16"), "{owned}");
    }
}
