//! Which machines a new run has, and why it cannot start. It is pure.

use crate::limits::VERSION_CHARACTERS;
use crate::run::{Goal, Machine, Stage};
use crate::updaters::{CallError, Endpoint, Reply};
use pontoon_release::internal::{Failure, Manifest, Phase, Status};
use std::collections::BTreeMap;

/// What an administrator asks for.
pub(crate) struct Scope<'a> {
    pub(crate) goal: Goal,
    pub(crate) releases: &'a [Manifest],
    pub(crate) only: &'a [String],
    pub(crate) skip: &'a [String],
}

/// Why a machine cannot take part.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Obstacle {
    #[error(transparent)]
    Call(CallError),
    #[error(transparent)]
    Updater(Failure),
    #[error(
        "no updater runs there: run `systemctl enable --now pontoon-updater` on it, or wait if it has just started"
    )]
    NoUpdater,
    #[error("it is not healthy: see `pontoon why`")]
    Unhealthy,
    #[error("it shares its updater with {0}, so both would restart at once")]
    SharedUpdater(String),
    #[error("the cluster has no machine of this name")]
    Unknown,
    #[error("an upgrade cannot skip a server")]
    SkippedServer,
}

#[derive(Default)]
pub(crate) struct Plan {
    pub(crate) machines: Vec<Machine>,
    /// By machine.
    pub(crate) obstacles: BTreeMap<String, Obstacle>,
}

/// Servers sort before nodes.
pub(crate) type Probes = BTreeMap<Endpoint, Result<Reply, CallError>>;

impl Scope<'_> {
    pub(crate) fn plan(&self, probes: Probes) -> Plan {
        let mut plan = Plan::default();
        for name in self.only.iter().chain(self.skip) {
            if probes.keys().all(|it| name_of(it) != *name) {
                plan.obstacles.insert(name.clone(), Obstacle::Unknown);
            }
        }
        for (mut machine, status) in self.pair(probes, &mut plan) {
            let alias = machine.member.map(|id| name_of(&Endpoint::Server(id)));
            if !self.selects(&machine.name, alias.as_ref()) {
                if self.goal == Goal::Upgrade && alias.is_some() {
                    plan.obstacles.insert(machine.name, Obstacle::SkippedServer);
                }
                continue;
            }
            match self.release_for(&status) {
                Ok(release) => machine.release = release,
                Err(failure) => {
                    _ = plan
                        .obstacles
                        .insert(machine.name.clone(), Obstacle::Updater(failure))
                }
            }
            machine.version = status.version.chars().take(VERSION_CHARACTERS).collect();
            if self.goal == Goal::Reboot {
                machine.stage = Stage::Queued;
            }
            plan.machines.push(machine);
        }
        plan.machines.sort_by(|a, b| a.name.cmp(&b.name));
        plan
    }

    /// Joins the server and the node of each updater. Every server must answer, also one that is not
    /// selected: it might share a machine with a node that is.
    fn pair(&self, probes: Probes, plan: &mut Plan) -> Vec<(Machine, Status)> {
        let mut machines = BTreeMap::new();
        for (endpoint, reply) in probes {
            let name = name_of(&endpoint);
            let matters = matches!(endpoint, Endpoint::Server(_)) || self.selects(&name, None);
            let (status, obstacle) = match reply {
                Err(error) => (None, Some(Obstacle::Call(error))),
                Ok(Reply { status: None, .. }) => (None, Some(Obstacle::NoUpdater)),
                Ok(reply) => (
                    reply.status,
                    (!reply.is_healthy).then_some(Obstacle::Unhealthy),
                ),
            };
            plan.obstacles
                .extend(obstacle.filter(|_| matters).map(|it| (name.clone(), it)));
            let Some(status) = status else { continue };
            // Machines from one disk image have the same id.
            let key = (status.machine.clone(), status.boot_id.clone());
            let (machine, _) = machines.entry(key).or_insert((Machine::default(), status));
            match endpoint {
                Endpoint::Server(id) if machine.member.is_none() => machine.member = Some(id),
                Endpoint::Node(_) if !machine.is_node => machine.is_node = true,
                _ => {
                    _ = plan
                        .obstacles
                        .insert(name.clone(), Obstacle::SharedUpdater(machine.name.clone()))
                }
            }
            machine.name = name;
        }
        machines.into_values().collect()
    }

    fn selects(&self, name: &str, alias: Option<&String>) -> bool {
        let is_in = |names: &[String]| names.iter().any(|it| it == name || Some(it) == alias);
        (self.only.is_empty() || is_in(self.only)) && !is_in(self.skip)
    }

    fn release_for(&self, status: &Status) -> Result<usize, Failure> {
        if self.goal == Goal::Upgrade
            && let Some(failure) = &status.obstacle
        {
            return Err(failure.clone());
        }
        let at = self
            .releases
            .iter()
            .position(|it| it.architecture == status.architecture)
            .unwrap_or(0);
        let release = self.releases.get(at);
        if let Some(open) = &status.release {
            let is_other = release.is_some_and(|it| it.digest != open.digest);
            let is_free =
                status.phase == Phase::Staged || (status.phase == Phase::Confirmed && !is_other);
            if !is_free {
                return Err(Failure::Busy {
                    version: open.version.clone(),
                });
            }
        }
        release.map_or(Ok(()), |it| it.fits(&status.architecture, &status.version))?;
        Ok(at)
    }
}

/// No node has a slash in its name.
fn name_of(endpoint: &Endpoint) -> String {
    match endpoint {
        Endpoint::Server(id) => format!("server/{id}"),
        Endpoint::Node(name) => name.clone(),
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) fn idle(machine: &str) -> Status {
        Status {
            machine: machine.to_owned(),
            boot_id: "boot".to_owned(),
            architecture: "amd64".to_owned(),
            version: "0.3.0".to_owned(),
            installed: None,
            phase: Phase::Idle,
            release: None,
            outcome: None,
            rolled_back: None,
            obstacle: None,
            reader: None,
        }
    }

    fn plan(goal: Goal, skip: &[String]) -> Plan {
        let reply = |status| {
            Ok(Reply {
                status,
                is_healthy: true,
            })
        };
        let node = |name: &str| Endpoint::Node(name.to_owned());
        let obstacle = Some(Failure::NoKey {
            directory: "keys".to_owned(),
        });
        let probes = Probes::from([
            (Endpoint::Server(1), reply(Some(idle("a")))),
            (Endpoint::Server(2), reply(Some(idle("b")))),
            (node("both"), reply(Some(idle("a")))),
            (
                node("keyless"),
                reply(Some(Status {
                    obstacle,
                    ..idle("c")
                })),
            ),
            (node("bare"), reply(None)),
            (node("old"), Err(CallError::Refused(String::new()))),
        ]);
        Scope {
            goal,
            releases: &[],
            only: &[],
            skip,
        }
        .plan(probes)
    }

    #[test]
    fn a_server_and_a_node_with_one_updater_are_one_machine() {
        let plan = plan(Goal::Reboot, &["bare", "old"].map(String::from));
        assert!(plan.obstacles.is_empty());
        let machines: Vec<_> = plan
            .machines
            .iter()
            .map(|it| (&*it.name, it.member, it.is_node))
            .collect();
        assert_eq!(
            machines,
            [
                ("both", Some(1), true),
                ("keyless", None, true),
                ("server/2", Some(2), false)
            ]
        );
    }

    #[test]
    fn every_machine_that_cannot_take_part_is_named() {
        let plan = plan(Goal::Upgrade, &["both", "typo"].map(String::from));
        let names: Vec<_> = plan.obstacles.into_keys().collect();
        assert_eq!(names, ["bare", "both", "keyless", "old", "typo"]);
    }
}
