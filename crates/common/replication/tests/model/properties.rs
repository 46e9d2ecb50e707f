//! What must hold in every state. The drivers write the history, and never read it.

use crate::faults::Budget;
use crate::shared::{cached, fingerprint};
use crate::term::{Connection, Stage};
use crate::world::{A, C, Id, Machine, NAMES, SCHEDULE_STEPS, World, Writes, id};
use pontoon_replication::internal::*;
use std::collections::HashSet;

#[derive(Debug, Clone, Copy, Default, PartialEq, Hash)]
pub struct History {
    pub acknowledged: Writes,
    /// The writes that were acknowledged before a finished checkpoint began.
    pub checkpointed: Writes,
    /// The machine that was rolled back, until it has a checkpoint again or is the primary.
    pub older_disk: Option<Id>,
    pub deleted: [bool; 3],
    pub has_frozen: bool,
    /// What the scenario must reach, until it has happened.
    pub awaited: Option<Event>,
    last_write: Writes,
    /// The writes that a primary took after its successor had begun.
    fenced: Writes,
    /// The writes that an undetectable rollback has lost.
    excused: Writes,
    newest_term: Epoch,
}

#[derive(Debug, Clone, Copy, PartialEq, Hash)]
pub enum Event {
    Began(Id),
    Admitted(Admission),
    /// An older disk has won, and writes after the last finished checkpoint are lost.
    UndetectedRollback,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Violation {
    /// A serving primary or a current replica lacks an acknowledged write.
    LostWrite,
    /// A primary has acknowledged a write that it took after its successor had begun.
    TwoPrimaries,
    /// Images that are in sync and at rest, or clean at one position, differ.
    Divergence,
    /// Two machines have pods, although all leases were honest.
    TwoPods,
    /// See [`World::has_spare`].
    NoSpare,
}

impl History {
    pub fn new(write: Writes) -> Self {
        Self {
            acknowledged: write,
            last_write: write,
            ..Self::default()
        }
    }

    pub fn note(&mut self, event: Event) {
        self.awaited.take_if(|it| *it == event);
    }

    pub fn issue(&mut self, term: Epoch) -> Writes {
        self.last_write = self.last_write.checked_mul(2).expect("at most 7 writes");
        if term < self.newest_term {
            self.fenced |= self.last_write;
        }
        self.last_write
    }

    /// This is the only place that excuses a lost write: see the crate's guarantee for older disks.
    pub fn begin(&mut self, config: &Config, image: Writes) {
        let node = id(&config.primary);
        self.note(Event::Began(node));
        if config.term < self.newest_term {
            return;
        }
        self.newest_term = config.term;
        if self.older_disk.take_if(|it| *it == node).is_some() {
            if config.current.len() == 1 {
                self.checkpointed &= image;
            } else if self.acknowledged & !image != 0 {
                self.note(Event::UndetectedRollback);
            }
            self.excused = (self.last_write | (self.last_write - 1)) & !image & !self.checkpointed;
        }
    }
}

impl World {
    pub fn violation(&self) -> Option<Violation> {
        let terms = self.machines.iter().filter_map(|it| it.term.as_ref());
        if self.history.acknowledged & self.history.fenced != 0 {
            Some(Violation::TwoPrimaries)
        } else if (A..=C).any(|it| self.has_lost_write(it)) {
            Some(Violation::LostWrite)
        } else if self.machines.iter().any(|it| self.diverges(it)) {
            Some(Violation::Divergence)
        } else if !self.history.has_frozen && terms.filter(|it| it.has_pods).count() > 1 {
            Some(Violation::TwoPods)
        } else {
            None
        }
    }

    /// Whether the loss of the primary would leave a crash-consistent image that force can promote.
    /// Two replicas have none during a resync, and force must take the other all the same.
    pub fn has_spare(&self) -> bool {
        let config = &self.record.config;
        let mut others = config.replicas.iter().filter(|it| **it != config.primary);
        others.any(|name| {
            let (node, machine) = (id(name), &self.machines[id(name)]);
            let earlier = (1 << machine.durable.checked_ilog2().unwrap_or(0)) - 1;
            let is_consistent = machine.state.condition != Condition::Inconsistent
                && self.history.acknowledged & earlier & !machine.durable == 0;
            let report = self.report(node);
            (is_consistent || config.copies == 2)
                && cached(("force", &self.record, node, &report), || {
                    let (mut record, mut report) =
                        (Record::clone(&self.record), Report::clone(&report));
                    report.activity = Activity::Expired;
                    record.take(name, report);
                    record.force(name, Epoch(0)).is_ok()
                })
        })
    }

    /// Whether the deterministic schedule leads to full redundancy, once the faults have ended.
    /// `known` has the states from which it does.
    pub fn recovers(&self, known: &mut HashSet<u64>) -> bool {
        let mut world = self.clone();
        (world.backup, world.snapshot, world.history.awaited) = (None, None, None);
        world.budget = Budget::default();
        (world.should_stop, world.should_seal) = (false, false);
        let mut path = Vec::new();
        while path.len() < SCHEDULE_STEPS {
            let key = fingerprint(&world);
            path.push(key);
            if !known.contains(&key) {
                if world.violation().is_some() {
                    return false;
                }
                if let Some(step) = world.steps().first() {
                    world.apply(*step);
                    continue;
                }
                if !world.is_healthy() && !world.needs_operator() {
                    world.place_all_copies();
                    continue;
                }
            }
            known.extend(path);
            return true;
        }
        false
    }

    pub fn is_healthy(&self) -> bool {
        let config = &self.record.config;
        let term = self.machines[id(&config.primary)].term.as_ref();
        self.record.is_verified
            && config.phase == Phase::Serving
            && config.current.len() == usize::from(config.copies)
            && term.is_some_and(|it| it.has_pods && it.pending == 0 && it.membership.is_complete())
    }

    /// The only waits that may last for ever.
    fn needs_operator(&self) -> bool {
        let is_older = |node: &Node| self.history.older_disk == Some(id(node));
        match self.decide(A) {
            Err(Wait::OlderDisk(_)) => self.record.config.current.iter().all(is_older),
            Err(Wait::Verification(nodes)) => nodes.iter().all(|it| self.history.deleted[id(it)]),
            _ => false,
        }
    }

    fn place_all_copies(&mut self) {
        let config = &self.record.config;
        self.placement = [true, true, config.copies == 3];
        self.placement.rotate_right(id(&config.primary));
    }

    fn has_lost_write(&self, node: Id) -> bool {
        let (machine, history) = (&self.machines[node], &self.history);
        let lacks = history.acknowledged & !history.excused & !(machine.durable & machine.image);
        if lacks == 0 && machine.state.condition != Condition::Inconsistent {
            return false;
        }
        let serves = machine.term.is_some() && machine.state.position.term == history.newest_term;
        let is_current =
            self.record.is_verified && self.record.config.current.contains(NAMES[node]);
        serves || (is_current && history.older_disk != Some(node))
    }

    fn diverges(&self, machine: &Machine) -> bool {
        let is_clean = |it: &Machine| it.state.condition == Condition::Clean;
        let is_at_rest = |node: Id| {
            machine.term.as_ref().is_some_and(|term| {
                term.pending == 0
                    && term.stage != Stage::Ending
                    && term.links[node].connection == Connection::InSync
            })
        };
        self.machines.iter().enumerate().any(|(node, other)| {
            (other.image != machine.image || other.durable != machine.durable)
                && other.state.position == machine.state.position
                && ((is_clean(machine) && is_clean(other))
                    || (is_at_rest(node) && other.state.obeys(machine.state.position.term)))
        })
    }
}
