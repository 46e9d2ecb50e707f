//! Machines that follow orders as updaters do. Each tick is a second, and asserts the safety rules.

use super::*;
use crate::plan::tests::idle;
use crate::run::{ControlError, Release};
use crate::updaters::{Replies, Reply, endpoints};
use pontoon_release::internal::{Manifest, Outcome};
use pontoon_wire::internal::pontoon::v1::control_maintenance_request::Verb;

pub(super) const SERVERS: usize = 3;
const RESTART_TICKS: u64 = 3;

pub(super) struct Host {
    pub(super) status: Status,
    pub(super) down_until: u64,
    pub(super) refuses_release: bool,
    pub(super) crashes_when_new: bool,
    has_verified: bool,
    trial_ends: u64,
}

pub(super) struct Cluster {
    pub(super) run: Run,
    pub(super) hosts: Vec<Host>,
    pub(super) now: u64,
    pub(super) faults: Faults,
    pub(super) backup: Backup,
    pub(super) holdups: Vec<String>,
    pub(super) cordoned: BTreeSet<String>,
    /// Those that the run has ordered, by tick.
    pub(super) restarts: BTreeMap<u64, Vec<usize>>,
    pub(super) loses_effects: bool,
    leader: usize,
    has_backup: bool,
    timers: Timers,
    answers: Answers,
}

impl Host {
    pub(super) fn is_new(&self) -> bool {
        matches!(self.status.phase, Phase::Trial | Phase::Confirmed)
    }
}

impl Cluster {
    /// Machine 0 leads, 2 is only a server, and those from 3 on are only nodes.
    pub(super) fn new(goal: Goal, count: usize) -> Self {
        let machine = |at: usize| Machine {
            name: format!("m{at}"),
            member: (at < SERVERS).then_some(at as u64),
            is_node: at != 2,
            stage: if goal == Goal::Reboot {
                Stage::Queued
            } else {
                Stage::Pending
            },
            ..Machine::default()
        };
        let host = |_| Host {
            status: idle(""),
            down_until: 0,
            refuses_release: false,
            crashes_when_new: false,
            has_verified: false,
            trial_ends: 0,
        };
        let run = Run {
            id: "run".to_owned(),
            attempt: 0,
            goal,
            state: State::Running,
            releases: vec![Release {
                file: 1,
                version: "0.4.0".to_owned(),
                digest: "new".to_owned(),
            }],
            machines: (0..count).map(machine).collect(),
            timeout_seconds: 60,
            needs_backup: goal == Goal::Upgrade,
            known_faults: None,
            ignored_namespaces: BTreeSet::new(),
            waiting_for: String::new(),
        };
        Self {
            run,
            hosts: (0..count).map(host).collect(),
            now: 0,
            faults: Faults::from([("old".to_owned(), "an old fault".to_owned())]),
            backup: Backup::Done,
            holdups: Vec::new(),
            cordoned: BTreeSet::new(),
            restarts: BTreeMap::new(),
            loses_effects: false,
            leader: 0,
            has_backup: false,
            timers: Timers::default(),
            answers: Answers::default(),
        }
    }

    pub(super) fn until(&mut self, test: impl Fn(&Run) -> bool) {
        for _ in 0..2000 {
            if test(&self.run) {
                return;
            }
            self.tick();
        }
        panic!("the run hangs: {:#?}", self.run);
    }

    pub(super) fn end(&mut self) -> State {
        self.until(|run| !run.is_active());
        self.timers = Timers::default();
        self.run.state.clone()
    }

    /// Gives a command, and waits for the run's end.
    pub(super) fn command(&mut self, verb: Verb) -> Result<State, ControlError> {
        let replies = self.replies();
        self.run.control(verb, &replies)?;
        Ok(self.end())
    }

    fn replies(&self) -> Replies {
        let mut replies = Replies::new();
        for at in (0..self.hosts.len()).filter(|at| self.is_up(*at)) {
            for endpoint in endpoints(&self.run.machines[at]) {
                let status = Some(self.hosts[at].status.clone());
                replies.insert(
                    endpoint,
                    Reply {
                        status,
                        is_healthy: true,
                    },
                );
            }
        }
        replies
    }

    pub(super) fn batches(&self) -> Vec<Vec<usize>> {
        self.restarts.values().cloned().collect()
    }

    /// The next leader has only what is stored.
    pub(super) fn change_leader(&mut self) {
        self.leader = (self.leader + 1) % SERVERS;
        (self.timers, self.answers) = Default::default();
        let stored = serde_json::to_vec(&self.run).expect("a run is JSON");
        self.run = serde_json::from_slice(&stored).expect("it was just written");
    }

    pub(super) fn tick(&mut self) {
        self.now += 1;
        for host in &mut self.hosts {
            if host.status.phase == Phase::Trial && self.now >= host.trial_ends {
                host.status.phase = Phase::Idle;
                (host.status.installed, host.status.release) = (None, None);
                host.status.rolled_back = Some(Failure::NotConfirmed { seconds: 60 });
                host.down_until = host.down_until.max(self.now + RESTART_TICKS);
            }
        }
        if !self.is_up(self.leader) || self.voters_down().len() > 1 {
            self.change_leader();
            return;
        }
        let replies = self.replies();
        self.run.note_restarts(&replies);
        let (seen, before) = (self.observe(), self.run.clone());
        let effects = step(&mut self.run, &mut self.timers, &seen);
        for (old, new) in before.machines.iter().zip(&self.run.machines) {
            match (old.owns_cordon, new.owns_cordon) {
                (false, true) => assert!(self.cordoned.insert(new.name.clone())),
                (true, false) => _ = self.cordoned.remove(&new.name),
                _ => {}
            }
        }
        assert!(
            effects.is_empty() || (self.run.is_active() && before.machines == self.run.machines)
        );
        if !std::mem::take(&mut self.loses_effects) {
            effects.into_iter().for_each(|it| self.carry_out(it));
        }
        assert!(
            self.run.holds_formats()
                || self.run.goal == Goal::Finish
                || !self.hosts.iter().any(Host::is_new)
        );
    }

    fn is_up(&self, at: usize) -> bool {
        let host = &self.hosts[at];
        self.now >= host.down_until && !(host.crashes_when_new && host.is_new())
    }

    fn voters_down(&self) -> BTreeSet<u64> {
        (0..SERVERS)
            .filter(|at| !self.is_up(*at))
            .map(|at| at as u64)
            .collect()
    }

    fn observe(&mut self) -> Observation {
        let machines = watched(&self.run).into_iter().map(|at| {
            let is_healthy = self.is_up(at);
            let updater = is_healthy.then(|| self.hosts[at].status.clone());
            (
                at,
                MachineStatus {
                    updater,
                    is_healthy,
                },
            )
        });
        Observation {
            operations: Default::default(),
            now: Duration::from_secs(self.now),
            leader: self.leader as u64,
            unhealthy_voters: self.voters_down(),
            machines: machines.collect(),
            cordoned: self.cordoned.clone(),
            answers: std::mem::take(&mut self.answers),
        }
    }

    fn carry_out(&mut self, effect: Effect) {
        match effect {
            Effect::Order(at, order) => self.obey(at, order),
            Effect::Drain(_) => self.answers.holdups = Some(self.holdups.clone()),
            Effect::Survey => self.answers.faults = Some(self.faults.clone()),
            Effect::Backup => {
                self.has_backup |= self.backup == Backup::Done;
                self.answers.backup = Some(self.backup.clone());
            }
        }
    }

    fn obey(&mut self, at: usize, Order { id, action }: Order) {
        let mut status = self.hosts[at].status.clone();
        if status.outcome.as_ref().is_some_and(|it| it.id == id) {
            return;
        }
        let mut failure = None;
        match (action, status.phase) {
            (Action::Stage { .. }, _) if self.hosts[at].refuses_release => {
                failure = Some(Failure::Damaged)
            }
            (Action::Stage { .. }, Phase::Idle) => {
                (status.phase, status.rolled_back) = (Phase::Staged, None);
                self.hosts[at].has_verified = true;
            }
            (
                Action::Install {
                    confirm_seconds, ..
                },
                Phase::Staged,
            ) => {
                assert!(self.has_backup && self.hosts.iter().all(|it| it.has_verified));
                assert!(at < SERVERS || self.hosts[..SERVERS].iter().all(Host::is_new));
                self.restart(at);
                self.hosts[at].trial_ends = self.now + confirm_seconds;
                status.phase = Phase::Trial;
                status.installed = Some("new".to_owned());
            }
            (Action::Install { .. } | Action::Confirm { .. }, Phase::Idle) => {
                failure = Some(Failure::NotStaged)
            }
            (Action::Confirm { .. }, Phase::Trial) => status.phase = Phase::Confirmed,
            (Action::Undo { .. }, Phase::Trial | Phase::Confirmed) => {
                self.restart(at);
                (status.phase, status.installed) = (Phase::Idle, None);
            }
            (Action::Finish { .. }, _) if status.installed.is_none() => {
                failure = Some(Failure::NotInstalled)
            }
            (Action::Undo { .. } | Action::Finish { .. }, _) => status.phase = Phase::Idle,
            (Action::Reboot { boot_id }, _) if boot_id == status.boot_id => {
                let machine = &self.run.machines[at];
                assert!(!machine.is_node || self.cordoned.contains(&machine.name));
                self.restart(at);
                status.boot_id.push('+');
            }
            _ => {}
        }
        status.release = (status.phase != Phase::Idle).then(|| Manifest {
            format: String::new(),
            version: "0.4.0".to_owned(),
            architecture: "amd64".to_owned(),
            size: 0,
            digest: "new".to_owned(),
        });
        if self.hosts[at].down_until > self.now {
            status.reader = Some(self.now as u32);
        }
        status.outcome = Some(Outcome { id, failure });
        self.hosts[at].status = status;
    }

    fn restart(&mut self, at: usize) {
        assert!(
            at >= SERVERS || self.voters_down().is_empty(),
            "the quorum is lost"
        );
        self.hosts[at].down_until = self.now + RESTART_TICKS;
        self.restarts.entry(self.now).or_default().push(at);
    }
}
