//! The driver of a primary, and of the replicas that it calls.
//!
//! A request and its answer are one step. `Fault::LoseAnswer` separates them.

use crate::properties::Event;
use crate::shared::{Shared, cached};
use crate::world::{A, Bitmap, C, Id, Machine, Mutation, NAMES, World, Writes};
use pontoon_replication::internal::*;

/// What a primary has in memory.
#[derive(Debug, Clone, PartialEq, Hash)]
pub struct Term {
    pub membership: Shared<Membership>,
    pub stage: Stage,
    pub has_pods: bool,
    /// The primary's own entry stands for its disk.
    pub links: [Link; 3],
    /// The write that is not acknowledged yet, if any.
    pub pending: Writes,
    /// The last checkpoint that all required replicas have confirmed.
    pub finished: Position,
    /// The writes of this term that were not acknowledged before the last checkpoint began.
    recent: Writes,
    /// The same for the last finished checkpoint.
    unfinished: Writes,
    /// The image and its bitmap before the term.
    former: Option<(Intent, Writes)>,
    is_pristine: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Hash)]
pub enum Stage {
    Serving,
    /// The final checkpoint has begun.
    Closing,
    /// The term has ended by force. Its pods still run.
    Ending,
}

#[derive(Debug, Clone, Copy, PartialEq, Hash)]
pub struct Link {
    pub connection: Connection,
    baseline: Option<Position>,
    /// The writes since the baseline, or in the term.
    dirty: Writes,
    was_in_sync: bool,
    /// What the bitmaps of both have named at the admission.
    marked: Writes,
    unflushed: Writes,
    is_checkpoint_due: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Hash)]
pub enum Connection {
    Untried,
    Resyncing(Admission),
    Resynced,
    Reconciled,
    InSync,
    /// The primary has not noticed yet.
    Broken,
    Ended,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Io {
    Hello(Id),
    Resync(Id),
    Land(Id),
    Flush(Id),
    SendCheckpoint(Id),
    Doubt(Id),
    Offer,
    Acknowledge,
    BeginCheckpoint(Condition),
    Exit,
}

impl Io {
    pub fn target(self) -> Option<Id> {
        match self {
            Self::Hello(it) | Self::Resync(it) | Self::SendCheckpoint(it) => Some(it),
            Self::Land(it) | Self::Flush(it) => Some(it),
            _ => None,
        }
    }
}

impl Link {
    pub fn is_up(&self) -> bool {
        self.takes_writes()
            || matches!(
                self.connection,
                Connection::Resyncing(_) | Connection::Reconciled
            )
    }

    pub fn is_reconciling(&self) -> bool {
        matches!(
            self.connection,
            Connection::Resyncing(Admission::Reconcile) | Connection::Reconciled
        )
    }

    fn takes_writes(&self) -> bool {
        matches!(self.connection, Connection::Resynced | Connection::InSync)
    }
}

impl Term {
    pub fn new(config: &Config, machine: &Machine, position: Position) -> Self {
        let former = &machine.state;
        let link = Link {
            connection: Connection::Untried,
            baseline: (former.condition == Condition::Clean).then_some(former.position),
            dirty: 0,
            was_in_sync: false,
            marked: 0,
            unflushed: 0,
            is_checkpoint_due: false,
        };
        Self {
            membership: Shared::new(Membership::new(config.clone())),
            stage: Stage::Serving,
            has_pods: false,
            links: [link; 3],
            pending: 0,
            finished: position,
            recent: 0,
            unfinished: 0,
            former: machine
                .bitmap
                .and_then(|(since, blocks)| Some((former.intent(Some(since))?, blocks))),
            is_pristine: true,
        }
    }

    pub fn requires(&self, node: Id) -> bool {
        self.membership.requires(NAMES[node])
    }

    pub fn issue(&mut self, write: Writes) {
        self.pending = write;
        self.recent |= write;
        self.unfinished |= write;
        self.is_pristine = false;
        for link in &mut self.links {
            link.dirty |= write;
            link.unflushed |= write;
        }
    }

    fn confirm(&mut self, node: Id, position: Position) {
        let link = &mut self.links[node];
        link.connection = Connection::InSync;
        link.baseline = Some(position);
        (link.dirty, link.was_in_sync, link.marked) = (self.recent, true, 0);
        link.is_checkpoint_due = false;
        self.change_membership("confirm", Membership::confirm, node);
    }

    pub fn doubt(&mut self, node: Id) {
        self.links[node].connection = Connection::Ended;
        self.links[node].is_checkpoint_due = false;
        self.links[node].marked = 0;
        self.change_membership("doubt", Membership::doubt, node);
    }

    pub fn take_turn(&mut self, node: Id) {
        if self.membership.may_resync(NAMES[node]) {
            self.change_membership("turn", Membership::give_turn, node);
        }
    }

    fn bitmap(&self) -> Bitmap {
        (self.finished, self.unfinished)
    }

    fn change_membership(&mut self, name: &str, change: fn(&mut Membership, &str), node: Id) {
        self.membership = cached((name, &self.membership, node), || {
            let mut membership = Membership::clone(&self.membership);
            change(&mut membership, NAMES[node]);
            Shared::new(membership)
        });
    }
}

impl World {
    pub fn term(&mut self, primary: Id) -> &mut Term {
        let term = self.machines[primary].term.as_mut();
        term.expect("only a primary takes this step")
    }

    pub fn io_steps(&self, primary: Id, add: &mut dyn FnMut(Io)) {
        let machine = &self.machines[primary];
        let Some(term) = &machine.term else { return };
        let is_closed = term.stage == Stage::Closing && term.finished == machine.state.position;
        if is_closed || term.stage == Stage::Ending {
            return add(Io::Exit);
        }
        let mut wants_checkpoint = false;
        for node in A..=C {
            let link = &term.links[node];
            if link.unflushed != 0 && (node == primary || link.takes_writes()) {
                add(match link.unflushed & !self.machines[node].image {
                    0 => Io::Flush(node),
                    _ => Io::Land(node),
                });
            }
            // A joining replica must have flushed what was acknowledged without it.
            if link.is_checkpoint_due && link.is_up() && link.unflushed & !term.pending == 0 {
                add(Io::SendCheckpoint(node));
            }
            match link.connection {
                Connection::Broken => add(Io::Doubt(node)),
                Connection::Resyncing(_) => add(Io::Resync(node)),
                Connection::Resynced => wants_checkpoint |= !link.is_checkpoint_due,
                Connection::InSync | Connection::Reconciled => {}
                Connection::Ended if term.requires(node) => {}
                _ if self.admission(primary, node).is_some() => add(Io::Hello(node)),
                _ => {}
            }
        }
        let waits_for = |node: Id| {
            let is_skipped = self.has(Mutation::SkipWaitForRaft) && !term.links[node].is_up();
            term.links[node].unflushed != 0
                && (node == primary || (term.requires(node) && !is_skipped))
        };
        if term.pending != 0 && !(A..=C).any(waits_for) {
            add(Io::Acknowledge);
        }
        if !term.has_pods && term.stage == Stage::Serving && term.membership.is_complete() {
            add(Io::Offer);
        }
        if wants_checkpoint && self.can_checkpoint(primary) {
            add(Io::BeginCheckpoint(Condition::Open));
        }
        let is_stopping = term.membership.config().phase == Phase::Stopping;
        if is_stopping && term.pending == 0 && self.can_checkpoint(primary) {
            add(Io::BeginCheckpoint(Condition::Clean));
        }
    }

    pub fn can_checkpoint(&self, primary: Id) -> bool {
        let machine = &self.machines[primary];
        machine.term.as_ref().is_some_and(|it| {
            it.stage == Stage::Serving
                && it.finished == machine.state.position
                && it.membership.is_complete()
        })
    }

    pub fn apply_io(&mut self, primary: Id, io: Io) {
        let position = self.machines[primary].state.position;
        if let Some(node) = io.target() {
            let target = &self.machines[node];
            let obeys = target.state.obeys(position.term) || self.has(Mutation::SkipEpochCheck);
            if target.is_faulty || !obeys {
                self.term(primary).links[node].baseline = None;
                return self.term(primary).doubt(node);
            }
        }
        match io {
            Io::Hello(node) => self.hello(primary, node),
            Io::Resync(node) => self.resync(primary, node),
            Io::Land(node) => {
                if !self.has(Mutation::SkipBitmap) {
                    self.machines[node].bitmap = Some(self.term(primary).bitmap());
                }
                self.machines[node].image |= self.term(primary).links[node].unflushed;
            }
            Io::Flush(node) => {
                self.term(primary).links[node].unflushed = 0;
                if !self.has(Mutation::SkipFlush) {
                    self.machines[node].durable = self.machines[node].image;
                }
            }
            Io::SendCheckpoint(node) => {
                let condition = self.machines[primary].state.condition;
                self.machines[node].bitmap = Some(self.term(primary).bitmap());
                self.machines[node].record_checkpoint(position, condition);
                self.history.older_disk.take_if(|it| *it == node);
                self.term(primary).confirm(node, position);
                self.finish_checkpoint(primary);
            }
            Io::Doubt(node) => self.term(primary).doubt(node),
            Io::Offer => self.term(primary).has_pods = true,
            Io::Acknowledge => {
                let write = std::mem::take(&mut self.term(primary).pending);
                self.history.acknowledged |= write;
            }
            Io::BeginCheckpoint(condition) => self.begin_checkpoint(primary, condition),
            Io::Exit => self.machines[primary].term = None,
        }
    }

    /// Finishes the checkpoint if no required replica lacks it.
    pub fn finish_checkpoint(&mut self, primary: Id) {
        let (position, image) = (
            self.machines[primary].state.position,
            self.machines[primary].image,
        );
        let term = self.term(primary);
        let lacks = |node: Id| term.links[node].baseline != Some(position) && term.requires(node);
        if term.finished != position && !(A..=C).any(lacks) {
            (term.finished, term.unfinished) = (position, term.recent);
            let covered = image & !term.recent;
            self.history.checkpointed |= covered & self.history.acknowledged;
        }
    }

    /// A refusal changes nothing, and the primary may try again.
    fn admission(&self, primary: Id, node: Id) -> Option<(Shared<ReplicaState>, Admission, bool)> {
        let (caller, target) = (&self.machines[primary], &self.machines[node]);
        let term = caller.term.as_ref()?;
        let can_call = node != primary
            && term.stage == Stage::Serving
            && (target.is_informed || self.has(Mutation::TrustStoredConfig))
            && !target.is_faulty
            && target.term.is_none()
            && (term.requires(node)
                || term.membership.may_resync(NAMES[node])
                || self.has(Mutation::ResyncTogether))
            && term.membership.config().replicas.contains(NAMES[node]);
        let link = &term.links[node];
        let hello = can_call.then(|| Hello {
            position: caller.state.position,
            baseline: link.baseline,
            is_pristine: term.is_pristine,
            former: term.former.filter(|_| !link.was_in_sync).map(|it| it.0),
            is_required: term.requires(node),
        })?;
        let since = target.bitmap.map(|it| it.0);
        cached(
            ("admit", &target.state, node, primary, &hello, since),
            || {
                let answer = target
                    .state
                    .admit(NAMES[node], NAMES[primary], &hello, since);
                let (state, admission) = answer.ok()?;
                let is_vouched_for = target.state.is_vouched_for(&hello, admission);
                Some((Shared::new(state), admission, is_vouched_for))
            },
        )
    }

    fn hello(&mut self, primary: Id, node: Id) {
        let (state, admission, is_vouched_for) =
            self.admission(primary, node).expect("the step is enabled");
        let (term, mut bitmap) = (self.term(primary).clone(), self.machines[node].bitmap);
        if let (Some(own), Some(former), Admission::Reconcile | Admission::Bitmap) =
            (&mut bitmap, term.former, admission)
        {
            own.1 |= former.1;
            self.term(primary).links[node].marked = own.1;
        }
        self.term(primary).take_turn(node);
        if admission == Admission::InSync {
            bitmap = Some(term.bitmap());
            self.term(primary).confirm(node, state.position);
        } else {
            self.term(primary).links[node].connection = Connection::Resyncing(admission);
        }
        if admission == Admission::Reconcile {
            let term = self.term(primary);
            term.change_membership("reconcile", Membership::reconcile, node);
            if !term.membership.is_reconciling(NAMES[node]) {
                term.doubt(node);
            }
        }
        let machine = &mut self.machines[node];
        machine.is_continuous |= is_vouched_for;
        (machine.state, machine.bitmap, machine.has_expired) = (state, bitmap, false);
        self.history.note(Event::Admitted(admission));
    }

    fn resync(&mut self, primary: Id, node: Id) {
        let term = self.term(primary);
        let link = &mut term.links[node];
        let blocks = match link.connection {
            Connection::Resyncing(Admission::Compare) => Writes::MAX,
            _ => link.dirty | link.marked,
        };
        link.is_checkpoint_due = link.is_reconciling();
        link.connection = match link.is_reconciling() {
            true => Connection::Reconciled,
            false => Connection::Resynced,
        };
        link.unflushed = term.pending;
        let copied = self.machines[primary].image & blocks;
        self.machines[node].image = (self.machines[node].image & !blocks) | copied;
    }

    fn begin_checkpoint(&mut self, primary: Id, condition: Condition) {
        let position = self.machines[primary].state.position.next();
        self.machines[primary].record_checkpoint(position, condition);
        let term = self.term(primary);
        term.recent = term.pending;
        term.is_pristine = false;
        for link in &mut term.links {
            link.is_checkpoint_due = link.takes_writes();
        }
        if condition == Condition::Clean {
            term.stage = Stage::Closing;
            term.has_pods = false;
        }
        self.finish_checkpoint(primary);
    }
}
