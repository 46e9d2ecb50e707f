//! What a run does next. It is pure.
//!
//! Invariants:
//! - a step changes the run or has effects, never both, so each effect follows from stored state;
//! - each effect may be repeated;
//! - a healthy server is told to restart only while all other voters are healthy;
//! - no machine installs a release before all have verified it;
//! - each wait has a deadline, except that for a running backup.

#[cfg(test)]
mod model;
#[cfg(test)]
mod tests;

use crate::limits::{
    BATCH_MACHINES, BATCH_SHARE, DELIVERIES, KNOWN_FAULTS, REPORT_TIME, SETTLE_TIME,
};
use crate::run::{Cause, Goal, Machine, Run, Stage, State};
use pontoon_release::internal::{Action, Failure, Order, Phase, Status};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The faults of `why`: for each a key that lasts as long as the fault, and its sentence.
pub type Faults = BTreeMap<String, String>;

/// The prefix of the keys of faults that older programs do not look for. These count only if the
/// known faults have the bare prefix, which shows that their survey looked for them too.
pub const EXTENDED_CHECK: &str = "+";

/// How far the backup before an upgrade is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Backup {
    /// With the ticket by which to ask again.
    Running(u64),
    /// It is stored, or the cluster has no target.
    Done,
    /// With the reason.
    Failed(String),
}

/// The cluster as the leader sees it.
#[derive(Debug, Default)]
pub(crate) struct Observation {
    /// Monotonic.
    pub(crate) now: Duration,
    pub(crate) leader: u64,
    pub(crate) unhealthy_voters: BTreeSet<u64>,
    /// Those of [`watched`], by their index.
    pub(crate) machines: BTreeMap<usize, MachineStatus>,
    pub(crate) cordoned: BTreeSet<String>,
    /// The restore or move that each queued node must wait for.
    pub(crate) operations: BTreeMap<String, String>,
    pub(crate) answers: Answers,
}

#[derive(Debug)]
pub(crate) struct MachineStatus {
    pub(crate) updater: Option<Status>,
    /// Its server is current, and its node is connected and ready.
    pub(crate) is_healthy: bool,
}

/// The results of the last step's effects.
#[derive(Debug, Default)]
pub(crate) struct Answers {
    pub(crate) faults: Option<Faults>,
    pub(crate) backup: Option<Backup>,
    /// What keeps the draining node from its reboot.
    pub(crate) holdups: Option<Vec<String>>,
    pub(crate) error: Option<String>,
}

/// Machines are named by their index.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    Order(usize, Order),
    Drain(usize),
    Survey,
    Backup,
}

/// They are not stored, so no decision compares two servers' clocks. A new leader waits anew.
#[derive(Debug, Default)]
pub(crate) struct Timers {
    unchanged_since: Option<Duration>,
    healthy_since: Option<Duration>,
}

struct Step<'a> {
    run: &'a mut Run,
    seen: &'a Observation,
    timers: &'a mut Timers,
    effects: Vec<Effect>,
    waiting_for: Option<String>,
}

/// The machines whose status the next step needs.
pub(crate) fn watched(run: &Run) -> Vec<usize> {
    let in_progress = indices(run, Machine::is_in_progress);
    if !in_progress.is_empty() || !run.is_active() {
        return in_progress;
    }
    let mut pending = indices(run, |it| it.stage == Stage::Pending);
    pending.truncate(DELIVERIES);
    pending
}

/// Lower ranks restart first. Nodes get a version after the servers, and lose it before them.
pub(crate) fn rank(goal: Goal, machine: &Machine, leader: u64) -> u8 {
    match machine.member {
        None if goal == Goal::Undo => 0,
        Some(id) if id != leader => 1,
        Some(_) => 2,
        None => 3,
    }
}

pub(crate) fn step(run: &mut Run, timers: &mut Timers, seen: &Observation) -> Vec<Effect> {
    let before = run.clone();
    let mut step = Step {
        run,
        seen,
        timers,
        effects: Vec::new(),
        waiting_for: None,
    };
    if let Err(cause) = step.advance() {
        step.run.stop(cause);
    }
    step.release_nodes();
    if *step.run != before {
        *step.timers = Timers::default();
        step.run.waiting_for.clear();
        return Vec::new();
    }
    let mut waiting_for = step.waiting_for.take().unwrap_or_default();
    if let Some(error) = &seen.answers.error {
        waiting_for = format!("{waiting_for} ({error})");
    }
    if step.run.is_active() && step.waited() > step.timeout() + REPORT_TIME {
        step.run.stop(Cause::TimedOut(waiting_for));
        step.release_nodes();
        return Vec::new();
    }
    step.run.waiting_for = waiting_for;
    step.effects
}

fn indices(run: &Run, test: impl Fn(&Machine) -> bool) -> Vec<usize> {
    (0..run.machines.len())
        .filter(|at| test(&run.machines[*at]))
        .collect()
}

impl<'a> Step<'a> {
    fn advance(&mut self) -> Result<(), Cause> {
        let watched = watched(self.run);
        let rollback = self.note_rollbacks(&watched);
        if !self.run.is_active() {
            return Ok(());
        }
        rollback?;
        let stages = watched.iter().map(|at| self.run.machines[*at].stage);
        let stage = stages.min().unwrap_or(Stage::Queued);
        if self.run.state == State::Cancelling && stage < Stage::Restarting {
            self.run.state = State::Cancelled;
            return Ok(());
        }
        if self.heeds_faults() && self.run.known_faults.is_none() {
            let faults = self.survey();
            self.run.known_faults = faults.map(|it| {
                let keys = it
                    .keys()
                    .take(KNOWN_FAULTS)
                    .map(|key| key.trim_start_matches(EXTENDED_CHECK));
                keys.chain([EXTENDED_CHECK]).map(str::to_owned).collect()
            });
            return Ok(());
        }
        // A batch takes each stage together.
        let mut batch = watched;
        batch.retain(|at| self.run.machines[*at].stage == stage);
        match stage {
            Stage::Pending => batch.iter().try_for_each(|at| self.prepare(*at)),
            Stage::Queued | Stage::Done => self.begin_batch(),
            Stage::Draining => batch.iter().try_for_each(|at| self.drain(*at)),
            Stage::Restarting => batch.iter().try_for_each(|at| self.restart(*at)),
            Stage::Checking => self.check(&batch),
            Stage::Confirming => batch.iter().try_for_each(|at| self.confirm(*at)),
        }
    }

    /// Also in a stopped run, so that it resumes with what the machines have.
    fn note_rollbacks(&mut self, watched: &[usize]) -> Result<(), Cause> {
        let mut result = Ok(());
        for &at in watched {
            let status = self.status(at).filter(|it| it.phase == Phase::Idle);
            if self.run.goal == Goal::Upgrade
                && self.run.machines[at].is_in_progress()
                && let Some(status) = status
                && status.installed != Some(self.digest(at))
            {
                self.run.machines[at].stage = Stage::Pending;
                result = Err(match status.rolled_back.clone() {
                    Some(failure) => Cause::RolledBack(self.name(at), failure),
                    None => Cause::Refused(self.name(at), Failure::NotStaged),
                });
            }
        }
        result
    }

    /// A cordon lasts from the drain until the machine is back, or the run is cancelled.
    fn release_nodes(&mut self) {
        let (is_active, is_cancelled) = (self.run.is_active(), self.run.state == State::Cancelled);
        for machine in &mut self.run.machines {
            if !is_active && machine.stage == Stage::Draining {
                machine.stage = Stage::Queued;
            }
            machine.owns_cordon &= match machine.stage {
                Stage::Draining => true,
                Stage::Restarting => !is_cancelled && self.seen.cordoned.contains(&machine.name),
                _ => false,
            };
        }
    }

    fn prepare(&mut self, at: usize) -> Result<(), Cause> {
        let digest = self.digest(at);
        let (action, next) = match (self.run.goal, self.status(at).map(|it| it.phase)) {
            (Goal::Upgrade, _) => (Some(Action::Stage { digest }), Stage::Queued),
            (Goal::Finish, _) => (Some(Action::Finish { digest }), Stage::Done),
            (Goal::Undo, Some(Phase::Staged)) => (Some(Action::Undo { digest }), Stage::Done),
            // A machine that the run never restarted must not hold up the undo.
            (Goal::Undo, None | Some(Phase::Idle)) => (None, Stage::Done),
            (Goal::Undo | Goal::Reboot, _) => (None, Stage::Queued),
        };
        match action {
            Some(action) if !self.is_answered(at)? => self.order(at, action),
            _ => self.run.machines[at].stage = next,
        }
        // It stays done: the finish cannot upgrade it, and must be able to go on.
        let machine = &self.run.machines[at];
        if (self.run.goal, machine.stage) == (Goal::Finish, Stage::Done)
            && self
                .status(at)
                .is_some_and(|it| !self.run.is_upgraded(machine, it))
        {
            return Err(Cause::Outdated(self.name(at)));
        }
        Ok(())
    }

    fn begin_batch(&mut self) -> Result<(), Cause> {
        let batch = self.next_batch();
        let Some(&first) = batch.first() else {
            self.run.state = State::Done;
            return Ok(());
        };
        if self.run.needs_backup {
            return self.back_up();
        }
        let seen = self.seen;
        if let Some(operation) = batch
            .iter()
            .find_map(|at| seen.operations.get(&self.name(*at)))
        {
            self.wait(operation.clone());
            return Ok(());
        }
        if !self.may_restart(first) || !self.has_no_new_fault()? {
            return Ok(());
        }
        for at in batch {
            let machine = &mut self.run.machines[at];
            machine.stage = Stage::Restarting;
            if self.run.goal == Goal::Reboot {
                machine.stage = Stage::Draining;
                machine.owns_cordon =
                    machine.is_node && !self.seen.cordoned.contains(&machine.name);
            }
        }
        Ok(())
    }

    /// Batches of nodes begin with one and double.
    fn next_batch(&self) -> Vec<usize> {
        let (goal, all) = (self.run.goal, &self.run.machines);
        let mut queued = indices(self.run, |it| it.stage == Stage::Queued);
        queued.sort_by_key(|at| {
            (
                !self.needs_rescue(*at),
                rank(goal, &all[*at], self.seen.leader),
            )
        });
        let nodes = queued
            .iter()
            .take_while(|at| all[**at].member.is_none())
            .count();
        let done = all
            .iter()
            .filter(|it| it.member.is_none() && it.stage == Stage::Done)
            .count();
        let size = match goal {
            Goal::Reboot => 1,
            _ => nodes.min(done + 1).min(all.len() / BATCH_SHARE),
        };
        queued.truncate(size.clamp(1, BATCH_MACHINES));
        queued
    }

    fn back_up(&mut self) -> Result<(), Cause> {
        match &self.seen.answers.backup {
            Some(Backup::Done) => self.run.needs_backup = false,
            Some(Backup::Failed(why)) => return Err(Cause::BackupFailed(why.clone())),
            Some(Backup::Running(_)) => self.timers.unchanged_since = None,
            None => {}
        }
        self.effects.push(Effect::Backup);
        self.wait("the backup".to_owned());
        Ok(())
    }

    fn drain(&mut self, at: usize) -> Result<(), Cause> {
        let (name, seen) = (self.name(at), self.seen);
        if self.run.machines[at].is_node {
            if !seen.cordoned.contains(&name) {
                return Err(Cause::Uncordoned(name));
            }
            self.effects.push(Effect::Drain(at));
            match seen.answers.holdups.as_deref() {
                Some([]) => {}
                Some([first, ..]) => self.wait(first.clone()),
                None => self.wait(format!("the pods of {name}")),
            }
        }
        let Some(status) = self.status(at) else {
            self.wait(format!("{name} to answer"));
            return Ok(());
        };
        if self.waiting_for.is_none() && self.may_restart(at) {
            self.run.machines[at].boot_id.clone_from(&status.boot_id);
            self.run.machines[at].drained_in = self.run.attempt;
            self.run.machines[at].stage = Stage::Restarting;
        }
        Ok(())
    }

    fn restart(&mut self, at: usize) -> Result<(), Cause> {
        let (digest, boot_id) = (self.digest(at), self.run.machines[at].boot_id.clone());
        let answered = self.is_answered(at);
        let (has_restarted, action) = match self.run.goal {
            Goal::Reboot => {
                let has_booted = self.status(at).is_some_and(|it| it.boot_id != boot_id);
                // Pods and budgets may have changed while the run was stopped.
                let is_stale = self.run.machines[at].drained_in != self.run.attempt;
                if !has_booted && self.status(at).is_some() && (is_stale || answered.is_err()) {
                    self.run.machines[at].stage = Stage::Queued;
                    return answered.map(drop);
                }
                (has_booted, Action::Reboot { boot_id })
            }
            Goal::Undo => (answered?, Action::Undo { digest }),
            Goal::Upgrade | Goal::Finish => {
                let confirm_seconds = self.run.timeout_seconds.into();
                (
                    answered?,
                    Action::Install {
                        digest,
                        confirm_seconds,
                    },
                )
            }
        };
        if has_restarted && self.is_healthy(at) {
            self.run.machines[at].stage = Stage::Checking;
        } else if has_restarted {
            self.wait(format!("{} to become healthy", self.name(at)));
        } else if self.may_restart(at) {
            self.wait(format!("{} to come back", self.name(at)));
            self.order(at, action);
        } else if self.yields_to_rescue(at) {
            self.run.machines[at].stage = Stage::Queued;
        }
        Ok(())
    }

    /// Otherwise an undo would wait for a server that only the undo can fix.
    fn yields_to_rescue(&self, at: usize) -> bool {
        let rests = self
            .status(at)
            .is_some_and(|it| matches!(it.phase, Phase::Idle | Phase::Staged | Phase::Confirmed));
        let queued = indices(self.run, |it| it.stage == Stage::Queued);
        rests && queued.into_iter().any(|other| self.needs_rescue(other))
    }

    fn check(&mut self, batch: &[usize]) -> Result<(), Cause> {
        if let Some(&at) = batch.iter().find(|at| !self.is_healthy(**at)) {
            self.timers.healthy_since = None;
            self.wait(format!("{} to become healthy", self.name(at)));
            return Ok(());
        }
        let since = *self.timers.healthy_since.get_or_insert(self.seen.now);
        if self.seen.now < since + SETTLE_TIME {
            self.wait(format!("{} to stay healthy", self.name(batch[0])));
        } else if self.has_no_new_fault()? {
            for &at in batch {
                self.run.machines[at].stage = match self.run.goal {
                    Goal::Upgrade => Stage::Confirming,
                    _ => Stage::Done,
                };
            }
        }
        Ok(())
    }

    fn confirm(&mut self, at: usize) -> Result<(), Cause> {
        if self.is_answered(at)? {
            self.run.machines[at].stage = Stage::Done;
        } else {
            let digest = self.digest(at);
            self.order(at, Action::Confirm { digest });
        }
        Ok(())
    }

    fn may_restart(&mut self, at: usize) -> bool {
        let (own, seen) = (self.run.machines[at].member, self.seen);
        let other = seen.unhealthy_voters.iter().find(|id| Some(**id) != own);
        let Some(id) = other.filter(|_| own.is_some() && !self.needs_rescue(at)) else {
            return true;
        };
        self.wait(format!("server {id} to become healthy"));
        false
    }

    /// An undo takes unhealthy servers first. The quorum does not rest on them.
    fn needs_rescue(&self, at: usize) -> bool {
        let member = self.run.machines[at].member;
        self.run.goal == Goal::Undo
            && member.is_some_and(|id| self.seen.unhealthy_voters.contains(&id))
    }

    /// A restart causes faults that pass, so a fault first only holds the run.
    fn has_no_new_fault(&mut self) -> Result<bool, Cause> {
        if !self.heeds_faults() {
            return Ok(true);
        }
        let Some(faults) = self.survey() else {
            return Ok(false);
        };
        let known = self.run.known_faults.as_ref();
        let is_known = |key: &str| known.is_some_and(|it| it.contains(key));
        let new = faults
            .iter()
            .find(|(key, _)| match key.strip_prefix(EXTENDED_CHECK) {
                Some(key) => is_known(EXTENDED_CHECK) && !is_known(key),
                None => !is_known(key.as_str()),
            });
        let Some((_, fault)) = new else {
            return Ok(true);
        };
        if self.waited() > self.timeout() / 2 {
            return Err(Cause::NewFault(fault.clone()));
        }
        self.wait(format!("a new fault to end: {fault}"));
        Ok(false)
    }

    /// An undo is the cure for faults, and a finish restarts nothing.
    fn heeds_faults(&self) -> bool {
        matches!(self.run.goal, Goal::Upgrade | Goal::Reboot)
    }

    fn survey(&mut self) -> Option<&'a Faults> {
        self.effects.push(Effect::Survey);
        if self.seen.answers.faults.is_none() {
            self.wait("the check for faults".to_owned());
        }
        self.seen.answers.faults.as_ref()
    }

    /// Whether the order of the machine's stage has succeeded.
    fn is_answered(&self, at: usize) -> Result<bool, Cause> {
        let outcome = self.status(at).and_then(|it| it.outcome.as_ref());
        match outcome
            .filter(|it| it.id == self.order_id(at))
            .map(|it| &it.failure)
        {
            // The machine had the release before this run, or root has installed another since.
            Some(Some(Failure::Finished)) if self.run.goal == Goal::Undo => Ok(true),
            Some(Some(Failure::NotInstalled)) if self.run.goal == Goal::Finish => Ok(true),
            Some(Some(failure)) => Err(Cause::Refused(self.name(at), failure.clone())),
            answer => Ok(answer.is_some()),
        }
    }

    fn order(&mut self, at: usize, action: Action) {
        self.wait(format!("the updater of {}", self.name(at)));
        // An order for an updater that is away could be carried out long after the run has stopped.
        if self.status(at).is_some() {
            let id = self.order_id(at);
            self.effects.push(Effect::Order(at, Order { id, action }));
        }
    }

    fn order_id(&self, at: usize) -> String {
        format!(
            "{}-{}-{:?}",
            self.run.id, self.run.attempt, self.run.machines[at].stage
        )
    }

    fn wait(&mut self, what: String) {
        self.waiting_for.get_or_insert(what);
    }

    fn waited(&mut self) -> Duration {
        let now = self.seen.now;
        now.saturating_sub(*self.timers.unchanged_since.get_or_insert(now))
    }

    fn timeout(&self) -> Duration {
        Duration::from_secs(self.run.timeout_seconds.into())
    }

    fn status(&self, at: usize) -> Option<&'a Status> {
        self.seen.machines.get(&at)?.updater.as_ref()
    }

    fn is_healthy(&self, at: usize) -> bool {
        self.seen.machines.get(&at).is_some_and(|it| it.is_healthy)
    }

    fn name(&self, at: usize) -> String {
        self.run.machines[at].name.clone()
    }

    fn digest(&self, at: usize) -> String {
        let release = self.run.releases.get(self.run.machines[at].release);
        release.map(|it| it.digest.clone()).unwrap_or_default()
    }
}
