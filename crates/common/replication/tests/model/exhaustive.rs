//! All schedules of small scenarios. Every state must be safe, and must recover.

use crate::control::Control;
use crate::faults::Kind::*;
use crate::faults::{Budget, Kind};
use crate::properties::Event::{Admitted, Began, UndetectedRollback};
use crate::properties::{Event, Violation};
use crate::shared::Shared;
use crate::term::Io;
use crate::world::{A, B, C, Mutation, Step, World};
use pontoon_replication::internal::Admission::{Bitmap, Compare, InSync, Incremental, Reconcile};
use stateright::{Checker, HasDiscoveries, Model, Property};
use std::collections::HashSet;
use std::sync::Mutex;

struct Scenario {
    start: World,
    kinds: Vec<Kind>,
    /// The steps that happen at once. It trades schedules for more faults.
    is_prompt: fn(Step) -> bool,
    /// What a mutation must cause.
    expected: Option<Violation>,
    recovering: Mutex<HashSet<u64>>,
}

impl Model for Scenario {
    type State = Shared<World>;
    type Action = Step;

    fn init_states(&self) -> Vec<Self::State> {
        let mut world = self.start.clone();
        world.budget = Budget::new(&self.kinds);
        vec![Shared::new(world)]
    }

    fn actions(&self, world: &Self::State, actions: &mut Vec<Step>) {
        let steps = world.steps();
        if let Some(step) = steps.iter().find(|it| (self.is_prompt)(**it)) {
            return actions.push(*step);
        }
        actions.extend(steps);
        for kind in &self.kinds {
            world.faults_of(*kind, &mut |it| actions.push(Step::Fault(it)));
        }
    }

    fn next_state(&self, world: &Self::State, step: Step) -> Option<Self::State> {
        let mut world = World::clone(world);
        world.apply(step);
        Some(Shared::new(world))
    }

    fn properties(&self) -> Vec<Property<Self>> {
        if self.expected.is_some() {
            return vec![Property::<Self>::sometimes("violation", |it, world| {
                it.violation(world) == it.expected
            })];
        }
        vec![
            Property::<Self>::always("safety", |it, world| it.violation(world).is_none()),
            Property::<Self>::always("recovery", |it, world| {
                world.recovers(&mut it.recovering.lock().expect("no check has panicked"))
            }),
            Property::<Self>::sometimes("event", |_, world| {
                world.history.awaited.is_none() && world.is_healthy()
            }),
        ]
    }
}

impl Scenario {
    fn new(copies: u8, kinds: &[Kind], is_prompt: fn(Step) -> bool) -> Self {
        Self {
            start: World::healthy(copies),
            kinds: kinds.to_vec(),
            is_prompt,
            expected: None,
            recovering: Mutex::default(),
        }
    }

    /// A spare is promised after one fault. Writes and checkpoints are none.
    fn violation(&self, world: &World) -> Option<Violation> {
        let mut faults = self
            .kinds
            .iter()
            .filter(|it| !matches!(it, Write | Checkpoint));
        let is_single = self.start.is_healthy() && faults.nth(1).is_none();
        let lacks_spare = || (is_single && !world.has_spare()).then_some(Violation::NoSpare);
        world.violation().or_else(lacks_spare)
    }

    fn holds_and_reaches(mut self, event: Event) {
        self.start.history.awaited = Some(event);
        self.kinds.extend((0..crate::depth()).map(|_| PowerCut));
        self.check();
    }

    fn finds(mut self, mutation: Mutation, violation: Violation) {
        self.start.mutation = Some(mutation);
        self.expected = Some(violation);
        self.check();
    }

    fn check(self) {
        let checker = self.checker().finish_when(HasDiscoveries::AnyFailures);
        let checker = checker.spawn_bfs().join();
        println!("{} states", checker.unique_state_count());
        checker.assert_properties();
    }
}

fn nothing(_: Step) -> bool {
    false
}

fn reports(step: Step) -> bool {
    matches!(step, Step::Control(Control::Report(_)))
}

fn messages(step: Step) -> bool {
    reports(step) || matches!(step, Step::Control(Control::Configure(_)))
}

fn messages_and_resyncs(step: Step) -> bool {
    messages(step)
        || matches!(
            step,
            Step::Io(_, Io::Doubt(_) | Io::Hello(_) | Io::Resync(_) | Io::Offer)
        )
}

fn io(step: Step) -> bool {
    matches!(step, Step::Io(..))
}

fn io_and_reports(step: Step) -> bool {
    io(step) || reports(step)
}

#[test]
fn a_new_volume_survives_a_power_cut() {
    let mut scenario = Scenario::new(2, &[PowerCut], nothing);
    scenario.start = World::new(2);
    scenario.holds_and_reaches(Began(A));
}

#[test]
fn two_replicas_fail_over() {
    Scenario::new(2, &[Write, PowerCut], nothing).holds_and_reaches(Began(B));
}

#[test]
fn two_replicas_survive_two_power_cuts() {
    Scenario::new(2, &[Write, PowerCut, PowerCut], messages).holds_and_reaches(Admitted(Compare));
}

#[test]
fn a_replica_rejoins_incrementally() {
    Scenario::new(2, &[Write, Disconnect, Disconnect], nothing)
        .holds_and_reaches(Admitted(Incremental));
}

#[test]
fn a_failed_disk_rejoins_by_comparison() {
    Scenario::new(2, &[Write, DiskFault], reports).holds_and_reaches(Admitted(Compare));
}

#[test]
fn a_frozen_primary_loses_no_write() {
    Scenario::new(2, &[Write, Freeze], nothing).holds_and_reaches(Began(B));
}

#[test]
fn honest_leases_keep_pods_apart() {
    Scenario::new(2, &[Disconnect, Timeout, Timeout], io_and_reports).holds_and_reaches(Began(B));
}

#[test]
fn a_clean_switchover_needs_no_resync() {
    Scenario::new(2, &[Write, Stop], nothing).holds_and_reaches(Admitted(InSync));
}

#[test]
fn late_messages_do_no_harm() {
    Scenario::new(2, &[PowerCut, Delay], io).holds_and_reaches(Began(B));
}

#[test]
fn an_older_disk_loses_only_writes_after_the_last_checkpoint() {
    Scenario::new(2, &[Write, Checkpoint, Rollback], messages)
        .holds_and_reaches(UndetectedRollback);
}

#[test]
fn a_restored_cluster_loses_no_write() {
    Scenario::new(2, &[Write, Disconnect, Restore], io).holds_and_reaches(Admitted(Incremental));
}

#[test]
fn a_replica_is_replaced() {
    Scenario::new(2, &[Write, Place, Place, Delete], io_and_reports)
        .holds_and_reaches(Admitted(Compare));
}

#[test]
fn three_replicas_fail_over() {
    Scenario::new(3, &[Write, PowerCut], io_and_reports).holds_and_reaches(Began(C));
}

#[test]
fn three_replicas_survive_a_frozen_primary() {
    Scenario::new(3, &[Write, Freeze], io_and_reports).holds_and_reaches(Began(C));
}

#[test]
fn three_replicas_keep_checkpoints_in_lockstep() {
    Scenario::new(3, &[Checkpoint, Checkpoint, PowerCut], messages_and_resyncs)
        .holds_and_reaches(Began(C));
}

#[test]
fn three_replicas_switch_over() {
    Scenario::new(3, &[Stop], reports).holds_and_reaches(Admitted(InSync));
}

#[test]
fn a_current_replica_is_reconciled_after_a_power_cut() {
    Scenario::new(2, &[Write, Checkpoint, PowerCut], messages)
        .holds_and_reaches(Admitted(Reconcile));
}

#[test]
fn a_former_primary_rejoins_by_its_bitmap() {
    Scenario::new(2, &[Write, Write, PowerCut], messages).holds_and_reaches(Admitted(Bitmap));
}

#[test]
fn three_replicas_keep_a_spare_through_the_repair_of_any_fault() {
    for fault in [PowerCut, DiskFault, Timeout, Seal] {
        Scenario::new(3, &[Write, fault], messages).holds_and_reaches(Admitted(Bitmap));
    }
    Scenario::new(3, &[Write, Disconnect], messages).holds_and_reaches(Admitted(Incremental));
}

#[test]
fn a_live_primary_is_sealed_off() {
    Scenario::new(2, &[Write, Seal], nothing).holds_and_reaches(Began(B));
}

#[test]
fn a_write_that_the_bitmap_lacks_is_found() {
    Scenario::new(2, &[Write, PowerCut], messages)
        .finds(Mutation::SkipBitmap, Violation::Divergence);
}

#[test]
fn two_resyncs_at_once_are_found() {
    Scenario::new(3, &[PowerCut], messages).finds(Mutation::ResyncTogether, Violation::NoSpare);
}

#[test]
fn a_missing_flush_is_found() {
    Scenario::new(2, &[Write], nothing).finds(Mutation::SkipFlush, Violation::LostWrite);
}

#[test]
fn a_missing_epoch_check_is_found() {
    Scenario::new(2, &[Write, Freeze], reports)
        .finds(Mutation::SkipEpochCheck, Violation::TwoPrimaries);
}

#[test]
fn a_missing_wait_for_raft_is_found() {
    Scenario::new(2, &[Write, Disconnect], nothing)
        .finds(Mutation::SkipWaitForRaft, Violation::LostWrite);
}

#[test]
fn a_missing_distrust_is_found() {
    Scenario::new(2, &[Write, Disconnect, Restore], io)
        .finds(Mutation::SkipDistrust, Violation::LostWrite);
}

#[test]
fn continuity_across_a_restart_is_found() {
    Scenario::new(2, &[Write, Checkpoint, Rollback], io_and_reports)
        .finds(Mutation::StayContinuous, Violation::LostWrite);
}
