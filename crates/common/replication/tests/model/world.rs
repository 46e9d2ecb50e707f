//! The state of one volume on three machines, and the steps that change it.

use crate::control::Control;
use crate::faults::{Budget, Fault};
use crate::properties::History;
use crate::shared::{Shared, cached};
use crate::term::{Io, Term};
use pontoon_replication::internal::*;

pub const A: Id = 0;
pub const B: Id = 1;
pub const C: Id = 2;
pub const NAMES: [&str; 3] = ["a", "b", "c"];

/// A longer schedule without faults counts as a livelock.
pub const SCHEDULE_STEPS: usize = 400;

pub type Id = usize;
/// A set of writes. Each write has its own bit, and its own block.
pub type Writes = u8;
/// A write-intent bitmap: its `since`, and its blocks.
pub type Bitmap = (Position, Writes);

#[derive(Debug, Clone, PartialEq, Hash)]
pub struct World {
    pub machines: [Machine; 3],
    pub record: Shared<Record>,
    /// The highest epoch of all histories of the cluster.
    pub revision: u64,
    /// The replicas of the goal.
    pub placement: [bool; 3],
    pub should_stop: bool,
    pub should_seal: bool,
    pub late_report: Option<(Id, Shared<Report>)>,
    pub late_config: Option<(Id, Shared<Record>)>,
    pub backup: Option<Shared<Record>>,
    pub snapshot: Option<(Id, Shared<ReplicaState>, Writes, Option<Bitmap>)>,
    pub budget: Budget,
    pub history: History,
    pub mutation: Option<Mutation>,
}

#[derive(Debug, Clone, PartialEq, Hash)]
pub struct Machine {
    pub state: Shared<ReplicaState>,
    /// What a read of the image finds.
    pub image: Writes,
    /// The image as of its last flush.
    pub durable: Writes,
    pub bitmap: Option<Bitmap>,
    pub incarnation: Incarnation,
    pub is_continuous: bool,
    /// Whether this process has had a config from the leader.
    pub is_informed: bool,
    pub is_faulty: bool,
    pub has_expired: bool,
    pub term: Option<Term>,
}

/// A rule that the driver breaks, to show that the model needs it.
#[derive(Debug, Clone, Copy, PartialEq, Hash)]
pub enum Mutation {
    SkipFlush,
    SkipEpochCheck,
    SkipWaitForRaft,
    SkipDistrust,
    StayContinuous,
    TrustStoredConfig,
    SkipBitmap,
    ResyncTogether,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Step {
    /// A step of the primary on this machine.
    Io(Id, Io),
    Control(Control),
    Fault(Fault),
}

impl World {
    /// A new volume on A, whose image has one write.
    pub fn new(copies: u8) -> Self {
        let empty = Machine::new(ReplicaState::EMPTY, 0);
        Self {
            machines: [Machine::new(ReplicaState::SOURCE, 1), empty.clone(), empty],
            record: Shared::new(Record::new(Config::first(NAMES[A], copies, Epoch(1)))),
            revision: 1,
            placement: [true, true, copies == 3],
            should_stop: false,
            should_seal: false,
            late_report: None,
            late_config: None,
            backup: None,
            snapshot: None,
            budget: Budget::default(),
            history: History::new(1),
            mutation: None,
        }
    }

    /// A volume that A serves with full redundancy.
    pub fn healthy(copies: u8) -> Self {
        let mut world = Self::new(copies);
        world.run(|_| true);
        assert!(world.is_healthy(), "{world:#?}");
        world
    }

    /// The steps that need no budget. The deterministic schedule takes the first.
    pub fn steps(&self) -> Vec<Step> {
        let mut steps = Vec::with_capacity(16);
        for primary in A..=C {
            self.io_steps(primary, &mut |it| steps.push(Step::Io(primary, it)));
        }
        self.control_steps(&mut |it| steps.push(Step::Control(it)));
        steps
    }

    pub fn apply(&mut self, step: Step) {
        match step {
            Step::Io(primary, io) => self.apply_io(primary, io),
            Step::Control(control) => self.apply_control(control),
            Step::Fault(fault) => self.inject(fault),
        }
    }

    /// Takes allowed steps until none is left, or a property is violated.
    pub fn run(&mut self, is_allowed: impl Fn(Step) -> bool) {
        for _ in 0..SCHEDULE_STEPS {
            match self.steps().into_iter().find(|it| is_allowed(*it)) {
                Some(step) if self.violation().is_none() => self.apply(step),
                _ => return,
            }
        }
        panic!("a livelock: {self:#?}");
    }

    pub fn has(&self, mutation: Mutation) -> bool {
        self.mutation == Some(mutation)
    }
}

impl Machine {
    fn new(state: ReplicaState, image: Writes) -> Self {
        Self {
            state: Shared::new(state),
            image,
            durable: image,
            bitmap: None,
            incarnation: Incarnation(0),
            is_continuous: false,
            is_informed: false,
            is_faulty: false,
            has_expired: false,
            term: None,
        }
    }

    pub fn record_checkpoint(&mut self, position: Position, condition: Condition) {
        self.durable = self.image;
        self.is_continuous = true;
        self.state = cached(("at", &self.state, position, condition), || {
            Shared::new(self.state.at(position, condition))
        });
    }
}

impl Step {
    /// Whether the step needs this machine to run and to be reachable.
    pub fn needs(self, node: Id) -> bool {
        match self {
            Self::Io(primary, io) => primary == node || io.target() == Some(node),
            Self::Control(control) => control.machine() == Some(node),
            Self::Fault(_) => false,
        }
    }
}

pub fn id(name: &str) -> Id {
    usize::from(name.as_bytes()[0] - b'a')
}
