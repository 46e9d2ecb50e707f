//! The loop itself.

mod flood;
mod prebinding;
mod writing;

use crate::audience::Audience;
use crate::ceiling::Ceiling;
use crate::echoes::Echoes;
use crate::events::Events;
use crate::heartbeats::Heartbeats;
use crate::limits::{
    BACKLOG_PAUSE, BACKLOG_WRITES_PER_TURN, BYTES_IN_FLIGHT, COMPACTION_PERIOD, FAILURE_PAUSE,
    FULL_PASS, HISTORY_KEPT, IDLE_TURNS, PLACEMENTS_PER_PROPOSAL, PLANS_PER_TURN,
    PROPOSALS_IN_FLIGHT, REASONS_PAUSE, TRACES, WRITES_PER_TURN,
};
use crate::metrics;
use crate::pacing::{self, Pacing};
use crate::placing::{Batch, Joined, Placed, SCHEDULER, Untold};
use crate::queue::{Next, Queue, Turn, Work};
use crate::window::Window;
use futures::future::BoxFuture;
use k8s_openapi::api::core::v1::Pod;
use pontoon_api::{Revision, Term};
use pontoon_controllers::node_health::Survey;
use pontoon_controllers::scheduling::{Placement, Scheduling};
use pontoon_controllers::{Context, Controller, EventNote, Liveness};
use pontoon_leader::internal::{self as leader, Runner, StepError, Task};
use pontoon_objects::{NoWebhooks, Webhooks, Writer};
use pontoon_state::{
    ChangeSet, Command, Object, Outcome, ProposeError, Refusal, Replica, Transaction, View, Watch,
    WatchEnd,
};
use pontoon_telemetry::internal::spans;
use pontoon_telemetry::trace;
use pontoon_world::World;
use prebinding::Prebound;
use std::collections::{HashMap, VecDeque};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;

/// Becomes true when the loop is to end.
pub type Stop = watch::Receiver<bool>;

/// The control loop of one server.
pub struct Reconciler {
    replica: Arc<dyn Replica>,
    controllers: Vec<Box<dyn Controller>>,
    liveness: Arc<dyn Liveness>,
    world: World,
    history_kept: Duration,
    writer: Writer,
}

impl std::fmt::Debug for Reconciler {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list()
            .entries(self.controllers.iter().map(|controller| controller.name()))
            .finish()
    }
}

impl Reconciler {
    /// A loop over `replica` that runs these controllers and the scheduler.
    pub fn new(
        replica: Arc<dyn Replica>,
        controllers: Vec<Box<dyn Controller>>,
        liveness: Arc<dyn Liveness>,
        world: World,
    ) -> Self {
        Self {
            writer: Writer::new(replica.clone(), Arc::new(NoWebhooks)),
            replica,
            controllers,
            liveness,
            world,
            history_kept: HISTORY_KEPT,
        }
    }

    /// Forgets revisions that are older than this, instead of [`HISTORY_KEPT`].
    #[must_use]
    pub const fn keeping(mut self, history: Duration) -> Self {
        self.history_kept = history;
        self
    }

    /// Has the questions of webhooks about what controllers write answered through this port.
    #[must_use]
    pub fn asking(mut self, webhooks: Arc<dyn Webhooks>) -> Self {
        self.writer = Writer::new(self.replica.clone(), webhooks);
        self
    }

    /// Runs until told to stop: waits while another leads, works while this replica does.
    pub async fn run(self, stop: Stop) {
        self.run_boxed(stop).await;
    }

    /// Boxed, so that the loop is compiled in this crate, for speed (ADR 24).
    #[inline(never)]
    fn run_boxed(self, stop: Stop) -> BoxFuture<'static, ()> {
        Box::pin(self.run_until(stop))
    }

    async fn run_until(self, mut stop: Stop) {
        let events = Events::start(self.replica.clone(), self.world.clone());
        let runner = Runner::new(self.replica.clone());
        let terms = runner.run("controllers", |store| Controllers {
            owner: &self,
            events: &events,
            term: store.term(),
        });
        tokio::select! {
            biased;
            _ = stop.wait_for(|stop| *stop) => {}
            () = terms => {}
        }
    }
}

/// The loop as a task of the leader. It stamps its term itself, because it also compacts.
struct Controllers<'a> {
    owner: &'a Reconciler,
    events: &'a Events,
    term: Term,
}

#[leader::async_trait]
impl Task for Controllers<'_> {
    /// It lasts until the feed ends, as when a snapshot is installed.
    async fn step(&mut self) -> Result<leader::Next, StepError> {
        tracing::info!(term = self.term.0, "this server leads: controllers start");
        Leading::new(self.owner, self.events, self.term).run().await;
        Ok(leader::Next::NOW)
    }
}

/// What a proposal was for.
#[derive(Debug)]
enum Purpose {
    /// A controller's key, when to look again, the events to tell once it is committed, and its bound pods.
    Key(Work, Option<Duration>, Vec<EventNote>, Prebound),
    /// Nothing. It shows whether these pods were stored.
    Settle(Prebound),
    /// What a controller writes about a plan that was refused. The key then waits with back-off.
    Refusal(Work),
    /// Placements, which are taken back when refused.
    Place(Vec<Placed>),
    /// Bindings with their devices, and their events. The copy is for an outcome that stays unknown.
    Allocate(Box<Transaction>, Vec<EventNote>),
    /// The volumes of this pod, on the node that was chosen for it.
    Reserve(pontoon_state::Key),
    /// Evictions that make room for a pod, and their events.
    Preempt(pontoon_state::Key, Vec<EventNote>),
    /// Events that are too many.
    Events,
    /// A compaction: nobody waits for it.
    Aside,
}

type Proposed = (Purpose, Result<Outcome, ProposeError>);

/// Stands for the scheduler where controllers stand by their place in the catalog.
const SCHEDULING: usize = usize::MAX;

/// The loop's state during one leadership.
struct Leading<'a> {
    owner: &'a Reconciler,
    events: &'a Events,
    term: Term,
    began: Instant,
    queue: Queue,
    pacing: Pacing,
    window: Window,
    echoes: Echoes,
    scheduling: Scheduling,
    heartbeats: Heartbeats,
    ceiling: Ceiling,
    proposals: JoinSet<Proposed>,
    /// Of the objects that they write.
    bytes_in_flight: Arc<AtomicUsize>,
    /// Plans that wait for webhooks. They take no place from proposals.
    asking: JoinSet<writing::Asked>,
    /// What the leadership began with, until the loop runs. A view that is held keeps all its objects.
    start: Arc<View>,
    /// Bindings that wait for a place in flight.
    placements: VecDeque<Placement>,
    /// Why the other pods wait, and when that may next be written.
    untold: Untold,
    tells_at: Duration,
    /// The trace of the change that last woke a key: its plan goes on with it. Empty when no traces
    /// are made.
    traces: HashMap<Work, Arc<str>>,
    /// When which revision was the present: what compaction goes by.
    past: VecDeque<(Duration, Revision)>,
}

impl<'a> Leading<'a> {
    fn new(owner: &'a Reconciler, events: &'a Events, term: Term) -> Self {
        let view = owner.replica.view();
        Self {
            owner,
            events,
            term,
            began: Instant::now(),
            queue: Queue::new(owner.controllers.iter().map(|it| it.name())),
            pacing: Pacing::default(),
            window: Window::default(),
            echoes: Echoes::default(),
            scheduling: Scheduling::new(&view, owner.world.entropy().u64()),
            heartbeats: Heartbeats::new(owner.liveness.clone(), owner.world.clone()),
            ceiling: Ceiling::new(&view),
            proposals: JoinSet::new(),
            bytes_in_flight: Arc::default(),
            asking: JoinSet::new(),
            start: view,
            placements: VecDeque::new(),
            untold: Untold::default(),
            tells_at: Duration::ZERO,
            traces: HashMap::new(),
            past: VecDeque::new(),
        }
    }

    fn now(&self) -> Duration {
        self.began.elapsed()
    }

    async fn run(mut self) {
        let view = std::mem::take(&mut self.start);
        let Ok(mut watch) = self.owner.replica.watch(view.revision()) else {
            return;
        };
        for (index, controller) in self.owner.controllers.iter().enumerate() {
            controller
                .keys(&view)
                .into_iter()
                .for_each(|key| self.queue.wake((index, key)));
        }
        drop(view);
        let mut full_pass = tokio::time::interval_at(Instant::now() + FULL_PASS, FULL_PASS);
        // Of a short history no large part is to be kept for longer.
        let period = COMPACTION_PERIOD.min(self.owner.history_kept / 4);
        let mut compaction = tokio::time::interval_at(Instant::now() + period, period);
        let mut ended = Vec::new();
        let mut idle_turns = 0_usize;
        loop {
            ended.extend(std::iter::from_fn(|| self.proposals.try_join_next()));
            if ended.iter().flatten().any(needs_pause) {
                tokio::time::sleep(FAILURE_PAUSE).await;
            }
            // What a proposal has written is seen before its end.
            if self.absorb(&mut watch).is_err() {
                return self.await_proposals().await;
            }
            ended.drain(..).for_each(|proposed| self.ended(proposed));
            self.queue.release(self.now());
            let is_idle =
                self.queue.len() == 0 && self.proposals.is_empty() && !self.scheduling.has_work();
            idle_turns = if is_idle { idle_turns + 1 } else { 0 };
            self.work();
            if self.has_room() && (self.queue.len() > 0 || self.scheduling.has_work()) {
                // More to plan: let others run, then go on.
                tokio::task::yield_now().await;
                while let Some(asked) = self.asking.try_join_next() {
                    self.answered(asked);
                }
                continue;
            }
            if self.window.is_backlogged() && self.queue.len() == 0 {
                tokio::time::sleep(BACKLOG_PAUSE).await;
            }
            let due = self.due(Instant::now());
            tokio::select! {
                sets = next_changes(&mut watch, idle_turns) => match sets {
                    Ok(sets) => self.observe(&sets),
                    Err(error) => {
                        tracing::warn!(%error, "the change feed ended: controllers start over");
                        return self.await_proposals().await;
                    }
                },
                Some(proposed) = self.proposals.join_next() => ended.push(proposed),
                Some(asked) = self.asking.join_next(), if !self.asking.is_empty() => self.answered(asked),
                () = tokio::time::sleep_until(due) => {}
                _ = full_pass.tick() => self.sweep(),
                _ = compaction.tick() => self.compact(),
            }
        }
    }

    /// Waits for what is in flight, so that whoever starts over sees it: a binding that is not seen
    /// takes no room.
    async fn await_proposals(&mut self) {
        while self.proposals.join_next().await.is_some() {}
    }

    /// When the next timer is to be looked at; without one, some time ahead.
    fn due(&self, now: Instant) -> Instant {
        // Without room, the end of a proposal comes first.
        let tells = self.has_room() && !self.untold.is_empty();
        let tells_at = tells.then_some(self.tells_at);
        let admits_at = self.window.due().filter(|_| self.has_room());
        match [self.queue.next_due(), tells_at, admits_at]
            .into_iter()
            .flatten()
            .min()
        {
            Some(due) => self.began + due,
            None => now + FULL_PASS,
        }
    }

    fn has_room(&self) -> bool {
        self.proposals.len() < PROPOSALS_IN_FLIGHT
            && self.bytes_in_flight.load(Ordering::Relaxed) < BYTES_IN_FLIGHT
    }

    /// Takes in what the feed has already, without waiting.
    fn absorb(&mut self, watch: &mut Watch) -> Result<(), ()> {
        loop {
            match watch.poll() {
                Ok(Some(sets)) => self.observe(&sets),
                Ok(None) => return Ok(()),
                Err(error) => {
                    tracing::warn!(%error, "the change feed ended: controllers start over");
                    return Err(());
                }
            }
        }
    }

    fn observe(&mut self, sets: &[Arc<ChangeSet>]) {
        let (view, now) = (self.owner.replica.view(), self.now());
        let mut audience = Audience::new(&self.owner.controllers, &view);
        for set in sets {
            for change in &set.changes {
                self.scheduling.observe_in(&view, change);
                self.heartbeats.observe(change);
                self.window.observe(change, &view);
                self.ceiling.observe(&view, change);
                let waits = |pod: &Arc<Object>| pod.key.is::<Pod>() && pod.meta.node.is_none();
                if change.after.as_ref().is_some_and(waits) {
                    let work = (SCHEDULING, change.object().key.clone());
                    remember(&mut self.traces, &work, &set.trace);
                }
                let due = self.pacing.due(change, &view, now);
                for &(index, controller) in audience.of(&change.object().key) {
                    controller.wakes(change, &view, &mut |key| {
                        let due = due.filter(|_| !pacing::is_order(change, &key));
                        let work = (index, key);
                        remember(&mut self.traces, &work, &set.trace);
                        if !self.echoes.holds(&work, (set.revision, due)) {
                            self.queue.wake_at(work, now, due);
                        }
                    });
                }
            }
        }
    }

    /// The full pass: signals may be lost, the world is not.
    fn sweep(&mut self) {
        self.queue.advance(self.now());
        let view = self.owner.replica.view();
        for (index, controller) in self.owner.controllers.iter().enumerate() {
            controller
                .keys(&view)
                .into_iter()
                .for_each(|key| self.queue.sweep((index, key)));
        }
        self.queue.prune();
        self.scheduling.retry_all();
    }

    /// Plans keys and places pods while there is room for their proposals.
    fn work(&mut self) {
        let view = self.owner.replica.view();
        // Pods that wait get their room before those that the plans make.
        if self.placements.is_empty() && self.scheduling.has_work() {
            self.scheduling.read_claims(&view);
            self.place();
            self.preempt(&view);
            self.allocate(&view);
        }
        let survey = Survey::default();
        let mut writes = 0;
        let most = match self.window.is_backlogged() {
            true => BACKLOG_WRITES_PER_TURN,
            false => WRITES_PER_TURN,
        };
        for _ in 0..PLANS_PER_TURN {
            if !self.has_room() || writes >= most {
                break;
            }
            self.queue.advance(self.now());
            let next = match self.next_admitted() {
                Some(next) => next,
                None => match self.queue.pop() {
                    Some(next) if self.defers(&next, &view) => continue,
                    Some(next) => next,
                    None => break,
                },
            };
            writes += self.plan(next, &view, &survey);
        }
        metrics::waiting(self.queue.len());
        if self.ceiling.is_passed() && self.has_room() {
            let transaction = self.ceiling.remove_oldest(self.term);
            self.propose(Purpose::Events, transaction);
        }
        self.reserve_volumes(&view);
        while self.has_room() && !self.placements.is_empty() {
            self.propose_placements(&view);
        }
        if self.has_room() && !self.untold.is_empty() && self.tells_at <= self.now() {
            self.tell_reasons(&view);
        }
    }

    /// Returns how many objects the plan writes.
    fn plan(&mut self, next: Next, view: &Arc<View>, survey: &Survey) -> usize {
        let Next {
            work,
            successes,
            swept,
            ..
        } = next;
        let controller = &self.owner.controllers[work.0];
        let name = controller.name();
        let began = std::time::Instant::now();
        let parent = self.traces.remove(&work);
        let continued = parent.map(|parent| self.reconcile_span(&work, &parent));
        let context = Context {
            now: self.owner.world.now(),
            successes: successes.saturating_add(controller.head_start(view, &work.1)),
            liveness: &self.heartbeats,
            survey,
        };
        let planned = catch_unwind(AssertUnwindSafe(|| {
            controller.plan(view, &work.1, &context)
        }));
        metrics::planned(name, began.elapsed());
        // Timers and full passes mostly find nothing to do. Such a plan begins no trace.
        let span = continued.unwrap_or_else(|| match &planned {
            Ok(Ok(plan)) if plan.writes.is_empty() => tracing::Span::none(),
            _ => self.reconcile_span(&work, ""),
        });
        let _entered = span.enter();
        match planned {
            Ok(Ok(plan)) => {
                let writes = plan.writes.len();
                self.carry_out(work, plan, swept, view);
                return writes;
            }
            Ok(Err(error)) => {
                tracing::warn!(%error, "no plan can be made");
                spans::fail(&span, "failed");
                self.turn(work, Turn::Failed, None, "failed");
            }
            Err(_) => {
                tracing::error!("the controller panicked: its key is parked");
                spans::fail(&span, "panicked");
                self.turn(work, Turn::Failed, None, "panicked");
            }
        }
        0
    }

    fn turn(&mut self, work: Work, turn: Turn, look_again: Option<Duration>, result: &'static str) {
        metrics::ended(self.owner.controllers[work.0].name(), result);
        let now = self.now();
        self.queue.done(work, turn, look_again, now);
    }

    fn place(&mut self) {
        let began = std::time::Instant::now();
        let placements = self.scheduling.round();
        let placed = placements
            .iter()
            .filter(|placement| placement.node.is_ok())
            .count();
        metrics::scheduled(placed, placements.len() - placed, began.elapsed());
        metrics::unscheduled(self.scheduling.waiting());
        for placement in placements {
            match placement.node {
                Ok(_) => self.placements.push_back(placement),
                Err(_) => {
                    // What binds it later is another change than the one that made it.
                    self.traces.remove(&(SCHEDULING, placement.key.clone()));
                    self.untold.add(placement);
                }
            }
        }
    }

    /// Each pod's reservation is a transaction of its own, because pods may ask for the same
    /// volume.
    fn reserve_volumes(&mut self, view: &View) {
        while self.has_room()
            && let Some((pod, writes)) = self.scheduling.reservation(view)
        {
            match crate::transaction::build(writes, self.term, view, &self.owner.world) {
                Ok(transaction) => self.propose(Purpose::Reserve(pod), transaction),
                // The full pass tries again.
                Err(error) => tracing::warn!(%error, %pod, "volumes cannot be reserved"),
            }
        }
    }

    /// Writes why pods wait, as many as one transaction takes.
    fn tell_reasons(&mut self, view: &View) {
        self.tells_at = self.now() + REASONS_PAUSE;
        let mut batch = Batch::new(self.term);
        for _ in 0..PLACEMENTS_PER_PROPOSAL {
            let Some(placement) = batch.has_room().then(|| self.untold.next()).flatten() else {
                break;
            };
            self.join(&mut batch, placement, view);
        }
        if !batch.placed.is_empty() {
            self.propose(Purpose::Place(batch.placed), batch.transaction);
        }
    }

    fn join(&mut self, batch: &mut Batch, placement: Placement, view: &View) {
        match batch.join(placement, view, &self.owner.world) {
            Joined::Yes => {}
            Joined::Needless(note) => self.events.note(SCHEDULER, note),
            Joined::Void(placement) => self.take_back(&placement),
            Joined::Unwritable(placement, error) => {
                tracing::warn!(%error, pod = %placement.key, "a placement cannot be written");
                self.take_back(&placement);
            }
        }
    }

    /// Proposes as many placements as one transaction takes. It belongs to one trace, so those that
    /// it places do too.
    fn propose_placements(&mut self, view: &View) {
        let mut batch = Batch::new(self.term);
        let mut trace: Option<Arc<str>> = None;
        while let Some(placement) = self.placements.pop_front() {
            let work = (SCHEDULING, placement.key.clone());
            let own = self.traces.get(&work).cloned().unwrap_or_default();
            if !batch.has_room() || trace.as_ref().is_some_and(|trace| *trace != own) {
                self.placements.push_front(placement);
                break;
            }
            self.traces.remove(&work);
            trace = Some(own);
            self.join(&mut batch, placement, view);
        }
        let Some(first) = batch.placed.first() else {
            return;
        };
        let pod = &first.placement.key;
        let span =
            tracing::info_span!("place", %pod, pods = batch.placed.len(), term = self.term.0);
        if let Some(trace) = trace {
            trace::adopt(&span, &trace);
        }
        let _entered = span.enter();
        self.propose(Purpose::Place(batch.placed), batch.transaction);
    }

    /// A binding was not written.
    fn take_back(&mut self, placement: &Placement) {
        if placement.node.is_ok() {
            self.scheduling.refused(&placement.key, &placement.uid);
        }
    }

    fn placements_ended(&mut self, placed: Vec<Placed>, result: &Result<Outcome, ProposeError>) {
        match result {
            Ok(Outcome::Committed { .. }) => placed
                .into_iter()
                .for_each(|placed| self.events.note(SCHEDULER, placed.note)),
            // One of them was overtaken: the others are still good, unless they were overtaken too.
            Ok(Outcome::Refused(Refusal::Precondition { key, .. })) => {
                for Placed { placement, .. } in placed.into_iter().rev() {
                    if placement.node.is_err() {
                        self.untold.add(placement);
                    } else if placement.key == *key {
                        self.take_back(&placement);
                    } else {
                        self.placements.push_front(placement);
                    }
                }
            }
            // They may be written yet, and take their room then: the same is asked for until it is
            // known.
            Err(ProposeError::Indeterminate(_)) => {
                for Placed { placement, .. } in placed.into_iter().rev() {
                    match placement.node {
                        Ok(_) => self.placements.push_front(placement),
                        Err(_) => self.untold.add(placement),
                    }
                }
            }
            Ok(Outcome::Refused(_)) | Err(_) => placed
                .iter()
                .for_each(|placed| self.take_back(&placed.placement)),
        }
    }

    /// `parent` is the trace of the change that woke the key; it may be empty.
    fn reconcile_span(&self, work: &Work, parent: &str) -> tracing::Span {
        let name = self.owner.controllers[work.0].name();
        let span =
            tracing::info_span!("reconcile", controller = name, key = %work.1, term = self.term.0);
        trace::adopt(&span, parent);
        spans::rename(&span, format_args!("reconcile {name}"));
        span
    }

    fn propose(&mut self, purpose: Purpose, mut transaction: Transaction) {
        transaction.trace = trace::current().unwrap_or_default();
        let bytes = crate::transaction::bytes(&transaction);
        let in_flight = self.bytes_in_flight.clone();
        in_flight.fetch_add(bytes, Ordering::Relaxed);
        let replica = self.owner.replica.clone();
        self.proposals.spawn(async move {
            let result = replica.propose(transaction).await;
            in_flight.fetch_sub(bytes, Ordering::Relaxed);
            (purpose, result)
        });
    }

    fn ended(&mut self, proposed: Result<Proposed, tokio::task::JoinError>) {
        let (purpose, result) = match proposed {
            Ok(proposed) => proposed,
            Err(error) => {
                // Only a panic inside the replica's own code comes here; it ends the process
                // elsewhere.
                tracing::error!(%error, "a proposal's task died");
                return;
            }
        };
        match purpose {
            Purpose::Aside => {}
            Purpose::Reserve(_) if matches!(result, Ok(Outcome::Committed { .. })) => {}
            Purpose::Reserve(pod) => self.scheduling.unreserved(&pod),
            Purpose::Allocate(transaction, events) => {
                self.allocation_ended(*transaction, events, &result)
            }
            Purpose::Preempt(pod, events) => match result {
                Ok(Outcome::Committed { .. }) => self.events.note_all(SCHEDULER, events),
                _ => self.scheduling.preemption_failed(&pod),
            },
            Purpose::Refusal(work) => self.turn(work, Turn::Refused, None, "failed"),
            Purpose::Events => self.ceiling.ended(),
            Purpose::Place(placed) => self.placements_ended(placed, &result),
            Purpose::Settle(pods) if result.is_ok() => self.withdraw(pods),
            Purpose::Settle(pods) => self.settle(pods),
            Purpose::Key(work, look_again, events, prebound) => {
                if matches!(result, Ok(Outcome::Committed { .. })) {
                    let name = self.owner.controllers[work.0].name();
                    self.events.note_all(name, events);
                }
                self.prebound_ended(prebound, &result);
                self.key_ended(work, look_again, result);
            }
        }
    }

    fn key_ended(
        &mut self,
        work: Work,
        look_again: Option<Duration>,
        result: Result<Outcome, ProposeError>,
    ) {
        for due in self.echoes.release(&work, &result) {
            self.queue.wake_at(work.clone(), self.now(), due);
        }
        match result {
            Ok(Outcome::Committed { .. }) => self.turn(work, Turn::Done, look_again, "done"),
            Ok(Outcome::Refused(Refusal::Precondition { .. })) => {
                self.turn(work, Turn::Overtaken, None, "conflict")
            }
            Ok(Outcome::Refused(Refusal::Fenced { .. })) => {
                self.turn(work, Turn::Failed, None, "fenced")
            }
            Ok(Outcome::Refused(refusal @ (Refusal::Malformed(_) | Refusal::Repeated(_)))) => {
                tracing::error!(%refusal, key = %work.1, "a plan was refused as invalid");
                self.turn(work, Turn::Failed, None, "failed");
            }
            Err(error) => {
                tracing::warn!(%error, key = %work.1, "a plan's proposal failed");
                self.turn(work, Turn::Failed, None, "failed");
            }
        }
    }

    /// Forgets history older than it is kept.
    fn compact(&mut self) {
        let now = self.now();
        self.past
            .push_back((now, self.owner.replica.view().revision()));
        let mut target = None;
        while let Some((at, revision)) = self.past.front()
            && now.saturating_sub(*at) >= self.owner.history_kept
        {
            target = Some(*revision);
            self.past.pop_front();
        }
        let Some(target) = target else { return };
        let replica = self.owner.replica.clone();
        self.proposals
            .spawn(async move { (Purpose::Aside, compact(&*replica, target).await) });
    }
}

/// Writes that concern no controller would wake the loop's thread for each batch.
async fn next_changes(
    watch: &mut Watch,
    idle_turns: usize,
) -> Result<Vec<Arc<ChangeSet>>, WatchEnd> {
    if idle_turns < IDLE_TURNS {
        watch.next().await
    } else {
        leader::coalesced_changes(watch).await
    }
}

/// Whether the store failed a write that is tried again at once. A key backs off by itself.
fn needs_pause((purpose, result): &Proposed) -> bool {
    result.is_err()
        && !matches!(
            purpose,
            Purpose::Key(..) | Purpose::Refusal(_) | Purpose::Aside
        )
}

/// Notes the trace that woke a key. Most writes have none: then nothing is kept.
fn remember(traces: &mut HashMap<Work, Arc<str>>, work: &Work, trace: &Arc<str>) {
    if !trace.is_empty() && traces.len() < TRACES {
        traces.insert(work.clone(), trace.clone());
    }
}

/// Compacts in steps until `target` is reached.
async fn compact(replica: &dyn Replica, target: Revision) -> Result<Outcome, ProposeError> {
    loop {
        let before = replica.view().compacted();
        let outcome = replica.submit(Command::Compact(target)).await?;
        let reached = replica.view().compacted();
        if reached >= target || reached == before {
            return Ok(outcome);
        }
    }
}

#[cfg(test)]
mod tests;
