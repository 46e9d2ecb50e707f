//! Accept rules for pods in the chains of other programs that drop by default: Docker's, a
//! firewall's. They admit what is forwarded from and to pods, what pods send to the node's name
//! server, and what the node sends to pods. While the cluster encrypts, they admit WireGuard.
//! The node's other ports stay as the firewall has them.
//!
//! A base chain of ours cannot overrule another one: a packet has to be accepted by each. So the
//! rules go where the dropping is done, first in the chain; with Docker into `DOCKER-USER`, which
//! Docker keeps for others' rules, jumps to before its own, and never empties (docs.docker.com,
//! "Packet filtering and firewalls"). Chains of legacy iptables are out of nftables' sight and as
//! much in the way (`legacy.rs`).
//!
//! Nothing is remembered: a rule of ours is known by its comment, which names the instance and the
//! network. So a process that was killed leaves rules that the next one finds and keeps, or takes
//! away at its end.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::net::Ipv4Addr;
use std::slice;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::Value;

pub(super) use self::legacy::Legacy;
use super::names::TABLE_PREFIX;
use super::programs::Nft;
use crate::dataplane::DataplaneError;
use ipnet::Ipv4Net;
use pontoon_policy::encryption::PORT;
use pontoon_types::internal::suggest;

mod drops;
mod firewalld;
mod legacy;

/// The chain that Docker leaves to others, and where it jumps to it from.
const DOCKER_USER: &str = "ip filter DOCKER-USER";
const DOCKER_FORWARD: &str = "ip filter FORWARD";

/// The kernel's two firewalls. A packet must pass both.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Firewall {
    Legacy,
    Nftables,
}

/// The state of a firewall after it was opened.
#[derive(Debug, Clone, Default)]
pub(super) struct Opened {
    /// The chains that accept pods by rules of ours.
    pub(super) chains: BTreeSet<String>,
    /// The places that had to be changed for it, each as the subject of a sentence.
    pub(super) changed: BTreeSet<String>,
    /// What stays shut, and what to do about it.
    pub(super) failure: Option<String>,
}

/// Which packets a chain sees.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Hook {
    Forward,
    Input,
    Output,
}

/// Which packets a rule of ours accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Pass {
    FromPods,
    ToPods,
    /// Our own table refuses all ports but 53 at that address. The rule names none, because older
    /// versions of `iptables` cannot list a table that has such a rule.
    Dns,
    /// These name a port, so they are left out of the table that `iptables` keeps in nftables. Two
    /// nodes that both send pass such a firewall as a connection that it knows.
    ToWireGuard,
    FromWireGuard,
}

/// The chains where rules of ours are or belong.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Gate {
    /// Family, table and name.
    chain: String,
    hook: Hook,
    /// Whether it drops or rejects what no rule of it accepts.
    drops: bool,
    /// Whether it hands on to Docker's chain for others.
    asks_docker_user: bool,
    /// Its rules that have a comment: what deletes each, and the comment.
    commented: Vec<(String, String)>,
    /// All its rules as `nft` lists them. Empty for legacy iptables.
    rules: Vec<Value>,
}

/// What pods need opened.
#[derive(Debug)]
pub(super) struct Openings {
    /// What begins the comment of each rule.
    instance: String,
    pods: Ipv4Net,
    dns: Ipv4Addr,
    has_wireguard: AtomicBool,
}

/// One rule more or less in a chain.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Step<'a> {
    /// What deletes it, as the gate has it.
    Delete(&'a str),
    /// Accept before all else.
    Accept(Pass),
}

impl Openings {
    /// For the pods of all nodes; `instance` is the name of our table.
    pub(super) const fn new(instance: String, pods: Ipv4Net, dns: Ipv4Addr) -> Self {
        Self {
            instance,
            pods,
            dns,
            has_wireguard: AtomicBool::new(false),
        }
    }

    /// Says whether the next [`Openings::ensure`] opens the port of WireGuard or closes it.
    pub(super) fn admit_wireguard(&self, is_wanted: bool) {
        self.has_wireguard.store(is_wanted, Ordering::Relaxed);
    }

    /// Sees to it that every chain which drops by default accepts pods' packets. Does nothing where
    /// that is so. What can be opened is open, whatever else fails.
    pub(super) async fn ensure(&self, firewall: Firewall, nft: &Nft) -> Opened {
        let mut opened = Opened::default();
        let result = match firewall {
            Firewall::Nftables => self.open_nftables(nft, &mut opened).await,
            Firewall::Legacy => self.open_legacy(&mut opened).await,
        };
        if let Err(error) = result {
            opened.failure = Some(self.failure("A firewall may drop the packets of pods", &error));
        }
        opened
    }

    /// Takes every rule of ours away.
    ///
    /// # Errors
    /// What a firewall's program said.
    pub(super) async fn close(&self, nft: &Nft) -> Result<(), DataplaneError> {
        let (gates, none) = (gates(nft).await?, BTreeSet::new());
        let script = self.script(&gates, &none);
        if !script.is_empty() {
            nft.run(&script).await?;
        }
        // With rules of ours in its chains, firewalld was not asked.
        let is_firewalld = |gate: &Gate| gate.chain.starts_with(firewalld::CHAINS);
        if gates.iter().any(is_firewalld) && !script.contains(firewalld::CHAINS) {
            firewalld::distrust(self.pods).await?;
        }
        match Legacy::in_use() {
            Ok(Some(legacy)) => legacy.change(self, &legacy.gates().await?, &none).await?,
            Ok(None) => {}
            // It has rules of ours only if its programs were removed meanwhile.
            Err(error) => tracing::warn!(%error, "legacy iptables is left as it is"),
        }
        Ok(())
    }

    /// Each chain is a transaction of its own, as its owner may let nobody else change it.
    async fn open_nftables(&self, nft: &Nft, opened: &mut Opened) -> Result<(), DataplaneError> {
        let gates = gates(nft).await?;
        let targets = targets(&gates);
        let mut is_firewalld_shut = false;
        for gate in &gates {
            let (chain, script) = (&gate.chain, self.script(slice::from_ref(gate), &targets));
            let result = match script.is_empty() {
                true => Ok(()),
                false => nft.run(&script).await,
            };
            // Where rules of ours were just put first, none is ahead of them.
            let was_shut = targets.contains(chain) && !script.is_empty();
            if !was_shut && opened.failure.is_none() {
                opened.failure = self.drop_ahead(gate);
            }
            match result {
                _ if !targets.contains(chain) => {}
                Ok(()) => {
                    opened.chains.insert(chain.clone());
                    let changed = (!script.is_empty()).then(|| format!("The chain {chain}"));
                    opened.changed.extend(changed);
                }
                Err(_) if chain.starts_with(firewalld::CHAINS) => is_firewalld_shut = true,
                Err(error) => {
                    let seen = format!("The chain {chain} of a firewall drops the packets of pods");
                    opened.failure = Some(self.failure(&seen, &error));
                }
            }
        }
        if is_firewalld_shut {
            match firewalld::trust(self.pods).await {
                Ok(false) => {}
                Ok(true) => drop(opened.changed.insert("firewalld's zone trusted".to_owned())),
                Err(error) => {
                    opened.failure = Some(format!(
                        "firewalld rejects the packets of pods, and cannot be told otherwise ({}). Next: {}",
                        first_line(&error),
                        firewalld::advice(self.pods)
                    ));
                }
            }
        }
        Ok(())
    }

    /// A rule that drops packets between pods before one of ours accepts them. It stays, because
    /// somebody may have put it there on purpose.
    fn drop_ahead(&self, gate: &Gate) -> Option<String> {
        let own = format!("{} ", self.instance);
        let is_ours = |rule: &Value| {
            rule["comment"]
                .as_str()
                .is_some_and(|it| it.starts_with(&own))
        };
        let ahead = gate.rules.iter().take_while(|rule| !is_ours(rule));
        let rule = drops::first(ahead, self.pods).filter(|_| gate.hook == Hook::Forward)?;
        let (chain, handle) = (&gate.chain, &rule["handle"]);
        Some(format!(
            "The rule with handle {handle} in the chain {chain} of a firewall drops packets between pods. \
             Next: run `{command}` on the node",
            command = suggest!("nft -a list chain").with_values(chain.split(' '))
        ))
    }

    async fn open_legacy(&self, opened: &mut Opened) -> Result<(), DataplaneError> {
        let Some(legacy) = Legacy::in_use()? else {
            return Ok(());
        };
        let gates = legacy.gates().await?;
        let targets = targets(&gates);
        legacy.change(self, &gates, &targets).await?;
        for gate in gates.iter().filter(|gate| targets.contains(&gate.chain)) {
            let chain = format!("{} of iptables-legacy", gate.chain);
            let changed = !self.steps(gate, true).is_empty();
            opened
                .changed
                .extend(changed.then(|| format!("The chain {chain}")));
            opened.chains.insert(chain);
        }
        Ok(())
    }

    fn failure(&self, seen: &str, error: &DataplaneError) -> String {
        let (pods, dns, cause) = (self.pods, self.dns, first_line(error));
        format!(
            "{seen}, and cannot be changed ({cause}). Next: in that firewall, accept forwarded packets from and to {pods}, and input from there to {dns}."
        )
    }

    /// The source and the destination of the packets that a rule accepts.
    fn ends(&self, pass: Pass) -> (Option<Ipv4Net>, Option<Ipv4Net>) {
        match pass {
            Pass::FromPods => (Some(self.pods), None),
            Pass::ToPods => (None, Some(self.pods)),
            Pass::Dns => (Some(self.pods), Some(self.dns.into())),
            Pass::ToWireGuard | Pass::FromWireGuard => (None, None),
        }
    }

    /// The same in a program's words, with a space at the end.
    fn matches(&self, pass: Pass, (source, destination): (&str, &str)) -> String {
        let port = if source == "-s" { "-p udp --" } else { "udp " };
        match pass {
            Pass::ToWireGuard => return format!("{port}dport {PORT} "),
            Pass::FromWireGuard => return format!("{port}sport {PORT} "),
            Pass::FromPods | Pass::ToPods | Pass::Dns => {}
        }
        let (from, to) = self.ends(pass);
        let word = |(name, network): (&str, Option<Ipv4Net>)| Some(format!("{name} {} ", network?));
        [(source, from), (destination, to)]
            .into_iter()
            .filter_map(word)
            .collect()
    }

    fn comment(&self, pass: Pass) -> String {
        let matches = self.matches(pass, ("saddr", "daddr"));
        format!("{} {}", self.instance, matches.trim_end())
    }

    /// What takes a chain from where it is to where it has each rule once, or none if it is not
    /// `wanted`.
    fn steps<'a>(&self, gate: &'a Gate, wanted: bool) -> Vec<Step<'a>> {
        let own = format!("{} ", self.instance);
        let has_wireguard = self.has_wireguard.load(Ordering::Relaxed);
        let mut missing = match gate.hook {
            _ if !wanted => Vec::new(),
            Hook::Input if has_wireguard => vec![Pass::Dns, Pass::ToWireGuard],
            Hook::Output if has_wireguard => vec![Pass::ToPods, Pass::FromWireGuard],
            Hook::Forward => vec![Pass::FromPods, Pass::ToPods],
            Hook::Input => vec![Pass::Dns],
            Hook::Output => vec![Pass::ToPods],
        };
        let mut steps = Vec::new();
        let ours = gate.commented.iter();
        for (rule, comment) in ours.filter(|(_, comment)| comment.starts_with(&own)) {
            match missing
                .iter()
                .position(|pass| self.comment(*pass) == *comment)
            {
                Some(index) => drop(missing.remove(index)),
                None => steps.push(Step::Delete(rule)),
            }
        }
        steps.extend(missing.into_iter().map(Step::Accept));
        steps
    }

    /// The steps of all gates in the words of `nft`.
    fn script(&self, gates: &[Gate], targets: &BTreeSet<String>) -> String {
        let mut script = String::new();
        for gate in gates {
            let chain = &gate.chain;
            for step in self.steps(gate, targets.contains(chain)) {
                let written = match step {
                    Step::Delete(handle) => writeln!(script, "delete rule {chain} handle {handle}"),
                    Step::Accept(Pass::ToWireGuard | Pass::FromWireGuard)
                        if chain.starts_with("ip filter ") =>
                    {
                        Ok(())
                    }
                    Step::Accept(pass) => writeln!(
                        script,
                        "insert rule {chain} {}counter accept comment \"{}\"",
                        self.matches(pass, ("ip saddr", "ip daddr")),
                        self.comment(pass)
                    ),
                };
                written.expect("text takes text");
            }
        }
        script
    }
}

fn first_line(error: &DataplaneError) -> String {
    let words = error.to_string();
    words.lines().next().unwrap_or_default().to_owned()
}

/// Every base chain of others that filters pods' packets, and Docker's chain for others.
async fn gates(nft: &Nft) -> Result<Vec<Gate>, DataplaneError> {
    let listed = nft.list(&["list", "chains"]).await?;
    let mut gates = Vec::new();
    for (chain, hook, drops) in listed.iter().filter_map(candidate) {
        let words: Vec<&str> = ["-a", "list", "chain"]
            .into_iter()
            .chain(chain.split(' '))
            .collect();
        let items = nft.list(&words).await?;
        gates.push(gate(chain, hook, drops, &items));
    }
    Ok(gates)
}

/// The family and name of each table of others that filters input or forwarded packets.
pub(super) async fn tables(nft: &Nft) -> Result<BTreeSet<String>, DataplaneError> {
    let listed = nft.list(&["list", "chains"]).await?;
    let chains = listed.iter().filter_map(candidate);
    Ok(chains
        .filter(|(_, hook, _)| *hook != Hook::Output)
        .filter_map(|(chain, ..)| Some(chain.rsplit_once(' ')?.0.to_owned()))
        .collect())
}

/// A listed chain's full name, its hook and whether it drops, if rules of ours may be in it.
fn candidate(item: &Value) -> Option<(String, Hook, bool)> {
    let chain = item.get("chain")?;
    let text = |field: &str| chain.get(field).and_then(Value::as_str);
    let (family, table, name) = (text("family")?, text("table")?, text("name")?);
    let full = format!("{family} {table} {name}");
    let hook = match text("hook") {
        Some("forward") => Hook::Forward,
        Some("input") => Hook::Input,
        Some("output") => Hook::Output,
        None if full == DOCKER_USER => Hook::Forward,
        _ => return None,
    };
    let filters = matches!(family, "ip" | "inet") && text("type") != Some("nat");
    // Names with spaces cannot be made by nft or iptables.
    (filters && !table.starts_with(TABLE_PREFIX))
        .then(|| (full, hook, text("policy") == Some("drop")))
}

fn gate(chain: String, hook: Hook, drops: bool, items: &[Value]) -> Gate {
    let rules = || items.iter().filter_map(|item| item.get("rule"));
    let commented = |rule: &Value| {
        let comment = rule.get("comment")?.as_str()?.to_owned();
        Some((rule.get("handle")?.as_u64()?.to_string(), comment))
    };
    let asks = |rule: &Value| {
        let steps = rule.get("expr").and_then(Value::as_array);
        steps.is_some_and(|steps| {
            steps.iter().any(|step| {
                step.pointer("/jump/target").and_then(Value::as_str) == Some("DOCKER-USER")
            })
        })
    };
    Gate {
        asks_docker_user: rules().any(asks),
        commented: rules().filter_map(commented).collect(),
        rules: rules().cloned().collect(),
        drops: drops || rules().any(refuses_all),
        hook,
        chain,
    }
}

/// Whether a rule drops or rejects every packet that comes to it, as the last one of many firewalls
/// does.
fn refuses_all(rule: &Value) -> bool {
    let steps = rule.get("expr").and_then(Value::as_array);
    let steps = steps.map(Vec::as_slice).unwrap_or_default();
    let counts = |step: &Value| step.get("counter").is_some() || step.get("log").is_some();
    steps.iter().any(drops::refuses)
        && steps
            .iter()
            .all(|step| drops::refuses(step) || counts(step))
}

/// Where rules of ours belong.
fn targets(gates: &[Gate]) -> BTreeSet<String> {
    let docker_user = gates.iter().any(|gate| gate.chain == DOCKER_USER);
    let target = |gate: &Gate| {
        if gate.chain == DOCKER_FORWARD && gate.asks_docker_user && docker_user {
            DOCKER_USER.to_owned()
        } else {
            gate.chain.clone()
        }
    };
    gates.iter().filter(|gate| gate.drops).map(target).collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use serde_json::json;

    fn openings() -> Openings {
        Openings::new(
            "pontoon_test".into(),
            "10.244.0.0/16".parse().unwrap(),
            Ipv4Addr::new(10, 96, 0, 10),
        )
    }

    fn drops(chain: &str, asks_docker_user: bool, commented: &[(u64, &str)]) -> Gate {
        Gate {
            chain: chain.into(),
            hook: Hook::Forward,
            drops: true,
            rules: Vec::new(),
            asks_docker_user,
            commented: commented
                .iter()
                .map(|(handle, comment)| (handle.to_string(), (*comment).to_owned()))
                .collect(),
        }
    }

    fn docker_user(commented: &[(u64, &str)]) -> Gate {
        Gate {
            drops: false,
            ..drops(DOCKER_USER, false, commented)
        }
    }

    #[test]
    fn chains_that_drop_are_opened_and_docker_is_asked_by_its_own_chain() {
        let gates = [
            drops(DOCKER_FORWARD, true, &[]),
            docker_user(&[]),
            drops("inet firewalld filter_FORWARD", false, &[]),
            Gate {
                drops: false,
                ..drops("ip mangle FORWARD", false, &[])
            },
        ];
        let targets = targets(&gates);
        assert_eq!(
            openings().script(&gates, &targets),
            "insert rule ip filter DOCKER-USER ip saddr 10.244.0.0/16 counter accept comment \"pontoon_test saddr 10.244.0.0/16\"\n\
             insert rule ip filter DOCKER-USER ip daddr 10.244.0.0/16 counter accept comment \"pontoon_test daddr 10.244.0.0/16\"\n\
             insert rule inet firewalld filter_FORWARD ip saddr 10.244.0.0/16 counter accept comment \"pontoon_test saddr 10.244.0.0/16\"\n\
             insert rule inet firewalld filter_FORWARD ip daddr 10.244.0.0/16 counter accept comment \"pontoon_test daddr 10.244.0.0/16\"\n"
        );
    }

    #[test]
    fn a_docker_user_chain_that_nobody_jumps_to_is_not_relied_on() {
        let gates = [drops(DOCKER_FORWARD, false, &[]), docker_user(&[])];
        assert_eq!(targets(&gates), BTreeSet::from([DOCKER_FORWARD.to_owned()]));
    }

    #[test]
    fn rules_that_are_there_stay_and_strays_of_this_instance_alone_go() {
        let gates = [
            drops(
                DOCKER_FORWARD,
                true,
                &[(5, "pontoon_test saddr 10.244.0.0/16")],
            ),
            docker_user(&[
                (7, "pontoon_test saddr 10.244.0.0/16"),
                (8, "pontoon_test daddr 10.244.0.0/16"),
                (9, "pontoon_test daddr 10.244.0.0/16"),
                (10, "pontoon_test saddr 10.9.0.0/16"),
                (11, "pontoon_test2 saddr 10.244.0.0/16"),
                (12, "somebody's own"),
            ]),
        ];
        assert_eq!(
            openings().script(&gates, &targets(&gates)),
            "delete rule ip filter FORWARD handle 5\n\
             delete rule ip filter DOCKER-USER handle 9\n\
             delete rule ip filter DOCKER-USER handle 10\n"
        );
        assert_eq!(
            openings().script(&gates, &BTreeSet::new()),
            "delete rule ip filter FORWARD handle 5\n\
             delete rule ip filter DOCKER-USER handle 7\n\
             delete rule ip filter DOCKER-USER handle 8\n\
             delete rule ip filter DOCKER-USER handle 9\n\
             delete rule ip filter DOCKER-USER handle 10\n"
        );
    }

    #[test]
    fn a_listing_is_read_for_what_matters() {
        let chain = |family: &str, table: &str, name: &str, hook: Option<&str>, policy: &str| {
            let mut chain = json!({"family": family, "table": table, "name": name});
            if let Some(hook) = hook {
                chain["hook"] = json!(hook);
                chain["policy"] = json!(policy);
            }
            json!({"chain": chain})
        };
        let listed = [
            chain("ip", "filter", "FORWARD", Some("forward"), "drop"),
            chain("ip", "filter", "INPUT", Some("input"), "drop"),
            chain("ip", "filter", "DOCKER-USER", None, ""),
            chain("ip", "pontoon_other", "forward", Some("forward"), "drop"),
            chain("inet", "fw", "fwd", Some("forward"), "accept"),
            chain("ip6", "filter", "FORWARD", Some("forward"), "drop"),
        ];
        let found: Vec<_> = listed.iter().filter_map(candidate).collect();
        assert_eq!(
            found,
            [
                (DOCKER_FORWARD.to_owned(), Hook::Forward, true),
                ("ip filter INPUT".to_owned(), Hook::Input, true),
                (DOCKER_USER.to_owned(), Hook::Forward, false),
                ("inet fw fwd".to_owned(), Hook::Forward, false),
            ]
        );
        let items = [
            json!({"rule": {"handle": 3, "expr": [{"counter": null}, {"jump": {"target": "DOCKER-USER"}}]}}),
            json!({"rule": {"handle": 4, "comment": "c", "expr": []}}),
        ];
        let mut gate = gate(DOCKER_FORWARD.into(), Hook::Forward, true, &items);
        assert_eq!(std::mem::take(&mut gate.rules).len(), 2);
        assert_eq!(gate, drops(DOCKER_FORWARD, true, &[(4, "c")]));
    }

    #[test]
    fn a_chain_may_drop_by_its_last_rule_as_well_as_by_its_policy() {
        let drops = |steps: Value| {
            let items = [json!({"rule": {"handle": 3, "expr": steps}})];
            gate(DOCKER_FORWARD.into(), Hook::Forward, false, &items).drops
        };
        let counter = json!({"counter": {"packets": 0, "bytes": 0}});
        let matches =
            json!({"match": {"op": "==", "left": {"meta": {"key": "iifname"}}, "right": "lo"}});
        assert!(drops(json!([counter, {"drop": null}])));
        assert!(drops(
            json!([{"reject": {"type": "icmpx", "expr": "admin-prohibited"}}])
        ));
        assert!(drops(
            json!([counter, {"xt": {"type": "target", "name": "REJECT"}}])
        ));
        assert!(!drops(json!([matches, counter, {"drop": null}])));
        assert!(!drops(json!([counter])));
    }
}
