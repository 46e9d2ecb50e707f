//! Three machines on a switch, for addresses that move between them.

use crate::{AgentProcess, NetworkNamespace, Servers, eventually_succeeds};
use pontoon_fixtures::eventually;

/// Machine `n` has 192.168.78.`n` and fd78::`n`. The servers' namespace is the switch and the
/// client, at number 100.
#[derive(Debug)]
pub struct Lan {
    /// The agents `n1` to `n3`, if they run.
    pub agents: Vec<AgentProcess>,
    /// The servers.
    pub servers: Servers,
    machines: Vec<NetworkNamespace>,
}

impl Lan {
    /// Nothing runs on the machines.
    #[must_use]
    pub fn bare() -> Self {
        let servers = Servers::new();
        let connect = |namespace: &NetworkNamespace, link: &str, number: u8| {
            let ip = |words: String| namespace.run("ip", &words);
            ip(format!("address add 192.168.78.{number}/24 dev {link}"));
            ip(format!("address add fd78::{number}/64 dev {link} nodad"));
            ip(format!("link set {link} up"));
        };
        let switch = servers.namespace();
        let ip = |words: &str| switch.run("ip", words);
        ip("link add switch address 02:00:00:00:00:01 type bridge");
        connect(switch, "switch", 100);
        let machines = (1..=3).map(|number| {
            let machine = NetworkNamespace::new();
            let peer = format!("peer name uplink netns {}", machine.path().display());
            ip(&format!("link add port{number} type veth {peer}"));
            ip(&format!("link set port{number} master switch up"));
            connect(&machine, "uplink", number);
            machine
        });
        Self {
            agents: Vec::new(),
            machines: machines.collect(),
            servers,
        }
    }

    /// With an agent on each machine, and one server at the switch.
    #[must_use]
    pub fn of_nodes() -> Self {
        let mut lan = Self::bare();
        lan.servers.start_at(1, "192.168.78.100:6443");
        (1..=3).for_each(|number| lan.join_agent(number, "https://192.168.78.100:6443"));
        lan
    }

    /// With an agent on each machine, a server on the first, and no IPv4.
    #[must_use]
    pub fn of_ipv6_nodes() -> Self {
        let mut lan = Self::bare();
        for machine in &lan.machines {
            machine.run("ip", "-4 address flush dev uplink");
        }
        lan.servers.install(&crate::binary());
        lan.servers.place(1, &lan.machines[0], "[fd78::1]:6443");
        lan.servers.start(1, &[]);
        (1..=3).for_each(|number| lan.join_agent(number, "https://[fd78::1]:6443"));
        lan
    }

    /// With a server on each machine. They share an address.
    #[must_use]
    pub fn of_servers(shared: &str) -> Self {
        let mut lan = Self::bare();
        for (number, machine) in (1..).zip(&lan.machines) {
            lan.servers
                .place(number, machine, &format!("192.168.78.{number}:6443"));
        }
        let sharing = ["--shared-address", shared];
        lan.servers.start(1, &sharing);
        for number in [2, 3] {
            let token = lan.servers.token(1, "server");
            let joining = ["--join", "https://192.168.78.1:6443", "--token", &token];
            lan.servers
                .start(number, &[&sharing[..], &joining].concat());
            lan.await_ready(number);
        }
        lan
    }

    /// Waits until the server of a machine votes.
    pub fn await_ready(&self, number: u8) {
        let server = format!("--server=https://192.168.78.{number}:6443");
        let words = [&server, "get", "--raw=/readyz"];
        eventually_succeeds("the server is ready", || {
            self.servers.kubectl(number, words)
        });
    }

    /// The network of a machine.
    #[must_use]
    pub fn machine(&self, number: u8) -> &NetworkNamespace {
        &self.machines[usize::from(number - 1)]
    }

    /// Makes a machine a node.
    pub fn join_agent(&mut self, number: u8, url: &str) {
        let flags = ["--server", url, "--token", &self.servers.token(1, "agent")];
        let machine = &self.machines[usize::from(number - 1)];
        self.agents.push(AgentProcess::start_on(
            machine,
            &self.servers,
            &format!("n{number}"),
            &flags,
        ));
    }

    /// Starts the agent of a machine again.
    pub fn run_agent(&mut self, number: u8) {
        let at = usize::from(number - 1);
        self.agents[at].run_on(&self.machines[at], &[]);
    }

    /// Starts the `at`th agent again on a machine, and waits for nothing.
    pub fn launch_agent(&mut self, at: usize, number: u8, flags: &[&str]) {
        self.agents[at].launch_on(&self.machines[usize::from(number - 1)], flags);
    }

    /// Applies a manifest.
    pub fn apply(&self, manifest: &str) {
        let applied = self
            .servers
            .call(1, crate::binary(), ["apply", "-f", "-"], manifest);
        assert_eq!(applied.code, 0, "{}", applied.stderr);
    }

    /// Sets a machine's port at the switch `up` or `down`.
    pub fn set_port(&self, number: u8, state: &str) {
        self.servers
            .namespace()
            .run("ip", &format!("link set port{number} {state}"));
    }

    /// The machines that have an address.
    #[must_use]
    pub fn holders(&self, address: &str) -> Vec<u8> {
        let has = |machine: &NetworkNamespace| {
            machine
                .run("ip", "-o address")
                .contains(&format!(" {address}/"))
        };
        (1..)
            .zip(&self.machines)
            .filter(|(_, machine)| has(machine))
            .map(|(number, _)| number)
            .collect()
    }

    /// Waits until exactly one machine has an address, and it is not `but`.
    #[must_use]
    pub fn holder(&self, address: &str, but: Option<u8>) -> u8 {
        eventually(&format!("one machine has {address}"), || {
            match &self.holders(address)[..] {
                [one] if Some(*one) != but => Ok(*one),
                other => Err(format!("{other:?}")),
            }
        })
    }
}
