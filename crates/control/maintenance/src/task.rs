//! The leader's task: it observes, takes a step, stores the run and carries out the effects.

use crate::disruption::awaited_operation;
use crate::limits::{CANARIES, IDLE_PERIOD, STEP_PERIOD};
use crate::run::{Cause, Goal, Machine, Run, Stage, State};
use crate::step::{self, Answers, Backup, Effect, Faults, MachineStatus, Observation, Timers};
use crate::store::{self, Revisions};
use crate::updaters::{Endpoint, Replies, Updaters, endpoints};
use futures::future::join_all;
use pontoon_leader::internal::{Fenced, Next, StepError, Task, async_trait};
use pontoon_objects::internal::OwnStore;
use pontoon_objects::{Origin, Request, Start, User, respond};
use pontoon_release::internal::{Action, Order};
use pontoon_state::{Replica as _, Transaction};
use pontoon_successors::internal::prepare_drain;
use pontoon_volume_control::internal::prepare_replicas;
use pontoon_world::World;
use std::collections::BTreeSet;
use std::sync::Arc;

/// What a run asks of the cluster as an administrator would.
#[async_trait]
pub trait ClusterApi: Send + Sync {
    /// What `why` finds, without what it says of runs and of the `ignored` namespaces.
    async fn faults(&self, ignored: BTreeSet<String>) -> Result<Faults, StepError>;
    /// Starts a backup, or says how far that with this ticket is.
    async fn backup(&self, ticket: Option<u64>) -> Result<Backup, StepError>;
    /// What a cordoned node waits for while DNS records may lead visitors to it.
    fn visitors(&self, view: &pontoon_state::View, node: &str) -> Option<String>;
}

/// Carries out upgrades and reboots during one term.
pub struct MaintenanceTask {
    store: Fenced,
    world: World,
    updaters: Updaters,
    api: Box<dyn ClusterApi>,
    read: Revisions,
    memory: Memory,
}

/// What the next leader can do without.
#[derive(Default)]
struct Memory {
    attempt: (String, u32),
    timers: Timers,
    answers: Answers,
    backup_ticket: Option<u64>,
    /// The machines that were sent the release.
    delivered: BTreeSet<String>,
}

#[async_trait]
impl Task for MaintenanceTask {
    async fn step(&mut self) -> Result<Next, StepError> {
        let view = self.store.view();
        self.read = store::revisions(&view);
        let runs = store::all(&view)?;
        let published = self.store.write(self.request(), Start::Local, |draft| {
            store::publish(draft, &runs)
        });
        if let Err(error) = published.await {
            tracing::warn!(%error, "`why` cannot be told of upgrades and reboots");
        }
        let Some(before) = runs.iter().find(|it| it.is_busy()).cloned() else {
            let unfinished = runs
                .into_iter()
                .find(|it| it.goal == Goal::Upgrade && it.state == State::Done);
            if let Some(mut run) = unfinished {
                store::follow_membership(&view, &mut run);
                drop(view);
                let before = run.clone();
                let replies = self.probe(&run).await;
                run.note_drift(&replies);
                run.note_restarts(&replies);
                if run != before {
                    self.put(&run).await?;
                }
            }
            return Ok(Next::within(IDLE_PERIOD));
        };
        let mut run = before.clone();
        store::follow_membership(&view, &mut run);
        if run != before {
            self.memory = Memory::default();
            self.put(&run).await?;
            return Ok(Next::NOW);
        }
        drop(view);
        let attempt = (run.id.clone(), run.attempt);
        if self.memory.attempt != attempt {
            self.memory = Memory {
                attempt,
                ..Memory::default()
            };
        }
        let replies = self.probe(&run).await;
        run.note_restarts(&replies);
        let seen = self.observe(&run, &replies);
        let effects = step::step(&mut run, &mut self.memory.timers, &seen);
        if run != before {
            Box::pin(self.save(before, &run)).await?;
        }
        if !effects.is_empty() {
            // The read proves that this server leads, and that nobody has cancelled the run.
            let stored = store::find(&*self.store.read().await?, run.name())?;
            if stored.as_ref() == Some(&run) {
                let result = Box::pin(self.carry_out(&run, &replies, effects)).await;
                self.memory.answers.error = result.err().map(|it| it.to_string());
            }
        }
        Ok(Next::within(STEP_PERIOD).not_before(STEP_PERIOD / 5))
    }

    async fn changed(&mut self) {
        // Two lookups in memory cost less than reading every change.
        while store::revisions(&self.store.view()) == self.read {
            tokio::time::sleep(STEP_PERIOD).await;
        }
    }
}

impl MaintenanceTask {
    /// `store` must come from a runner that asks webhooks, because a reboot creates spare pods.
    #[must_use]
    pub fn new(store: Fenced, world: World, updaters: Updaters, api: Box<dyn ClusterApi>) -> Self {
        Self {
            store,
            world,
            updaters,
            api,
            read: [None; 2],
            memory: Memory::default(),
        }
    }

    fn request(&self) -> Request {
        Request::new(
            User::controller("maintenance"),
            Origin::Controller,
            &self.world,
        )
    }

    fn own_store(&self) -> OwnStore {
        let (world, term) = (self.world.clone(), self.store.term());
        OwnStore {
            replica: Arc::new(self.store.clone()),
            writer: self.store.writer(),
            world: world.clone(),
            request: Arc::new(move || {
                let mut request = Request::of_controller("maintenance", Origin::Controller, &world);
                request.fence = Some(term);
                request
            }),
        }
    }

    /// If the records have changed meanwhile, it writes nothing, and the next step reads them.
    async fn put(&self, run: &Run) -> Result<(), StepError> {
        _ = self
            .store
            .propose(store::put(Transaction::default(), self.read, run))
            .await?;
        Ok(())
    }

    async fn save(&self, mut before: Run, run: &Run) -> Result<(), StepError> {
        if run.state != before.state {
            tracing::info!(goal = ?run.goal, state = ?run.state, "a maintenance run ends");
        }
        let read = self.read;
        let written = self.store.write(self.request(), Start::Local, |draft| {
            store::save(draft, read, &before, run)
        });
        let Err(error) = written.await else {
            return Ok(());
        };
        let passes = matches!(respond::http_code(&error), 409 | 429 | 503 | 504);
        // A webhook may refuse the cordon for good.
        if !passes && before.is_active() {
            before.state = State::Stopped(Cause::WriteRefused(error.to_string()));
            self.put(&before).await?;
        }
        Err(error.into())
    }

    async fn probe(&self, run: &Run) -> Replies {
        let mut asked = BTreeSet::new();
        asked.extend(
            self.store
                .members()
                .iter()
                .map(|it| Endpoint::Server(it.id)),
        );
        if run.goal == Goal::Upgrade {
            let upgraded = run.machines.iter().filter(|it| it.stage == Stage::Done);
            asked.extend(upgraded.take(CANARIES).flat_map(endpoints));
        }
        for at in step::watched(run) {
            asked.extend(endpoints(&run.machines[at]));
        }
        let mut calls = Vec::new();
        for endpoint in &asked {
            calls.push(self.updaters.call(endpoint, None, None));
        }
        let replies = join_all(calls).await;
        asked
            .into_iter()
            .zip(replies)
            .filter_map(|(endpoint, reply)| Some((endpoint, reply.ok()?)))
            .collect()
    }

    fn observe(&mut self, run: &Run, replies: &Replies) -> Observation {
        let is_healthy =
            |endpoint: &Endpoint| replies.get(endpoint).is_some_and(|it| it.is_healthy);
        let voters = self
            .store
            .members()
            .into_iter()
            .filter(|it| it.voter)
            .map(|it| it.id);
        let machines = step::watched(run).into_iter().map(|at| {
            let own = endpoints(&run.machines[at]);
            let status = MachineStatus {
                updater: own.iter().find_map(|it| replies.get(it)?.status.clone()),
                is_healthy: own.iter().all(is_healthy),
            };
            (at, status)
        });
        let view = self.store.view();
        // All nodes matter only while the next one is chosen.
        let chooses = !run.machines.iter().any(Machine::is_in_progress);
        let cordoned = run.machines.iter().filter(|it| {
            run.goal == Goal::Reboot
                && (chooses || it.is_in_progress())
                && store::is_cordoned(&view, &it.name)
        });
        let queued = run
            .machines
            .iter()
            .filter(|it| chooses && it.stage == Stage::Queued);
        let operations = queued
            .filter_map(|it| Some((it.name.clone(), awaited_operation(&view, run, &it.name)?)));
        Observation {
            operations: operations.collect(),
            now: self.world.clock().monotonic(),
            leader: self.updaters.others.me(),
            unhealthy_voters: voters
                .filter(|id| !is_healthy(&Endpoint::Server(*id)))
                .collect(),
            machines: machines.collect(),
            cordoned: cordoned.map(|it| it.name.clone()).collect(),
            answers: std::mem::take(&mut self.memory.answers),
        }
    }

    async fn carry_out(
        &mut self,
        run: &Run,
        replies: &Replies,
        effects: Vec<Effect>,
    ) -> Result<(), StepError> {
        let mut orders = Vec::new();
        for effect in effects {
            match effect {
                Effect::Order(at, order) => orders.push((at, order)),
                Effect::Survey => {
                    let faults = self.api.faults(run.ignored_namespaces.clone()).await?;
                    self.memory.answers.faults = Some(faults);
                }
                Effect::Backup => {
                    let backup = self.api.backup(self.memory.backup_ticket).await?;
                    if let Backup::Running(ticket) = backup {
                        self.memory.backup_ticket = Some(ticket);
                    }
                    self.memory.answers.backup = Some(backup);
                }
                Effect::Drain(at) => {
                    let node = &run.machines[at].name;
                    let mut pods = Box::pin(prepare_drain(&self.own_store(), node, None)).await?;
                    pods.retain(|it| !run.ignored_namespaces.contains(&it.namespace));
                    let mut holdups: Vec<_> = pods.iter().map(ToString::to_string).collect();
                    holdups.extend(awaited_operation(&self.store.view(), run, node));
                    holdups.extend(self.api.visitors(&self.store.view(), node));
                    holdups.extend(crate::disruption::exceeded_budgets(
                        &self.store.view(),
                        run,
                        node,
                    ));
                    holdups.extend(crate::disruption::running_jobs(
                        &self.store.view(),
                        run,
                        node,
                    ));
                    if holdups.is_empty() {
                        let ignored = &run.ignored_namespaces;
                        holdups =
                            Box::pin(prepare_replicas(&self.store, &self.world, node, ignored))
                                .await?;
                    }
                    self.memory.answers.holdups = Some(holdups);
                }
            }
        }
        let mut calls = Vec::new();
        for (at, order) in orders {
            calls.push(self.send(run, &run.machines[at], replies, order));
        }
        let results = join_all(calls).await;
        for name in results.iter().flatten().flatten() {
            self.memory.delivered.insert(name.clone());
            // A slow link must not use up the time for the machine's check.
            self.memory.timers = Timers::default();
        }
        results.into_iter().try_for_each(|it| it.map(drop))
    }

    /// Gives the machine's name if the release went with the order.
    async fn send(
        &self,
        run: &Run,
        machine: &Machine,
        replies: &Replies,
        order: Order,
    ) -> Result<Option<String>, StepError> {
        let delivers = matches!(order.action, Action::Stage { .. })
            && !self.memory.delivered.contains(&machine.name);
        let file = run
            .releases
            .get(machine.release)
            .filter(|_| delivers)
            .map(|it| it.file);
        let mut result = Ok(None);
        for endpoint in endpoints(machine) {
            if replies.contains_key(&endpoint) {
                // A server that was restored or repaired since the start lacks its copy.
                if run.attempt > 0
                    && let (Endpoint::Server(id), Some(file)) = (&endpoint, file)
                    && let Err(error) = Box::pin(self.updaters.copy_to(*id, file)).await
                {
                    result = Err(format!("{}: {error}", machine.name));
                    continue;
                }
                match self.updaters.call(&endpoint, Some(&order), file).await {
                    Ok(_) => return Ok(delivers.then(|| machine.name.clone())),
                    Err(error) => result = Err(format!("{}: {error}", machine.name)),
                }
            }
        }
        result.map_err(StepError::from)
    }
}
