//! Legacy iptables: chains of the kernel's older firewall, which `nft` does not show. A packet has to be accepted by both.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::PathBuf;

use super::{DOCKER_FORWARD, DOCKER_USER, Gate, Hook, Openings, Step};
use crate::dataplane::DataplaneError;
use crate::linux::programs::{find, run};

/// The tables that are in use in this network namespace. To ask the program would make them.
const TABLES: &str = "/proc/thread-self/net/ip_tables_names";

/// The two programs that read and write its rules.
#[derive(Debug)]
pub(in crate::linux) struct Legacy {
    save: PathBuf,
    restore: PathBuf,
}

/// Debian's name of a program, or the plain one where that is not a front to nftables.
fn program(verb: &str) -> Option<PathBuf> {
    let plain = || {
        let plain = find(&format!("iptables-{verb}"));
        plain.filter(|_| find("iptables-nft").is_none())
    };
    find(&format!("iptables-legacy-{verb}")).or_else(plain)
}

impl Legacy {
    /// `None` where nobody has rules there.
    ///
    /// # Errors
    /// [`DataplaneError::ProgramMissing`] where somebody has, and the programs are missing.
    pub(in crate::linux) fn in_use() -> Result<Option<Self>, DataplaneError> {
        // A kernel without it has no such file, and who may not read it has no rules of this namespace to change.
        let tables = std::fs::read_to_string(TABLES).unwrap_or_default();
        if !tables.lines().any(|table| table == "filter") {
            return Ok(None);
        }
        match (program("save"), program("restore")) {
            (Some(save), Some(restore)) => Ok(Some(Self { save, restore })),
            _ => Err(DataplaneError::ProgramMissing {
                program: "iptables-legacy-restore",
                package: "iptables",
            }),
        }
    }

    /// The chains where rules of ours are or belong, under the names they have in nftables.
    ///
    /// # Errors
    /// What the program said.
    pub(super) async fn gates(&self) -> Result<Vec<Gate>, DataplaneError> {
        Ok(gates(&self.saved().await?))
    }

    /// The output of `iptables-save`.
    ///
    /// # Errors
    /// What the program said.
    pub(in crate::linux) async fn saved(&self) -> Result<String, DataplaneError> {
        let listing = run(&self.save, &["-t", "filter"], b"").await?;
        Ok(String::from_utf8_lossy(&listing).into_owned())
    }

    /// Takes the chains to where `targets`, and no others, have the rules of `openings`.
    ///
    /// # Errors
    /// What the program said; the chains are then as before.
    pub(super) async fn change(
        &self,
        openings: &Openings,
        gates: &[Gate],
        targets: &BTreeSet<String>,
    ) -> Result<(), DataplaneError> {
        let script = script(openings, gates, targets);
        if script.is_empty() {
            return Ok(());
        }
        let words = ["--noflush", "--wait"];
        run(&self.restore, &words, script.as_bytes())
            .await
            .map(drop)
    }
}

/// Reads what `iptables-save` prints.
fn gates(listing: &str) -> Vec<Gate> {
    let gate = |(full, hook): (&str, Hook)| {
        let name = name_of(full);
        let begin = format!("-A {name} ");
        let rules = || listing.lines().filter_map(|line| line.strip_prefix(&begin));
        let policy = listing
            .lines()
            .find_map(|line| line.strip_prefix(&format!(":{name} ")))?;
        let refuses_all = |rule: &str| rule == "-j DROP" || rule.starts_with("-j REJECT");
        Some(Gate {
            chain: full.to_owned(),
            hook,
            rules: Vec::new(),
            drops: policy.starts_with("DROP") || rules().any(refuses_all),
            asks_docker_user: rules().any(|rule| rule.ends_with("-j DOCKER-USER")),
            commented: rules()
                .filter_map(|rule| Some((rule.to_owned(), comment_of(rule)?)))
                .collect(),
        })
    };
    [
        (DOCKER_FORWARD, Hook::Forward),
        (DOCKER_USER, Hook::Forward),
        ("ip filter INPUT", Hook::Input),
        ("ip filter OUTPUT", Hook::Output),
    ]
    .into_iter()
    .filter_map(gate)
    .collect()
}

fn name_of(chain: &str) -> &str {
    chain.rsplit(' ').next().unwrap_or(chain)
}

/// Comments of ours have spaces, and so are in quotes.
fn comment_of(rule: &str) -> Option<String> {
    let (_, rest) = rule.split_once("--comment \"")?;
    rest.split('"').next().map(str::to_owned)
}

/// The steps of all gates in the words of `iptables-restore`; empty without any.
fn script(openings: &Openings, gates: &[Gate], targets: &BTreeSet<String>) -> String {
    let mut lines = String::new();
    for gate in gates {
        let name = name_of(&gate.chain);
        for step in openings.steps(gate, targets.contains(&gate.chain)) {
            let written = match step {
                Step::Delete(rule) => writeln!(lines, "-D {name} {rule}"),
                Step::Accept(pass) => writeln!(
                    lines,
                    "-I {name} {}-m comment --comment \"{}\" -j ACCEPT",
                    openings.matches(pass, ("-s", "-d")),
                    openings.comment(pass)
                ),
            };
            written.expect("text takes text");
        }
    }
    if lines.is_empty() {
        return lines;
    }
    format!("*filter\n{lines}COMMIT\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::linux::openings::targets;

    const DOCKER: &str = "\
# Generated by iptables-save
*filter
:INPUT ACCEPT [0:0]
:FORWARD DROP [12:720]
:DOCKER-USER - [0:0]
-A FORWARD -j DOCKER-USER
-A FORWARD -i docker0 -o docker0 -j ACCEPT
-A DOCKER-USER -s 10.9.0.0/16 -m comment --comment \"pontoon_test saddr 10.9.0.0/16\" -j ACCEPT
-A DOCKER-USER -d 10.244.0.0/16 -m comment --comment \"pontoon_test daddr 10.244.0.0/16\" -j ACCEPT
-A DOCKER-USER -j RETURN
COMMIT
";

    fn script_for(listing: &str) -> String {
        let pods = "10.244.0.0/16".parse().expect("a network");
        let openings = Openings::new("pontoon_test".to_owned(), pods, [10, 96, 0, 10].into());
        let gates = gates(listing);
        script(&openings, &gates, &targets(&gates))
    }

    #[test]
    fn docker_is_asked_by_its_own_chain_and_strays_go() {
        assert_eq!(
            script_for(DOCKER),
            "*filter\n\
             -D DOCKER-USER -s 10.9.0.0/16 -m comment --comment \"pontoon_test saddr 10.9.0.0/16\" -j ACCEPT\n\
             -I DOCKER-USER -s 10.244.0.0/16 -m comment --comment \"pontoon_test saddr 10.244.0.0/16\" -j ACCEPT\n\
             COMMIT\n"
        );
    }

    #[test]
    fn a_chain_that_rejects_by_its_last_rule_is_opened_and_one_that_accepts_is_left_alone() {
        let rejects =
            ":FORWARD ACCEPT [0:0]\n-A FORWARD -j REJECT --reject-with icmp-host-prohibited\n";
        assert_eq!(script_for(rejects).matches("-I FORWARD ").count(), 2);
        let partly = ":FORWARD ACCEPT [0:0]\n-A FORWARD -i eth1 -j DROP\n";
        assert_eq!(script_for(partly), "");
    }
}
