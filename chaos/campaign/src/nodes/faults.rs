//! Injects one fault, watches the cluster while it lasts, and ends it.
//!
//! To add a kind: add it to `outage::Kind`, say in the checker which answers of `why` name it, and
//! give it an arm in [`inject`] that fails when there was nothing to break. What the agent has set
//! up is never put back here: that is the agent's work.

use crate::cluster::Cluster;
use crate::journal::{between, now};
use crate::limits::{CLOCK_STEPS, LOOK, NODES, REPLACE_AFTER};
use crate::workloads::SINGLETONS;
use anyhow::{Context as _, Result, bail, ensure};
use pontoon_history::outage::{Fault, Kind};
use pontoon_nemesis::host::address;
use pontoon_nemesis::{host::Host, switch::Rule};
use rand::RngExt as _;
use rand::rngs::SmallRng;
use std::net::Ipv4Addr;

/// What is done. It is drawn before the fault, so that timing does not change what a seed means.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Plan {
    pub(crate) kind: Kind,
    pub(crate) node: usize,
    /// Chooses among the forms of the kind.
    pub(crate) form: usize,
    /// Whether the singletons get new pods while the fault lasts.
    pub(crate) replaces: bool,
}

impl Plan {
    pub(crate) fn draw(kind: Kind, random: &mut SmallRng) -> Self {
        Self {
            kind,
            node: random.random_range(0..NODES),
            form: random.random_range(0..CLOCK_STEPS.len()),
            replaces: random.random_bool(0.5),
        }
    }

    fn peer(self) -> usize {
        (self.node + 1 + self.form % (NODES - 1)) % NODES
    }

    fn one_of<T: Copy>(self, forms: &[T]) -> T {
        forms[self.form % forms.len()]
    }
}

/// Adds the fault to the history, and says what was done.
pub(crate) fn run(cluster: &mut Cluster, mut plan: Plan) -> Result<String> {
    if plan.kind == Kind::Isolate {
        // Only here does a process run on that the cluster may take for dead.
        plan.node = node_of(cluster, plan.one_of(&SINGLETONS))?;
    }
    let stopped = cluster.switch.stopped();
    let from = now();
    let mut story = inject(cluster, plan)?;
    let mut replaces = plan.replaces;
    while between(from, now()) < cluster.fault_duration {
        if replaces && between(from, now()) > REPLACE_AFTER {
            replaces = false;
            let [stateful, recreate] = SINGLETONS;
            cluster.pontoon(&["delete", "pod", &format!("{stateful}-0"), "--wait=false"])?;
            cluster.pontoon(&["rollout", "restart", &format!("deployment/{recreate}")])?;
            story.push_str(", and new pods for the singletons");
        }
        cluster.diagnose();
        std::thread::sleep(LOOK);
    }
    let name = |node: usize| cluster.hosts[node].name().to_owned();
    let fault = Fault {
        kind: plan.kind,
        node: name(plan.node),
        peer: (plan.kind == Kind::Cut).then(|| name(plan.peer())),
        from,
        to: now(),
    };
    match plan.kind {
        Kind::Power => cluster.boot(plan.node)?,
        Kind::Clock => cluster.hosts[plan.node].set_clock(0)?,
        Kind::Cut | Kind::Isolate => {
            ensure!(cluster.switch.stopped() > stopped, "no frame was stopped");
            cluster.switch.heal();
        }
        _ => {}
    }
    cluster.history.faults.push(fault);
    Ok(story)
}

fn inject(cluster: &mut Cluster, plan: Plan) -> Result<String> {
    let host = &mut cluster.hosts[plan.node];
    let cut = Rule {
        cut: true,
        ..Rule::default()
    };
    match plan.kind {
        Kind::Power => {
            host.cut_power(&cluster.ground)?;
            Ok("power cut".to_owned())
        }
        Kind::Isolate => {
            let ports = 0..cluster.switch.ports();
            ports.for_each(|port| cluster.switch.set_both(plan.node, port, cut));
            Ok("cut from everything".to_owned())
        }
        Kind::Cut => {
            cluster.switch.set_both(plan.node, plan.peer(), cut);
            Ok(format!("cut from {}", cluster.hosts[plan.peer()].name()))
        }
        Kind::Rules => flush_rules(host, plan.one_of(&["ruleset", "table"])),
        Kind::Sysctls => clear_sysctl(host, plan.one_of(&["ip_forward", "conf/eth0/forwarding"])),
        Kind::Links => change_links(host, plan.one_of(&["delete", "set down"])),
        Kind::Routes => flush_routes(
            host,
            plan.one_of(&["root 10.244.0.0/16", "table local root 10.96.0.0/16"]),
        ),
        Kind::Clock => {
            let step = plan.one_of(&CLOCK_STEPS);
            host.set_clock(step)?;
            // Running pods need no clock. New ones show whether the agent still works.
            let (own, requests) = (format!("@{}", host.name()), &cluster.history.requests);
            let mut answers = requests.iter().rev().flat_map(|it| &it.outcome);
            let pod = answers.find_map(|it| it.strip_suffix(&own));
            cluster.pontoon(&[
                "delete",
                "pod",
                pod.context("no web server")?,
                "--wait=false",
            ])?;
            Ok(format!("step of {step:+} s, and a new web server"))
        }
        Kind::Address => {
            // The address of the join and another one, in turn.
            let new = Ipv4Addr::from(host.address().to_bits() ^ 128);
            cluster.move_node(plan.node, new)?;
            let back = if new == address(plan.node) {
                " back"
            } else {
                ""
            };
            Ok(format!("moved{back} to {new}"))
        }
        other => bail!("{other} cannot be injected"),
    }
}

fn node_of(cluster: &Cluster, singleton: &str) -> Result<usize> {
    let mut processes = cluster.history.processes.iter();
    let last = processes.rfind(|it| it.workload == singleton);
    let node = last.and_then(|it| it.place.rsplit('@').next());
    let found = cluster.hosts.iter().position(|it| Some(it.name()) == node);
    found.with_context(|| format!("{singleton} runs on no node"))
}

fn words(line: &str) -> Vec<&str> {
    line.split_whitespace().collect()
}

fn flush_rules(host: &Host, what: &str) -> Result<String> {
    let tables = host.run(&["nft", "list", "tables"])?;
    ensure!(!tables.is_empty(), "{} has no rules", host.name());
    let script = match what {
        "table" => tables.lines().map(|it| format!("flush {it};")).collect(),
        _ => "flush ruleset".to_owned(),
    };
    host.run(&["nft", &script])?;
    Ok(format!("nft flush {what}"))
}

fn clear_sysctl(host: &Host, name: &str) -> Result<String> {
    let file = format!("/proc/sys/net/ipv4/{name}");
    ensure!(host.run(&["cat", &file])?.trim() == "1", "{name} is off");
    host.run(&["sh", "-c", r#"echo 0 >"$0""#, &file])?;
    Ok(format!("{name}=0"))
}

fn change_links(host: &Host, verb: &str) -> Result<String> {
    let links = host.run(&words("ip -brief link show type veth"))?;
    let names = links.lines().filter_map(|line| line.split('@').next());
    let change = |name: &&str| {
        host.run(&words(&format!("ip link {verb} dev {name}")))
            .is_ok()
    };
    // The link of a pod that is ending may be gone already.
    let count = names.filter(change).count();
    ensure!(count > 0, "no link of {} was changed", host.name());
    Ok(format!("ip link {verb}, for {count} pods"))
}

fn flush_routes(host: &Host, which: &str) -> Result<String> {
    let routes = host.run(&words(&format!("ip route show {which}")))?;
    ensure!(
        !routes.is_empty(),
        "{} has no route in {which}",
        host.name()
    );
    let flush = format!("ip route flush {which}");
    host.run(&words(&flush))?;
    Ok(flush)
}
