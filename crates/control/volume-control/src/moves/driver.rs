//! Carries moves and returns out on the leader. It keeps only what may be lost: the next leader begins a new
//! attempt.

use super::steps::Verified;
use super::{find, steps};
use crate::limits::{
    MOVE_ATTEMPTS, MOVE_PASSES, MOVE_POLL, MOVE_REST_BYTES, MOVE_RETRY, MOVE_STALL,
    MOVE_UNREACHABLE, MOVES_AT_ONCE,
};
use crate::nodes::{Counters, MoveError, Nodes, Transfer};
use crate::operations::{Pass, is_cordoned, obstacle};
use futures::future::try_join_all;
use pontoon_api::Revision;
use pontoon_api::volume::local;
use pontoon_leader::internal::{Fenced, Next, Runner, StepError, Task, Written, async_trait};
use pontoon_objects::internal::operation::{Member, Operation, Purpose, Stage, split};
use pontoon_objects::{Draft, Origin, Request, Start, Stop, VerbError};
use pontoon_state::Replica as _;
use pontoon_wire::internal::node::v1::move_order::Order;
use pontoon_wire::internal::node::v1::{MoveReport, ReceiveVolume};
use pontoon_world::World;
use serde_json::json;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use tokio::sync::{Mutex, MutexGuard};
use tokio::time::{Instant, sleep};
use tokio_util::task::AbortOnDropHandle;

/// The user of its writes.
const CONTROLLER: &str = "volume-mover";

/// Carries moves out in each term in which this server leads, until it is dropped.
pub async fn run_moves(runner: Runner, world: World, nodes: Arc<dyn Nodes>) {
    let make = |store| Moves {
        store,
        world: world.clone(),
        nodes: nodes.clone(),
        drivers: BTreeMap::new(),
        choosing: Arc::default(),
    };
    runner.run("moves", make).await;
}

/// Gives each move a driver.
struct Moves {
    store: Fenced,
    world: World,
    nodes: Arc<dyn Nodes>,
    drivers: BTreeMap<String, AbortOnDropHandle<()>>,
    choosing: Arc<Mutex<()>>,
}

#[async_trait]
impl Task for Moves {
    async fn step(&mut self) -> Result<Next, StepError> {
        let ended: Vec<_> = self
            .drivers
            .extract_if(.., |_, it| it.is_finished())
            .collect();
        let groups = Operation::groups(&self.store.view());
        self.start_drivers(&groups);
        let has_stepped = self.take_steps(&groups).await;
        // The panic of one driver fails this step, and leaves the other drivers running.
        for (_, driver) in ended {
            driver.await?;
        }
        Ok(if has_stepped {
            Next::NOW
        } else {
            Next::within(MOVE_POLL)
        })
    }
}

impl Moves {
    fn start_drivers(&mut self, groups: &[Vec<Member>]) {
        let view = self.store.view();
        let running = groups.iter().filter(|it| is_running_move(it));
        let (driven, others): (Vec<_>, Vec<_>) =
            running.partition(|it| self.drivers.contains_key(&it[0].1.group));
        let mut driven = Vec::from_iter(driven.iter().map(|it| &it[0].1));
        for group in others {
            let first = &group[0].1;
            if first.stage == Stage::Stopped
                || has_slot(&driven, first)
                || obstacle(&view, group).is_some()
            {
                let driver = Driver {
                    store: self.store.clone(),
                    world: self.world.clone(),
                    nodes: self.nodes.clone(),
                    name: first.group.clone(),
                    choosing: self.choosing.clone(),
                };
                let task = tokio::spawn(Box::pin(driver.run()));
                self.drivers
                    .insert(first.group.clone(), AbortOnDropHandle::new(task));
                driven.push(first);
            }
        }
    }

    /// Those of returns, and of moves that are over. One that fails is tried in the next round.
    async fn take_steps(&self, groups: &[Vec<Member>]) -> bool {
        let steps = {
            let view = self.store.view();
            let mut pass = Pass::of(&view, groups, self.world.now().as_second());
            let own = groups
                .iter()
                .filter(|it| !it[0].1.is_restore() && !is_running_move(it));
            let steps = own.filter_map(|it| Some((it, pass.next(it, None)?)));
            Vec::from_iter(steps.filter(|(group, step)| !step.is_idle(group)))
        };
        let mut has_stepped = false;
        for (group, step) in steps {
            let request = Request::of_controller(CONTROLLER, Origin::Server, &self.world);
            let written = self.store.write(request, Start::Newest, |draft| {
                let is_present = Operation::groups(draft.view).contains(group);
                is_present.then(|| step.draft(draft, group)).transpose()
            });
            match written.await {
                Ok(written) => has_stepped |= written.result.is_some(),
                Err(error) => tracing::warn!(claim = group[0].0, %error, "a step cannot be stored"),
            }
        }
        has_stepped
    }
}

fn is_running_move(group: &[Member]) -> bool {
    group[0].1.purpose == Purpose::Move && !group[0].1.is_over()
}

/// A move that waits, such as for a PDB, holds up only the moves from its own node.
pub(super) fn has_slot(driven: &[&Operation], next: &Operation) -> bool {
    let counts = |it: &&&Operation| it.waiting.is_empty() || it.former_node == next.former_node;
    driven.iter().filter(counts).count() < MOVES_AT_ONCE
}

/// One move in one term.
struct Driver {
    store: Fenced,
    world: World,
    nodes: Arc<dyn Nodes>,
    name: String,
    /// Held from the choice of another destination until it is stored, so that the next choice counts it.
    choosing: Arc<Mutex<()>>,
}

/// The step of one transaction. It gets the name of the move.
type Step<'a, T> = &'a (dyn Fn(&mut Draft<'_>, &str) -> Result<T, Stop> + Send + Sync);

impl Driver {
    fn request(&self, origin: Origin) -> Request {
        Request::of_controller(CONTROLLER, origin, &self.world)
    }

    async fn write_as<T: Send>(
        &self,
        request: Request,
        step: Step<'_, T>,
    ) -> Result<Written<T>, VerbError> {
        let step = |draft: &mut Draft<'_>| step(draft, &self.name);
        self.store.write(request, Start::Newest, step).await
    }

    async fn write<T: Send>(&self, step: Step<'_, T>) -> Result<T, VerbError> {
        let request = self.request(Origin::Server);
        Ok(self.write_as(request, step).await?.result)
    }

    /// Nothing depends on what this writes, and each caller comes again.
    async fn tell(&self, change: impl Fn(&mut Operation) + Send + Sync) {
        let step = |draft: &mut Draft<'_>, name: &str| steps::tell(draft, name, &change);
        if let Err(error) = self.write(&step).await {
            tracing::debug!(
                name = self.name,
                %error,
                "the state of a move was not written"
            );
        }
    }

    /// The move unless it is over, and why it cannot go on.
    fn look(&self) -> Option<(Vec<Member>, Option<String>)> {
        let view = self.store.view();
        let group = find(&view, &self.name).filter(|it| !it[0].1.is_over())?;
        let obstacle = obstacle(&view, &group);
        Some((group, obstacle))
    }

    /// A write that fails here is made again by the next driver.
    async fn run(self) {
        let (mut failures, mut reached) = (0, Instant::now());
        let why = loop {
            let group = match self.look() {
                Some((group, None)) => group,
                Some((_, Some(why))) => break why,
                None => return,
            };
            let (to, turn) = self.destination(&group).await;
            let open = |(_, it): &Member| {
                let from = it.former_node.clone();
                let (nodes, to) = (&self.nodes, &to);
                async move { nodes.connect(&from, to).await }
            };
            let opening = Vec::from_iter(group.iter().map(open));
            let why = match try_join_all(opening).await {
                Ok(transfers) => match Box::pin(self.attempt(&to, turn, transfers)).await {
                    Ok(()) => return,
                    Err(why) => {
                        (failures, reached) = (failures + 1, Instant::now());
                        tracing::warn!(name = self.name, %why, "an attempt of a move has failed");
                        why
                    }
                },
                Err(why) => {
                    drop(turn);
                    why
                }
            };
            let why = why.to_string();
            if failures >= MOVE_ATTEMPTS || reached.elapsed() > MOVE_UNREACHABLE {
                break why;
            }
            if self.look().is_some_and(|(_, obstacle)| obstacle.is_none()) {
                self.tell(|moving| moving.waiting.clone_from(&why)).await;
                sleep(MOVE_RETRY).await;
            }
        };
        let abandon = |draft: &mut Draft<'_>, name: &str| steps::abandon(draft, name, &why);
        if let Ok(group) = self.write(&abandon).await {
            self.record(&group, ("Warning", "MoveFailed"), &why).await;
        }
    }

    async fn destination(&self, group: &[Member]) -> (String, Option<MutexGuard<'_, ()>>) {
        let turn = self.choosing.lock().await;
        match steps::fallback(&self.store.view(), group) {
            Some(other) => (other, Some(turn)),
            None => (group[0].1.destination().to_owned(), None),
        }
    }

    async fn attempt(
        &self,
        to: &str,
        turn: Option<MutexGuard<'_, ()>>,
        mut transfers: Vec<Box<dyn Transfer>>,
    ) -> Result<(), MoveError> {
        let step = |draft: &mut Draft<'_>, name: &str| steps::attempt(draft, name, to);
        let group = self.write(&step).await?;
        drop(turn);
        let counters = Counters::default();
        let reports = tokio::select! {
            reports = self.copy(&group, &mut transfers, &counters) => reports?,
            why = self.supervise(&counters) => return Err(MoveError::Obstacle(why)),
        };
        let copies = group.iter().zip(&reports);
        let copies: Vec<Verified> = copies
            .map(|((_, it), report)| Verified {
                name: it.volume.clone(),
                directory: report.directory.clone(),
            })
            .collect();
        let step = |draft: &mut Draft<'_>, name: &str| steps::hand_over(draft, name, &copies);
        let group = self.write(&step).await?;
        self.record(&group, ("Normal", "Moved"), "done").await;
        if let Some(report) = reports.iter().find(|it| !it.not_enforced.is_empty()) {
            let why = format!("the size is not enforced there: {}", report.not_enforced);
            self.record(&group, ("Warning", "SizeNotEnforced"), &why)
                .await;
        }
        Ok(())
    }

    /// All passes. Gives the last report of the destination for each volume.
    async fn copy(
        &self,
        group: &[Member],
        transfers: &mut [Box<dyn Transfer>],
        counters: &Counters,
    ) -> Result<Vec<MoveReport>, MoveError> {
        for (transfer, (_, it)) in transfers.iter_mut().zip(group) {
            let copy = ReceiveVolume {
                name: it.volume.clone(),
                bytes: it.source.capacity.unsigned_abs(),
                enforce_size: it.enforces_size(),
                used_bytes: 0,
            };
            transfer.begin(&it.former_volume, copy, counters).await?;
        }
        let revision = loop {
            for _ in (0..MOVE_PASSES).filter(|_| group[0].1.stage == Stage::Open) {
                pass(transfers, &Order::Pass(true), counters).await?;
                if counters.sent_bytes.swap(0, Relaxed) < MOVE_REST_BYTES {
                    break;
                }
            }
            if let Some(revision) = self.stop().await {
                break revision;
            }
        };
        pass(transfers, &Order::LastPass(revision.0), counters).await
    }

    /// Stops the pods, and gives a revision at which they are stopped. If that is refused, it waits
    /// until it would not be, and gives nothing: the copy has aged meanwhile.
    async fn stop(&self) -> Option<Revision> {
        let mut is_trial = false;
        loop {
            // Webhooks may refuse an eviction.
            let mut request = self.request(Origin::Controller);
            request.dry_run = is_trial;
            match self.write_as(request, &steps::stop).await {
                Ok(Written { revision, .. }) => return (!is_trial).then_some(revision),
                Err(why) => self.tell(|moving| moving.waiting = why.to_string()).await,
            }
            // A failure shows as the next refusal.
            let _ = self.write(&steps::prefetch).await;
            is_trial = true;
            sleep(MOVE_RETRY).await;
        }
    }

    /// Writes the progress, and evicts pods that came after the stop. Ends when the attempt must.
    async fn supervise(&self, counters: &Counters) -> String {
        const STALLED: &str = "nothing happens: a pod does not end, or a disk does not answer";
        let (mut read, mut since) = (0, Instant::now());
        loop {
            sleep(MOVE_POLL).await;
            let group = match self.look() {
                Some((group, None)) => group,
                Some((_, Some(why))) => return why,
                None => return "the move is gone".to_owned(),
            };
            if is_cordoned(&self.store.view(), group[0].1.destination())
                && let Some(why) = steps::redirection(&self.store.view(), &group)
            {
                return why;
            }
            let now = counters.read_bytes.load(Relaxed);
            if std::mem::replace(&mut read, now) != now {
                since = Instant::now();
            }
            let total = counters.total_bytes.load(Relaxed);
            let is_stalled = since.elapsed() > MOVE_STALL;
            let change = |moving: &mut Operation| {
                moving.progress = [total.min(now / 2), total];
                match &*moving.waiting {
                    "" if is_stalled => STALLED.clone_into(&mut moving.waiting),
                    STALLED if !is_stalled => moving.waiting.clear(),
                    _ => {}
                }
            };
            self.tell(change).await;
            if group[0].1.stage == Stage::Stopped {
                // It is tried again in the next round, and by the hand-over.
                let _ = self.write(&steps::stop).await;
            }
        }
    }

    /// Tells of the move at its claims.
    async fn record(&self, group: &[Member], (kind, reason): (&str, &str), what: &str) {
        let (from, to) = (&group[0].1.former_node, group[0].1.destination());
        let message = format!("move from node {from} to node {to}: {what}");
        tracing::info!(name = self.name, "{message}");
        let events = group.iter().map(|(path, it)| {
            let (namespace, name) = split(path);
            let event = json!({
                "apiVersion": "v1", "kind": "Event", "type": kind, "reason": reason,
                "message": message, "source": {"component": local::DRIVER},
                "involvedObject": {
                    "apiVersion": "v1", "kind": "PersistentVolumeClaim",
                    "namespace": namespace, "name": name, "uid": it.claim_uid,
                },
            });
            event.to_string().into()
        });
        let events: Vec<_> = events.collect();
        self.nodes.record(to, &events).await;
    }
}

async fn pass(
    transfers: &mut [Box<dyn Transfer>],
    order: &Order,
    counters: &Counters,
) -> Result<Vec<MoveReport>, MoveError> {
    let mut passes = Vec::new();
    for transfer in transfers {
        passes.push(transfer.pass(order.clone(), counters));
    }
    try_join_all(passes).await
}
