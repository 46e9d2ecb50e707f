//! What the environment does: faults, load and new goals. A budget keeps the model finite.
//!
//! A slow, partitioned or dead machine needs no fault: the schedule leaves its steps out.
//! To add a fault, give it a `Kind`, offer it in `faults_of`, and carry it out in `inject`.

use crate::shared::Shared;
use crate::term::{Connection, Io, Stage};
use crate::world::{A, C, Id, Mutation, NAMES, World, Writes};
use pontoon_replication::internal::*;

/// How often each kind may still happen, in four bits for each.
#[derive(Debug, Clone, Copy, Default, PartialEq, Hash)]
pub struct Budget(u64);

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Kind {
    Write,
    Checkpoint,
    PowerCut,
    Disconnect,
    DiskFault,
    Timeout,
    Freeze,
    Delay,
    Rollback,
    Restore,
    Stop,
    Place,
    Delete,
    Seal,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Fault {
    Write(Id),
    Checkpoint(Id),
    /// The machine restarts with this image.
    PowerCut(Id, Writes),
    Disconnect(Id, Id),
    /// The replica carries the request out, and then the connection ends.
    LoseAnswer(Id, Io),
    FailDisk(Id),
    /// An honest lease runs out in an open term.
    Timeout(Id),
    /// A primary sees a lease run out.
    Resign(Id),
    /// This replica's lease runs out, and the primary does not notice.
    Freeze(Id),
    DelayReport(Id),
    DelayConfig(Id),
    Snapshot(Id),
    Rollback,
    Backup,
    Restore,
    ToggleStop,
    /// The leader gives a live primary up.
    Seal,
    Place([bool; 3]),
    /// A retired replica is deleted, with its state.
    Delete(Id),
}

impl Budget {
    pub fn new(kinds: &[Kind]) -> Self {
        Self(kinds.iter().map(|it| it.unit()).sum())
    }

    pub fn allows(self, kind: Kind) -> bool {
        self.0 & (15 * kind.unit()) != 0
    }
}

impl Kind {
    fn unit(self) -> u64 {
        1 << (4 * self as u8)
    }
}

impl Fault {
    fn cost(self) -> Option<Kind> {
        Some(match self {
            Self::Write(_) => Kind::Write,
            Self::Checkpoint(_) => Kind::Checkpoint,
            Self::PowerCut(..) => Kind::PowerCut,
            Self::Disconnect(..) | Self::LoseAnswer(..) => Kind::Disconnect,
            Self::FailDisk(_) => Kind::DiskFault,
            Self::Timeout(_) | Self::Resign(_) => Kind::Timeout,
            Self::Freeze(_) => Kind::Freeze,
            Self::DelayReport(_) | Self::DelayConfig(_) => Kind::Delay,
            Self::Snapshot(_) | Self::Backup => return None,
            Self::Rollback => Kind::Rollback,
            Self::Restore => Kind::Restore,
            Self::ToggleStop => Kind::Stop,
            Self::Seal => Kind::Seal,
            Self::Place(_) => Kind::Place,
            Self::Delete(_) => Kind::Delete,
        })
    }
}

impl World {
    pub fn faults_of(&self, kind: Kind, add: &mut dyn FnMut(Fault)) {
        match kind {
            _ if !self.budget.allows(kind) => {}
            Kind::Rollback if self.snapshot.is_some() => add(Fault::Rollback),
            Kind::Restore if self.backup.is_some() => add(Fault::Restore),
            Kind::Restore => add(Fault::Backup),
            Kind::Stop => add(Fault::ToggleStop),
            Kind::Seal => add(Fault::Seal),
            Kind::Place => {
                (0..8).for_each(|set| add(Fault::Place([1, 2, 4].map(|it| set & it != 0))))
            }
            _ => (A..=C).for_each(|node| self.faults_on(node, kind, add)),
        }
    }

    fn faults_on(&self, node: Id, kind: Kind, add: &mut dyn FnMut(Fault)) {
        let machine = &self.machines[node];
        let Some(config) = &machine.state.config else {
            return;
        };
        let term = machine.term.as_ref().filter(|it| it.stage != Stage::Ending);
        match (kind, term) {
            (Kind::Write, Some(term)) if term.has_pods && term.pending == 0 => {
                add(Fault::Write(node))
            }
            (Kind::Checkpoint, _) if self.can_checkpoint(node) => add(Fault::Checkpoint(node)),
            (Kind::PowerCut, _) => {
                let volatile = machine.image ^ machine.durable;
                let subsets = (0..=volatile).filter(|it| it & !volatile == 0);
                subsets.for_each(|kept| add(Fault::PowerCut(node, machine.durable ^ kept)));
            }
            (Kind::Disconnect, Some(term)) => {
                let peers = (A..=C).filter(|it| term.links[*it].is_up());
                peers.for_each(|peer| add(Fault::Disconnect(node, peer)));
                self.io_steps(node, &mut |io| {
                    if io.target().is_some_and(|it| it != node) {
                        add(Fault::LoseAnswer(node, io));
                    }
                });
            }
            (Kind::DiskFault, _) if !machine.is_faulty => add(Fault::FailDisk(node)),
            (Kind::Timeout, Some(_)) => add(Fault::Resign(node)),
            (Kind::Timeout, None) if self.can_expire(node) => add(Fault::Timeout(node)),
            (Kind::Freeze, None) if config.primary != NAMES[node] => add(Fault::Freeze(node)),
            (Kind::Delay, _) => {
                if self.late_report.is_none() {
                    add(Fault::DelayReport(node));
                }
                if self.late_config.is_none() && config.epoch < self.record.config.epoch {
                    add(Fault::DelayConfig(node));
                }
            }
            (Kind::Rollback, _) => add(Fault::Snapshot(node)),
            (Kind::Delete, None) if self.is_retired(node) => add(Fault::Delete(node)),
            _ => {}
        }
    }

    fn is_retired(&self, node: Id) -> bool {
        self.record.is_verified && !self.record.config.replicas.contains(NAMES[node])
    }

    pub fn inject(&mut self, fault: Fault) {
        if let Some(kind) = fault.cost().filter(|it| self.budget.allows(*it)) {
            self.budget.0 -= kind.unit();
        }
        match fault {
            Fault::Write(node) => {
                let write = self.history.issue(self.machines[node].state.position.term);
                self.term(node).issue(write);
            }
            Fault::Checkpoint(node) => self.apply_io(node, Io::BeginCheckpoint(Condition::Open)),
            Fault::PowerCut(node, image) => self.restart(node, image),
            Fault::Disconnect(node, peer) => {
                self.term(node).links[peer].connection = Connection::Broken
            }
            Fault::LoseAnswer(node, io) => {
                let mut term = self.term(node).clone();
                let target = io.target().expect("it is a request");
                if matches!(io, Io::Hello(_)) {
                    term.take_turn(target);
                }
                term.doubt(target);
                self.apply_io(node, io);
                *self.term(node) = term;
            }
            Fault::FailDisk(node) => {
                self.machines[node].is_faulty = true;
                self.machines[node].bitmap = None;
                self.machines[node].image = self.machines[node].durable;
                self.end_term(node);
            }
            Fault::Timeout(node) => self.machines[node].has_expired = true,
            Fault::Resign(node) => self.end_term(node),
            Fault::Freeze(node) => {
                self.machines[node].has_expired = true;
                self.history.has_frozen = true;
            }
            Fault::DelayReport(node) => self.late_report = Some((node, self.report(node))),
            Fault::DelayConfig(node) => self.late_config = Some((node, self.record.clone())),
            Fault::Snapshot(node) => {
                let machine = &self.machines[node];
                self.snapshot =
                    Some((node, machine.state.clone(), machine.durable, machine.bitmap));
            }
            Fault::Rollback => {
                let (node, state, image, bitmap) =
                    self.snapshot.take().expect("there is a snapshot");
                self.restart(node, image);
                self.machines[node].state = state;
                self.machines[node].bitmap = bitmap;
                self.history.older_disk = Some(node);
            }
            Fault::Backup => {
                // It is distrusted here, so that backups that differ only in reports are one state.
                let mut record = Record::clone(&self.record);
                if !self.has(Mutation::SkipDistrust) {
                    record.distrust();
                }
                self.backup = Some(Shared::new(record));
            }
            Fault::Restore => {
                self.record = self.backup.take().expect("there is a backup");
                (self.late_report, self.late_config) = (None, None);
            }
            Fault::ToggleStop => self.should_stop ^= true,
            Fault::Seal => self.should_seal = true,
            Fault::Place(placement) => self.placement = placement,
            Fault::Delete(node) => {
                self.restart(node, 0);
                self.machines[node].state = Shared::new(ReplicaState::EMPTY);
                self.machines[node].bitmap = None;
                self.history.deleted[node] = true;
            }
        }
    }

    pub fn restart(&mut self, node: Id, image: Writes) {
        self.machines[node].is_continuous &= self.has(Mutation::StayContinuous);
        let machine = &mut self.machines[node];
        (machine.image, machine.durable) = (image, image);
        machine.incarnation.0 += 1;
        machine.is_informed = false;
        machine.is_faulty = false;
        machine.has_expired = false;
        machine.term = None;
        for term in self.machines.iter_mut().filter_map(|it| it.term.as_mut()) {
            if term.links[node].is_up() {
                term.links[node].connection = Connection::Broken;
            }
        }
    }
}
