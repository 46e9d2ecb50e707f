//! Accept rules for pods in the chains of other programs that drop what is forwarded: Docker's, a
//! firewall's.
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
use std::slice;

use serde_json::Value;

use self::legacy::Legacy;
use super::names::TABLE_PREFIX;
use super::programs::Nft;
use crate::dataplane::DataplaneError;
use ipnet::Ipv4Net;

mod legacy;

/// The chain that Docker leaves to others, and where it jumps to it from.
const DOCKER_USER: &str = "ip filter DOCKER-USER";
const DOCKER_FORWARD: &str = "ip filter FORWARD";

/// The chains where rules of ours are or belong.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Gate {
    /// Family, table and name.
    chain: String,
    /// Whether it drops or rejects what no rule of it accepts.
    drops: bool,
    /// Whether it hands on to Docker's chain for others.
    asks_docker_user: bool,
    /// Its rules that have a comment: what deletes each, and the comment.
    commented: Vec<(String, String)>,
}

/// What pods need opened.
#[derive(Debug)]
pub(super) struct Openings {
    /// What begins the comment of each rule.
    instance: String,
    pods: Ipv4Net,
}

/// One rule more or less in a chain.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Step<'a> {
    /// What deletes it, as the gate has it.
    Delete(&'a str),
    /// Accept what comes from pods (`saddr`) or goes to them (`daddr`), before all else.
    Accept(&'static str),
}

impl Openings {
    /// For the pods of all nodes; `instance` is the name of our table.
    pub(super) const fn new(instance: String, pods: Ipv4Net) -> Self {
        Self { instance, pods }
    }

    /// Sees to it that every chain which drops forwarded packets accepts those of pods. Does
    /// nothing where that is so. Returns the chains that had to be opened.
    ///
    /// # Errors
    /// What `nft` or `iptables` said; what could be opened is open.
    pub(super) async fn ensure(&self, nft: &Nft) -> Result<BTreeSet<String>, DataplaneError> {
        self.set_rules(nft, targets).await
    }

    /// Takes every rule of ours away.
    ///
    /// # Errors
    /// What `nft` or `iptables` said.
    pub(super) async fn close(&self, nft: &Nft) -> Result<(), DataplaneError> {
        self.set_rules(nft, |_| BTreeSet::new()).await.map(drop)
    }

    /// Has rules of ours in the chains that `choose` names, and in no others. Each chain is a
    /// transaction of its own, as its owner may let nobody else change it.
    async fn set_rules(
        &self,
        nft: &Nft,
        choose: fn(&[Gate]) -> BTreeSet<String>,
    ) -> Result<BTreeSet<String>, DataplaneError> {
        let gates = gates(nft).await?;
        let mut chosen = choose(&gates);
        let mut outcome = Ok(());
        for gate in &gates {
            let script = self.script(slice::from_ref(gate), &chosen);
            if !script.is_empty() {
                outcome = outcome.and(nft.run(&script).await);
            }
        }
        if let Some(legacy) = Legacy::in_use()? {
            let gates = legacy.gates().await?;
            let old = choose(&gates);
            outcome = outcome.and(legacy.change(self, &gates, &old).await);
            chosen.extend(
                old.iter()
                    .map(|chain| format!("{chain} of iptables-legacy")),
            );
        }
        outcome.map(|()| chosen)
    }

    fn comment(&self, side: &str) -> String {
        format!("{} {side} {}", self.instance, self.pods)
    }

    /// What takes a chain from where it is to where it has each rule once, or none if it is not
    /// `wanted`.
    fn steps<'a>(&self, gate: &'a Gate, wanted: bool) -> Vec<Step<'a>> {
        let own = format!("{} ", self.instance);
        let mut missing = if wanted {
            vec!["saddr", "daddr"]
        } else {
            Vec::new()
        };
        let mut steps = Vec::new();
        let ours = gate.commented.iter();
        for (rule, comment) in ours.filter(|(_, comment)| comment.starts_with(&own)) {
            match missing
                .iter()
                .position(|side| self.comment(side) == *comment)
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
                    Step::Accept(side) => writeln!(
                        script,
                        "insert rule {chain} ip {side} {} counter accept comment \"{}\"",
                        self.pods,
                        self.comment(side)
                    ),
                };
                written.expect("text takes text");
            }
        }
        script
    }
}

/// Every base chain of others on the way of forwarded packets, and Docker's chain for others.
async fn gates(nft: &Nft) -> Result<Vec<Gate>, DataplaneError> {
    let listed = nft.list(&["list", "chains"]).await?;
    let mut gates = Vec::new();
    for (chain, drops) in listed.iter().filter_map(candidate) {
        let words: Vec<&str> = ["-a", "list", "chain"]
            .into_iter()
            .chain(chain.split(' '))
            .collect();
        let items = nft.list(&words).await?;
        gates.push(gate(chain, drops, &items));
    }
    Ok(gates)
}

/// A listed chain's full name and whether it drops, if rules of ours may be in it.
fn candidate(item: &Value) -> Option<(String, bool)> {
    let chain = item.get("chain")?;
    let text = |field: &str| chain.get(field).and_then(Value::as_str);
    let (family, table, name) = (text("family")?, text("table")?, text("name")?);
    let full = format!("{family} {table} {name}");
    let forwards = text("hook") == Some("forward") && matches!(family, "ip" | "inet");
    let others = !table.starts_with(TABLE_PREFIX);
    // Names with spaces cannot be made by nft or iptables.
    (others && (forwards || full == DOCKER_USER))
        .then(|| (full, forwards && text("policy") == Some("drop")))
}

fn gate(chain: String, drops: bool, items: &[Value]) -> Gate {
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
        drops: drops || rules().any(refuses_all),
        chain,
    }
}

/// Whether a rule drops or rejects every packet that comes to it, as the last one of many firewalls
/// does.
fn refuses_all(rule: &Value) -> bool {
    let steps = rule.get("expr").and_then(Value::as_array);
    let steps = steps.map(Vec::as_slice).unwrap_or_default();
    let refuses = |step: &Value| {
        let by_iptables = step.pointer("/xt/name").and_then(Value::as_str) == Some("REJECT");
        step.get("drop").is_some() || step.get("reject").is_some() || by_iptables
    };
    let counts = |step: &Value| step.get("counter").is_some() || step.get("log").is_some();
    steps.iter().any(refuses) && steps.iter().all(|step| refuses(step) || counts(step))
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
        Openings::new("pontoon_test".into(), "10.244.0.0/16".parse().unwrap())
    }

    fn drops(chain: &str, asks_docker_user: bool, commented: &[(u64, &str)]) -> Gate {
        Gate {
            chain: chain.into(),
            drops: true,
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
                (DOCKER_FORWARD.to_owned(), true),
                (DOCKER_USER.to_owned(), false),
                ("inet fw fwd".to_owned(), false),
            ]
        );
        let items = [
            json!({"rule": {"handle": 3, "expr": [{"counter": null}, {"jump": {"target": "DOCKER-USER"}}]}}),
            json!({"rule": {"handle": 4, "comment": "c", "expr": []}}),
        ];
        let gate = gate(DOCKER_FORWARD.into(), true, &items);
        assert_eq!(gate, drops(DOCKER_FORWARD, true, &[(4, "c")]));
    }

    #[test]
    fn a_chain_may_drop_by_its_last_rule_as_well_as_by_its_policy() {
        let drops = |steps: Value| {
            let items = [json!({"rule": {"handle": 3, "expr": steps}})];
            gate(DOCKER_FORWARD.into(), false, &items).drops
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
