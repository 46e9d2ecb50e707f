//! The driver of the leader, and of configs, reports and leases.
//!
//! A node may skip any config, and the leader any report. A node reports again as long as the
//! store lacks its news.

use crate::shared::{Shared, cached};
use crate::term::{Connection, Stage, Term};
use crate::world::{A, C, Id, NAMES, World, id};
use pontoon_replication::internal::*;

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Control {
    Configure(Id),
    Report(Id),
    /// The leader decides, with this best candidate.
    Decide(Id),
    /// The lease of a sealed term runs out.
    Expire(Id),
    /// The disk works again, and the process restarts.
    Repair(Id),
    LateReport,
    LateConfig,
}

impl Control {
    pub fn machine(self) -> Option<Id> {
        match self {
            Self::Configure(it) | Self::Report(it) | Self::Expire(it) | Self::Repair(it) => {
                Some(it)
            }
            _ => None,
        }
    }
}

impl World {
    pub fn control_steps(&self, add: &mut dyn FnMut(Control)) {
        let config = &self.record.config;
        for (node, name) in NAMES.into_iter().enumerate() {
            let machine = &self.machines[node];
            let known = machine.state.config.as_ref();
            if known.is_none() && !config.replicas.contains(name) {
                continue;
            }
            if machine.is_faulty {
                add(Control::Repair(node));
            } else if !machine.is_informed || known.is_none_or(|it| it.epoch < config.epoch) {
                add(Control::Configure(node));
            }
            if self.take(node, &self.report(node)).is_some() {
                add(Control::Report(node));
            }
            if known.is_some_and(|it| it.phase == Phase::Sealed) && self.can_expire(node) {
                add(Control::Expire(node));
            }
        }
        let last = if config.phase == Phase::Sealed { C } else { A };
        for best in A..=last {
            if let Ok(Some(_)) = self.decide(best) {
                add(Control::Decide(best));
            }
        }
        if self.late_report.is_some() {
            add(Control::LateReport);
        }
        if self.late_config.is_some() {
            add(Control::LateConfig);
        }
    }

    pub fn apply_control(&mut self, control: Control) {
        match control {
            Control::Configure(node) => {
                self.machines[node].is_informed = true;
                self.configure(node, &self.record.clone());
            }
            Control::Report(node) => self.deliver(node, &self.report(node)),
            Control::Decide(best) => {
                self.record = self.decide(best).ok().flatten().expect("a change is due");
                self.revision = self.revision.max(self.record.config.epoch.0);
                self.should_stop &= self.record.config.phase != Phase::Sealed;
                self.should_seal = false;
            }
            Control::Expire(node) => self.machines[node].has_expired = true,
            Control::Repair(node) => self.restart(node, self.machines[node].durable),
            Control::LateReport => {
                let (node, report) = self.late_report.take().expect("one is under way");
                self.deliver(node, &report);
            }
            Control::LateConfig => {
                let (node, record) = self.late_config.take().expect("one is under way");
                self.configure(node, &record);
            }
        }
    }

    pub fn decide(&self, best: Id) -> Result<Option<Shared<Record>>, Wait> {
        let goal = (self.placement, self.should_stop, self.should_seal, best);
        cached(("decide", &self.record, self.revision, goal), || {
            let replicas = (A..=C).filter(|it| self.placement[*it]);
            let goal = Goal {
                replicas: replicas.map(|it| NAMES[it].to_owned()).collect(),
                candidates: (best..=C)
                    .chain(A..best)
                    .map(|it| NAMES[it].to_owned())
                    .collect(),
                should_stop: self.should_stop,
                should_seal: self.should_seal,
            };
            match self.record.decide(&goal, Epoch(self.revision + 1)) {
                Decision::Keep => Ok(None),
                Decision::Change(record) => Ok(Some(Shared::new(record))),
                Decision::Wait(wait) => Err(wait),
            }
        })
    }

    pub fn report(&self, node: Id) -> Shared<Report> {
        let machine = &self.machines[node];
        let activity = self.activity(node);
        let term = machine.term.as_ref().filter(|it| it.stage != Stage::Ending);
        let view = term.map(|it| (&it.membership, it.finished));
        let process = (
            machine.incarnation,
            machine.is_continuous,
            machine.is_faulty,
        );
        cached(("report", &machine.state, process, &activity, view), || {
            Shared::new(Report {
                state: ReplicaState::clone(&machine.state),
                incarnation: machine.incarnation,
                is_continuous: machine.is_continuous,
                activity: match view {
                    Some((membership, floor)) => Activity::Primary(membership.proposal(floor)),
                    None => activity.clone(),
                },
                bytes: 1,
                fault: machine.is_faulty.then(String::new),
            })
        })
    }

    /// Leaves out the proposal.
    pub fn activity(&self, node: Id) -> Activity {
        let machine = &self.machines[node];
        let hears = |it: &Term| it.links[node].is_up() && machine.state.obeys(it.finished.term);
        match &machine.state.config {
            _ if machine.term.is_some() => Activity::Primary(None),
            Some(config) if id(&config.primary) == node => Activity::Stopped,
            _ if machine.has_expired => Activity::Expired,
            _ if self.term_known_to(node).is_some_and(hears) => Activity::Connected,
            _ => Activity::Silent,
        }
    }

    /// An honest lease: a primary ends its pods before the lease of a required replica is over.
    pub fn can_expire(&self, node: Id) -> bool {
        let holds_lease = |term: &Term| {
            let connection = term.links[node].connection;
            let is_trusted = matches!(connection, Connection::InSync | Connection::Broken);
            (term.has_pods || is_trusted) && term.requires(node)
        };
        self.activity(node) == Activity::Silent
            && !self.term_known_to(node).is_some_and(holds_lease)
    }

    pub fn end_term(&mut self, node: Id) {
        match &mut self.machines[node].term {
            Some(term) if term.has_pods => term.stage = Stage::Ending,
            term => *term = None,
        }
    }

    fn term_known_to(&self, node: Id) -> Option<&Term> {
        let config = self.machines[node].state.config.as_ref()?;
        let term = self.machines[id(&config.primary)].term.as_ref();
        term.filter(|it| it.finished.term == config.term)
    }

    fn take(&self, node: Id, report: &Shared<Report>) -> Option<Shared<Record>> {
        cached(("take", &self.record, node, report), || {
            let mut record = Record::clone(&self.record);
            let has_changed = record.take(NAMES[node], Report::clone(report));
            has_changed.then(|| Shared::new(record))
        })
    }

    fn deliver(&mut self, node: Id, report: &Shared<Report>) {
        if let Some(record) = self.take(node, report) {
            self.record = record;
        }
    }

    fn configure(&mut self, node: Id, record: &Shared<Record>) {
        let (machine, config) = (&mut self.machines[node], &record.config);
        let state = cached(("accept", &machine.state, record), || {
            machine.state.accept(config).map(Shared::new)
        });
        let Some(state) = state.filter(|_| !machine.is_faulty) else {
            return;
        };
        machine.has_expired &= machine.state.config.as_ref().map(|it| it.term) == Some(config.term);
        machine.state = state;
        if machine
            .term
            .as_ref()
            .is_some_and(|it| it.stage != Stage::Ending)
        {
            self.follow(node, record);
        }
        let machine = &mut self.machines[node];
        if let Some(state) = machine.state.begin(NAMES[node], machine.incarnation) {
            machine.term = Some(Term::new(config, machine, state.position));
            machine.bitmap = Some((state.position, 0));
            machine.state = Shared::new(state);
            machine.durable = machine.image;
            machine.is_continuous = true;
            self.history.begin(config, machine.image);
        }
    }

    fn follow(&mut self, primary: Id, record: &Shared<Record>) {
        let term = self.term(primary);
        let next = cached(("follow", &term.membership, record), || {
            let mut membership = Membership::clone(&term.membership);
            membership
                .follow(&record.config)
                .map(|()| Shared::new(membership))
        });
        let Ok(membership) = next else {
            return self.end_term(primary);
        };
        term.membership = membership;
        for (node, name) in NAMES.into_iter().enumerate() {
            let link = &term.links[node];
            let is_dropped = link.is_reconciling() && !term.membership.is_reconciling(name);
            if is_dropped || (link.is_up() && !record.config.replicas.contains(name)) {
                term.doubt(node);
            }
        }
        self.finish_checkpoint(primary);
    }
}
