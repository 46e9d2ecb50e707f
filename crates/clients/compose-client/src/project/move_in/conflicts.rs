//! Decides which of a project's ports, paths and volumes are somebody else's.

use super::Survey;
use super::engine::Container;
use super::processes::{Process, Processes, Socket, data_path};
use pontoon_compose::{Remark, internal::ServiceFootprint};
use std::{collections::BTreeSet, net::IpAddr, path::PathBuf};

const TAKE_OVER: &str = "add --take-over to stop the project in Docker and bring its data along";
const STOP: &str = "stop what has the port or folder, or use another";

/// Where the gateway and the DNS server listen.
const NODE_PORTS: [u16; 3] = [53, 80, 443];

#[derive(Debug)]
pub(super) struct Conflict {
    pub remark: Remark,
    pub hint: &'static str,
    /// Otherwise it is a warning.
    pub is_fatal: bool,
}

#[derive(Clone, Copy)]
enum Holder<'a> {
    Container(&'a Container),
    Program(&'a Process),
    /// A process of another user.
    Unknown,
}

impl Survey {
    /// Docker's volumes without which the project would start, and services that would run twice.
    pub(super) fn left_in_docker(&self) -> Vec<Conflict> {
        let mut conflicts = Vec::new();
        for transfer in self.transfers() {
            let is_missing = match (transfer.claim.as_deref(), &self.claims) {
                (Some(name), Some(claims)) => !claims.contains_key(name),
                _ => !transfer.service.is_deployed,
            };
            if is_missing {
                conflicts.push(Conflict {
                    remark: transfer.at.says(format!(
                        "Docker has {transfer}, and {} would start without its data",
                        transfer.service.key
                    )),
                    hint: TAKE_OVER,
                    // A developer's Docker says little about a cluster elsewhere.
                    is_fatal: self.node.is_some()
                        && self.claims.is_some()
                        && !transfer.service.is_deployed,
                });
            }
        }
        for service in self.services_here() {
            for container in self.containers_of(service).filter(|it| it.state.running) {
                let has_volume = container.mounts().iter().any(|it| !it.name.is_empty());
                conflicts.push(Conflict {
                    remark: service.at.says(format!(
                        "{} already runs as the Docker container {}",
                        service.key,
                        container.name()
                    )),
                    hint: TAKE_OVER,
                    is_fatal: !service.is_deployed && (service.has_host_network || has_volume),
                });
            }
        }
        conflicts
    }

    pub(super) fn held_paths(&self, processes: &Processes) -> Vec<Conflict> {
        let directory = data_path(&self.footprint.directory).unwrap_or_default();
        let mut mounted: Vec<(PathBuf, &Container)> = Vec::new();
        for container in self.engine.running() {
            let mounts = container.mounts().iter().filter(|it| it.is_writable);
            mounted.extend(
                mounts.filter_map(|it| Some((data_path(self.engine.source(it))?, container))),
            );
        }
        let mut conflicts = Vec::new();
        for mount in self.services_here().flat_map(|it| it.mounts.values()) {
            let Some(path) = mount.written_path.as_deref().and_then(data_path) else {
                continue;
            };
            // Editors and file managers have the whole project's directory, and do not own its data.
            let is_broad = directory.starts_with(&path);
            let containers = mounted
                .iter()
                .filter(|it| it.0.starts_with(&path) || path.starts_with(&it.0))
                .map(|it| {
                    (
                        Holder::Container(it.1),
                        is_broad || directory.starts_with(&it.0),
                    )
                });
            let programs = processes.writers.iter().filter(|it| it.0 == path);
            let programs = programs.map(|it| (self.holder_of(&it.1), is_broad));
            let all = containers.chain(programs).filter_map(|(holder, is_broad)| {
                let is_twin = self.is_twin(holder);
                Some(Conflict {
                    remark: mount.at.says(format!(
                        "{} is in use by {}",
                        path.display(),
                        self.name_of(holder)?
                    )),
                    hint: if is_twin { TAKE_OVER } else { STOP },
                    is_fatal: is_twin || !(is_broad || mount.is_deployed),
                })
            });
            conflicts.extend(all.min_by_key(|it| !it.is_fatal));
        }
        conflicts
    }

    /// `published` has the ports that the cluster serves already.
    pub(super) fn held_ports(
        &self,
        processes: &Processes,
        published: &BTreeSet<i64>,
    ) -> Vec<Conflict> {
        let mut conflicts = Vec::new();
        for service in &self.footprint.services {
            for port in service
                .ports
                .iter()
                .filter(|it| it.address.is_none() || self.is_here(service))
            {
                let is_published = published.contains(&i64::from(port.number));
                let sockets = processes.sockets.iter().filter(|it| {
                    (it.protocol, it.number) == (port.protocol.as_str(), port.number)
                        && port.address.is_none_or(|own| overlap(own, it.address))
                });
                let all = sockets.filter_map(|socket| {
                    let holder = self.listener(socket);
                    let is_fatal = match holder {
                        Holder::Container(_) => true,
                        Holder::Program(_) => !is_published,
                        Holder::Unknown if is_published => return None,
                        Holder::Unknown => !NODE_PORTS.contains(&port.number),
                    };
                    Some(Conflict {
                        remark: port.at.says(format!(
                            "port {}/{} is in use at {} by {}",
                            port.number,
                            port.protocol,
                            socket.address,
                            self.name_of(holder)?
                        )),
                        hint: if self.is_twin(holder) {
                            TAKE_OVER
                        } else {
                            STOP
                        },
                        is_fatal,
                    })
                });
                conflicts.extend(all.min_by_key(|it| !it.is_fatal));
            }
        }
        conflicts
    }

    pub(super) fn is_here(&self, service: &ServiceFootprint) -> bool {
        self.node.is_some() && (service.node.is_none() || service.node == self.node)
    }

    fn services_here(&self) -> impl Iterator<Item = &ServiceFootprint> {
        self.footprint.services.iter().filter(|it| self.is_here(it))
    }

    /// Docker itself holds a socket for each port that a container publishes.
    fn listener<'a>(&'a self, socket: &'a Socket) -> Holder<'a> {
        let publisher = self.engine.containers.iter().find(|container| {
            container.bindings(socket.protocol).iter().any(|it| {
                let address = it.host_ip.parse::<IpAddr>().ok();
                it.host_port == socket.number.to_string()
                    && address.is_none_or(|it| overlap(it, socket.address))
            })
        });
        match (&socket.holder, publisher) {
            (Some(process), _) if process.is_pontoon => Holder::Program(process),
            (_, Some(container)) => Holder::Container(container),
            (Some(process), None) => self.holder_of(process),
            (None, None) => Holder::Unknown,
        }
    }

    fn holder_of<'a>(&'a self, process: &'a Process) -> Holder<'a> {
        let mut containers = self.engine.containers.iter();
        let container = containers.find(|it| process.cgroups.contains(&it.id));
        container.map_or(Holder::Program(process), Holder::Container)
    }

    /// Whether it is this project under Docker.
    fn is_twin(&self, holder: Holder<'_>) -> bool {
        matches!(holder, Holder::Container(it) if self.owns(it))
    }

    /// `None` for Pontoon itself, and for what the take-over stops.
    fn name_of(&self, holder: Holder<'_>) -> Option<String> {
        match holder {
            Holder::Container(it) if it.is_pod() || (self.takes_over && self.owns(it)) => None,
            Holder::Container(it) => Some(format!("the Docker container {}", it.name())),
            Holder::Program(it) if it.is_pontoon => None,
            Holder::Program(it) => Some(format!(
                "the program {} (pid {})",
                it.name.escape_debug(),
                it.pid
            )),
            Holder::Unknown => {
                Some("a program of another user, which `sudo ss -lntup` names".to_owned())
            }
        }
    }
}

fn overlap(a: IpAddr, b: IpAddr) -> bool {
    a == b || a.is_unspecified() || b.is_unspecified()
}
