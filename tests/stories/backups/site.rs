//! Machines on a switch that can be lost and replaced. The servers run at the switch.

use pontoon_fixtures::eventually;
use pontoon_tests::{AgentProcess, NetworkNamespace, Output, Servers};

/// The first three numbers of a /24.
const SUBNET: &str = "192.168.79";

pub struct Site {
    /// By the order of their joins.
    pub agents: Vec<AgentProcess>,
    /// Each machine has a directory of its own, so that a new one can have an old name.
    disks: Vec<Servers>,
    pub servers: Servers,
    pub machines: Vec<NetworkNamespace>,
}

impl Site {
    /// Server `n` listens at 192.168.79.10`n`. The first one runs.
    pub fn new() -> Self {
        Self {
            agents: Vec::new(),
            disks: Vec::new(),
            servers: servers_at_switch(SUBNET),
            machines: Vec::new(),
        }
    }

    /// With the node `n1`.
    pub fn with_node() -> Self {
        let mut site = Self::new();
        site.join("n1");
        site
    }

    pub fn url(server: u8) -> String {
        format!("https://{SUBNET}.10{server}:6443")
    }

    /// The server that commands ask.
    pub fn via(&self) -> u8 {
        self.servers.running()[0]
    }

    /// Joins a new machine with an empty disk.
    pub fn join(&mut self, name: &str) {
        let machine = plug_in(&self.servers, SUBNET, self.machines.len() + 1);
        let token = self.run(&format!("cluster token create --role agent --node {name}"));
        let (flags, disk) = (
            ["--server", &Self::url(self.via()), "--token", token.trim()],
            Servers::new(),
        );
        self.agents
            .push(AgentProcess::start_on(&machine, &disk, name, &flags));
        self.disks.push(disk);
        self.machines.push(machine);
        self.run(&format!(
            "wait --for=condition=Ready node/{name} --timeout=60s"
        ));
    }

    /// Nobody hears of a machine again.
    pub fn lose(&mut self, machine: usize) {
        self.agents[machine].kill();
        let unplug = format!("link delete port{}", machine + 1);
        self.servers.namespace().run("ip", &unplug);
    }

    /// A path in the site's directory.
    pub fn path(&self, name: &str) -> String {
        self.servers.directory().join(name).display().to_string()
    }

    pub fn ask(&self, words: &str) -> Output {
        self.servers.pontoon(self.via(), words.split(' '))
    }

    #[track_caller]
    pub fn run(&self, words: &str) -> String {
        self.ask(words).ok()
    }

    /// Repeats a command until it says something.
    #[track_caller]
    pub fn until(&self, words: &str, wanted: &str) {
        eventually(&format!("`{words}` says {wanted:?}"), || {
            let said = self.ask(words);
            let said = said.stdout + &said.stderr;
            said.contains(wanted).then_some(()).ok_or(said)
        });
    }
}

/// Server `n` of three listens at number 10`n` of the switch. The first one runs.
pub fn servers_at_switch(subnet: &str) -> Servers {
    let mut servers = Servers::new();
    let add = "link add switch address 02:00:00:00:00:01 up type bridge";
    servers.namespace().run("ip", add);
    for number in 1..=3 {
        let add = format!("address add {subnet}.10{number}/24 dev switch");
        servers.namespace().run("ip", &add);
        servers.listen(number, &format!("{subnet}.10{number}:6443"));
    }
    servers.start(1, &[]);
    servers
}

/// A new machine with this number in the subnet. Its link at the switch is `portNUMBER`.
pub fn plug_in(servers: &Servers, subnet: &str, number: usize) -> NetworkNamespace {
    let (switch, machine) = (servers.namespace(), NetworkNamespace::new());
    let peer = format!("peer name uplink netns {}", machine.path().display());
    switch.run("ip", &format!("link add port{number} type veth {peer}"));
    switch.run("ip", &format!("link set port{number} master switch up"));
    let address = format!("address add {subnet}.{number}/24 dev uplink");
    machine.run("ip", &address);
    machine.run("ip", "link set uplink up");
    machine
}
