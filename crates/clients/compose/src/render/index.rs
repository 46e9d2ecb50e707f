//! What a service must know of the others. It is collected once, so no service searches them all.

use super::order::COMPLETED;
use crate::node::Node;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

#[derive(Default)]
pub(super) struct Index<'a> {
    /// The first service that builds each image.
    pub builders: BTreeMap<&'a str, &'a str>,
    /// The services of each host name.
    pub hosts: BTreeMap<&'a str, BTreeSet<&'a str>>,
    pub first_with_host: Option<&'a str>,
    /// The path of Docker's socket, for each service that mounts it.
    pub docker_sockets: BTreeMap<&'a str, &'a str>,
    pub fixed_addresses: BTreeSet<&'a str>,
    /// Services for whose completion another waits.
    pub awaited: BTreeSet<&'a str>,
    pub written_binds: BTreeSet<&'a Path>,
    pub relative_binds: BTreeSet<&'a Path>,
}

impl<'a> Index<'a> {
    /// It skips mistakes. They are reported when their service is rendered.
    pub fn of(root: &'a Node) -> Self {
        let mut index = Self::default();
        for (key, service) in root.entries("services") {
            index.add(key, service);
        }
        index
    }

    fn add(&mut self, key: &'a str, service: &'a Node) {
        if let (Some(_), Ok(image)) = (service.get("build"), service.word("image")) {
            self.builders.entry(image).or_insert(key);
        }
        for host in service.words("x-pontoon.host").unwrap_or_default() {
            self.hosts.entry(host).or_default().insert(key);
            self.first_with_host = self.first_with_host.or(Some(key));
        }
        for (name, dependency) in service.entries("depends_on") {
            if dependency.word("condition") == Ok(COMPLETED) {
                self.awaited.insert(name.as_str());
            }
        }
        for (_, network) in service.entries("networks") {
            let addresses = ["ipv4_address", "ipv6_address"].map(|it| network.get(it));
            self.fixed_addresses
                .extend(addresses.into_iter().flatten().filter_map(Node::scalar));
        }
        for mount in service.items("volumes") {
            let (Ok("bind"), Ok(source)) = (mount.word("type"), mount.word("source")) else {
                continue;
            };
            if mount.flag("read_only") != Ok(true) {
                self.written_binds.insert(Path::new(source));
            }
            if super::socket::is_docker_socket(source) {
                self.docker_sockets.insert(key, source);
            }
            if mount.get("x-relative").is_some() {
                self.relative_binds.insert(Path::new(source));
            }
        }
    }
}
