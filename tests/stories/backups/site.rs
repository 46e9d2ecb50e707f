//! Machines on a switch that can be lost and replaced. The servers run at the switch.

use pontoon_tests::{AgentProcess, NetworkNamespace, Output, Servers, eventually};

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
        let mut servers = Servers::new();
        let switch = servers.namespace();
        switch.run(
            "ip",
            "link add switch address 02:00:00:00:00:01 type bridge",
        );
        switch.run("ip", "link set switch up");
        for number in 1..=3 {
            let address = format!("192.168.79.10{number}");
            let add = format!("address add {address}/24 dev switch");
            servers.namespace().run("ip", &add);
            servers.listen(number, &format!("{address}:6443"));
        }
        servers.start(1, &[]);
        Self {
            agents: Vec::new(),
            disks: Vec::new(),
            servers,
            machines: Vec::new(),
        }
    }

    pub fn url(server: u8) -> String {
        format!("https://192.168.79.10{server}:6443")
    }

    /// The server that commands ask.
    pub fn via(&self) -> u8 {
        self.servers.running()[0]
    }

    /// Joins a new machine with an empty disk.
    pub fn join(&mut self, name: &str) {
        let (machine, number) = (NetworkNamespace::new(), self.machines.len());
        let (switch, path) = (self.servers.namespace(), machine.path());
        let link = format!(
            "link add port{number} type veth peer name uplink netns {}",
            path.display()
        );
        switch.run("ip", &link);
        switch.run("ip", &format!("link set port{number} master switch up"));
        machine.run(
            "ip",
            &format!("address add 192.168.79.{}/24 dev uplink", number + 1),
        );
        machine.run("ip", "link set uplink up");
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
        self.servers
            .namespace()
            .run("ip", &format!("link delete port{machine}"));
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
