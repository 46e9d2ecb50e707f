//! A node of a test: a thread in a network namespace of its own.

use super::isolation::{attach, config, output_of, runtime};
use nix::sched::{CloneFlags, unshare};
use pontoon_network::dataplane::{Attached, Dataplane, RemoteNode, ServiceRule};
use pontoon_network::encryption::Mesh;
use pontoon_network::internal::PeerNode;
use pontoon_network::linux::{Config, LinuxDataplane};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::Path;
use std::sync::mpsc;
use tokio::runtime::Runtime;

type Work = Box<dyn FnOnce(&Runtime, &LinuxDataplane) + Send>;

/// A node whose work is done in its own thread.
pub struct Node {
    pub number: u8,
    /// `None` starts the data plane again.
    work: mpsc::Sender<Option<Work>>,
}

pub fn ip(words: &str) {
    output_of("ip", &words.split(' ').collect::<Vec<_>>());
}

fn ipv6_of(number: u8) -> IpAddr {
    Ipv6Addr::new(0xfd77, 0, 0, 0, 0, 0, 0, number.into()).into()
}

impl Node {
    /// Makes a node at 192.168.77.`number` with the pods 10.244.`number`.0/24, on the bridge of the
    /// calling thread's namespace.
    pub fn start(number: u8, state_dir: &Path) -> Self {
        Self::start_at(number, Ipv4Addr::new(192, 168, 77, number), state_dir)
    }

    /// The same at another address.
    pub fn start_at(number: u8, address: Ipv4Addr, state_dir: &Path) -> Self {
        Self::start_with(number, address.into(), state_dir)
    }

    /// The same with only fd77::`number`.
    pub fn start_ipv6(number: u8, state_dir: &Path) -> Self {
        Self::start_with(number, ipv6_of(number), state_dir)
    }

    /// Nodes 1 and 2, which know each other.
    pub fn start_pair(state_dir: &Path) -> [Self; 2] {
        let nodes = [1, 2].map(|number| Self::start(number, state_dir));
        nodes[0].connect(&[2]);
        nodes[1].connect(&[1]);
        nodes
    }

    fn start_with(number: u8, address: IpAddr, state_dir: &Path) -> Self {
        let (node_address, ipv6, suffix) = match address {
            IpAddr::V4(it) => (Some(it), None, "24"),
            IpAddr::V6(it) => (None, Some(it), "64 nodad"),
        };
        let (ready, is_ready) = mpsc::channel();
        let (linked, is_linked) = mpsc::channel::<()>();
        let (work, todo) = mpsc::channel::<Option<Work>>();
        let state_dir = state_dir.join(number.to_string());
        std::thread::spawn(move || {
            unshare(CloneFlags::CLONE_NEWNET).unwrap();
            ready.send(nix::unistd::gettid()).unwrap();
            is_linked.recv().unwrap();
            ip("link set lo up");
            ip(&format!("address add {address}/{suffix} dev uplink"));
            ip("link set uplink up");
            let runtime = runtime();
            let config = Config {
                instance: format!("node{number}"),
                pods: format!("10.244.{number}.0/24").parse().unwrap(),
                node_address,
                mtu: None,
                ..config(&state_dir)
            };
            let start = || {
                runtime
                    .block_on(LinuxDataplane::start_over(config.clone(), ipv6))
                    .unwrap()
            };
            let mut plane = start();
            for work in todo {
                match work {
                    Some(work) => work(&runtime, &plane),
                    None => plane = start(),
                }
            }
        });
        let thread = is_ready.recv().unwrap();
        ip(&format!(
            "link add port{number} type veth peer name uplink netns {thread}"
        ));
        ip(&format!("link set port{number} master switch up"));
        linked.send(()).unwrap();
        Self { number, work }
    }

    pub fn on<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Runtime, &LinuxDataplane) -> T + Send + 'static,
    ) -> T {
        let (answer, answered) = mpsc::channel();
        let work: Work = Box::new(move |runtime, plane| {
            let _ = answer.send(work(runtime, plane));
        });
        self.work.send(Some(work)).unwrap();
        answered.recv().unwrap()
    }

    pub fn restart(&self) {
        self.work.send(None).unwrap();
    }

    pub fn pod(&self, name: &'static str) -> Attached {
        self.on(move |runtime, plane| runtime.block_on(attach(plane, name)))
    }

    pub fn connect(&self, others: &[u8]) {
        let remote = |number: &u8| RemoteNode {
            name: format!("node{number}"),
            address: Ipv4Addr::new(192, 168, 77, *number),
            pods: format!("10.244.{number}.0/24").parse().unwrap(),
        };
        let nodes = others.iter().map(remote).collect();
        self.on(|runtime, plane| runtime.block_on(plane.connect_nodes(nodes)))
            .unwrap();
    }

    pub fn connect_ipv6(&self, others: &[u8]) {
        let peer = |number: &u8| PeerNode {
            name: format!("node{number}"),
            address: ipv6_of(*number),
            pods: format!("10.244.{number}.0/24").parse().unwrap(),
        };
        let nodes = others.iter().map(peer).collect();
        self.on(|runtime, plane| runtime.block_on(plane.connect_peers(nodes)))
            .unwrap();
    }

    pub fn replace_services(&self, services: Vec<ServiceRule>) {
        self.on(|runtime, plane| runtime.block_on(plane.replace_services(services)).unwrap());
    }

    pub fn encrypt(&self, mesh: Option<Mesh>) {
        self.on(|runtime, plane| runtime.block_on(plane.encrypt(mesh)).unwrap());
    }

    pub fn teardown(&self) {
        self.on(|runtime, plane| runtime.block_on(plane.teardown()).unwrap());
    }

    pub fn tend(&self) {
        self.on(|runtime, plane| runtime.block_on(plane.tend()));
    }

    pub fn run(&self, program: &'static str, words: &str) -> String {
        let words = words.to_owned();
        self.on(move |_, _| output_of(program, &words.split(' ').collect::<Vec<_>>()))
    }

    /// The interface by which a packet to an address leaves the node.
    pub fn way_to(&self, address: &'static str) -> String {
        let route = self.on(move |_, _| output_of("ip", &["-o", "route", "get", address]));
        let words: Vec<&str> = route.split_whitespace().collect();
        let at = words.iter().position(|word| *word == "dev").unwrap();
        words[at + 1].to_owned()
    }
}
