//! Carries moves out on the leader. It keeps only what may be lost: the next leader begins a new
//! attempt.

use super::steps;
use super::steps::Verified;
use super::{Move, Stage, choice};
use crate::limits::{
    MOVE_ATTEMPTS, MOVE_PASSES, MOVE_POLL, MOVE_REPLACEMENT, MOVE_REPLACEMENT_POLL,
    MOVE_REST_BYTES, MOVE_RETRY, MOVE_STALL, MOVE_UNREACHABLE, MOVES_AT_ONCE,
};
use crate::nodes::{Counters, MoveError, Nodes, Transfer};
use futures::future::try_join_all;
use k8s_openapi::api::core::v1::Pod;
use pontoon_api::Revision;
use pontoon_api::volume::local;
use pontoon_leader::internal::{Fenced, Next, Runner, StepError, Task, Written, async_trait};
use pontoon_objects::internal::find_readable;
use pontoon_objects::volumes::has_parameter;
use pontoon_objects::{Draft, Origin, Request, Start, Stop, VerbError};
use pontoon_state::records::Record as _;
use pontoon_state::{Replica as _, Stored};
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
        let view = self.store.view();
        let mut driven: Vec<Move> = Move::all(&view)
            .filter_map(|(name, moving)| self.drivers.contains_key(&name).then_some(moving))
            .collect();
        for (name, moving) in Move::all(&view) {
            let is_due = match moving.stage {
                Stage::Copying if has_slot(&driven, &moving) => true,
                Stage::Stopped => true,
                Stage::Copying => steps::obstacle(&view, &moving).is_some(),
                Stage::Done | Stage::Failed => !steps::is_cordoned(&view, &moving.from),
            };
            if is_due && !self.drivers.contains_key(&name) {
                let driver = Driver {
                    store: self.store.clone(),
                    world: self.world.clone(),
                    nodes: self.nodes.clone(),
                    name: name.clone(),
                    choosing: self.choosing.clone(),
                };
                let task = tokio::spawn(Box::pin(driver.run()));
                self.drivers.insert(name, AbortOnDropHandle::new(task));
                driven.push(moving);
            }
        }
        // The panic of one driver fails this step, and leaves the other drivers running.
        for (_, driver) in ended {
            driver.await?;
        }
        Ok(Next::within(MOVE_POLL))
    }
}

/// A move that waits, such as for a PDB, holds up only the moves from its own node.
pub(super) fn has_slot(driven: &[Move], next: &Move) -> bool {
    let counts = |it: &&Move| it.problem.is_empty() || it.from == next.from;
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
        Request::of_controller("volume-mover", origin, &self.world)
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
    async fn tell(&self, change: impl Fn(&mut Move) + Send + Sync) {
        let step = |draft: &mut Draft<'_>, name: &str| steps::tell(draft, name, &change);
        if let Err(error) = self.write(&step).await {
            tracing::debug!(
                name = self.name,
                %error,
                "the state of a move was not written"
            );
        }
    }

    /// The move, and why it cannot go on.
    fn look(&self) -> Option<(Move, Option<String>)> {
        let view = self.store.view();
        let (moving, _) = Move::find(&view, &self.name)?;
        let obstacle = steps::obstacle(&view, &moving);
        Some((moving, obstacle))
    }

    /// A write that fails here is made again by the next driver.
    async fn run(self) {
        if self.look().is_some_and(|(moving, _)| moving.is_over()) {
            let _ = self.write(&steps::forget).await;
            return;
        }
        let (mut failures, mut reached) = (0, Instant::now());
        let why = loop {
            let moving = match self.look() {
                Some((moving, None)) if !moving.is_over() => moving,
                Some((moving, Some(why))) if !moving.is_over() => break why,
                _ => return,
            };
            let (to, turn) = self.destination(&moving).await;
            let open = |_| self.nodes.connect(&moving.from, &to);
            let why = match try_join_all((0..moving.parts.len()).map(open)).await {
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
                self.tell(|moving| moving.problem.clone_from(&why)).await;
                sleep(MOVE_RETRY).await;
            }
        };
        let abandon = |draft: &mut Draft<'_>, name: &str| steps::abandon(draft, name, &why);
        if let Ok(moving) = self.write(&abandon).await {
            self.record(&moving, ("Warning", "MoveFailed"), &why).await;
        }
    }

    async fn destination(&self, moving: &Move) -> (String, Option<MutexGuard<'_, ()>>) {
        if moving.stage == Stage::Stopped || steps::is_cordoned(&self.store.view(), &moving.to) {
            let turn = self.choosing.lock().await;
            if let Some(other) = choice::fallback(&self.store.view(), moving) {
                return (other, Some(turn));
            }
        }
        (moving.to.clone(), None)
    }

    async fn attempt(
        &self,
        to: &str,
        turn: Option<MutexGuard<'_, ()>>,
        mut transfers: Vec<Box<dyn Transfer>>,
    ) -> Result<(), MoveError> {
        let step = |draft: &mut Draft<'_>, name: &str| steps::attempt(draft, name, to);
        let moving = self.write(&step).await?;
        drop(turn);
        let is_replaced = self.has_pod(&moving, |pod| pod.controller().is_some());
        let counters = Counters::default();
        let reports = tokio::select! {
            reports = self.copy(&moving, &mut transfers, &counters) => reports?,
            why = self.supervise(&counters) => return Err(MoveError::Obstacle(why)),
        };
        if is_replaced {
            self.await_replacement(&moving).await;
        }
        let copies = moving.parts.iter().zip(&reports);
        let copies: Vec<Verified> = copies
            .map(|(part, report)| Verified {
                name: part.copy.clone(),
                directory: report.directory.clone(),
            })
            .collect();
        let step = |draft: &mut Draft<'_>, name: &str| steps::hand_over(draft, name, &copies);
        let moving = self.write(&step).await?;
        self.record(&moving, ("Normal", "Moved"), "done").await;
        if let Some(report) = reports.iter().find(|it| !it.not_enforced.is_empty()) {
            let why = format!("the size is not enforced there: {}", report.not_enforced);
            self.record(&moving, ("Warning", "SizeNotEnforced"), &why)
                .await;
        }
        Ok(())
    }

    fn has_pod(&self, moving: &Move, is_wanted: fn(Stored<'_, Pod>) -> bool) -> bool {
        let view = self.store.view();
        moving.users(&view).iter().any(|(pod, _)| is_wanted(*pod))
    }

    /// A StatefulSet creates a pod only when the old one is gone. In between, the hand-over could
    /// not tell whether the destination still suits.
    async fn await_replacement(&self, moving: &Move) {
        let end = Instant::now() + MOVE_REPLACEMENT;
        while !self.has_pod(moving, |pod| !pod.meta().deleting) && Instant::now() < end {
            sleep(MOVE_REPLACEMENT_POLL).await;
        }
    }

    /// All passes. Gives the last report of the destination for each volume.
    async fn copy(
        &self,
        moving: &Move,
        transfers: &mut [Box<dyn Transfer>],
        counters: &Counters,
    ) -> Result<Vec<MoveReport>, MoveError> {
        for (transfer, part) in transfers.iter_mut().zip(&moving.parts) {
            let copy = ReceiveVolume {
                name: part.copy.clone(),
                bytes: part.capacity_bytes,
                enforce_size: self.enforces_size(&part.copy),
                used_bytes: 0,
            };
            transfer.begin(&part.source, copy, counters).await?;
        }
        let revision = loop {
            for _ in (0..MOVE_PASSES).filter(|_| moving.stage == Stage::Copying) {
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

    fn enforces_size(&self, volume: &str) -> bool {
        let view = self.store.view();
        find_readable(&view, "", volume).is_none_or(|it| has_parameter(&it, local::ENFORCE_SIZE))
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
                Err(why) => self.tell(|moving| moving.problem = why.to_string()).await,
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
            let moving = match self.look() {
                Some((moving, None)) => moving,
                Some((_, Some(why))) => return why,
                None => return "the move is gone".to_owned(),
            };
            if steps::is_cordoned(&self.store.view(), &moving.to)
                && let Some(why) = steps::redirection(&self.store.view(), &moving)
            {
                return why;
            }
            let now = counters.read_bytes.load(Relaxed);
            if std::mem::replace(&mut read, now) != now {
                since = Instant::now();
            }
            let total = counters.total_bytes.load(Relaxed);
            let is_stalled = since.elapsed() > MOVE_STALL;
            let change = |moving: &mut Move| {
                (moving.done_bytes, moving.total_bytes) = (total.min(now / 2), total);
                match &*moving.problem {
                    "" if is_stalled => STALLED.clone_into(&mut moving.problem),
                    STALLED if !is_stalled => moving.problem.clear(),
                    _ => {}
                }
            };
            self.tell(change).await;
            if moving.stage == Stage::Stopped {
                // It is tried again in the next round, and by the hand-over.
                let _ = self.write(&steps::stop).await;
            }
        }
    }

    /// Tells of the move at its claims.
    async fn record(&self, moving: &Move, (kind, reason): (&str, &str), what: &str) {
        let message = format!(
            "move from node {} to node {}: {what}",
            moving.from, moving.to
        );
        tracing::info!(name = self.name, "{message}");
        let events = moving.parts.iter().map(|part| {
            let event = json!({
                "apiVersion": "v1", "kind": "Event", "type": kind, "reason": reason,
                "message": message, "source": {"component": local::DRIVER},
                "involvedObject": {
                    "apiVersion": "v1", "kind": "PersistentVolumeClaim",
                    "namespace": moving.namespace, "name": part.claim, "uid": part.claim_uid,
                },
            });
            event.to_string().into()
        });
        let events: Vec<_> = events.collect();
        self.nodes.record(&moving.to, &events).await;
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
