//! One term of a primary. All its work is one future, so nothing answers a leg after it has ended.

mod checkpoint;
mod comparison;
mod intent;
mod leg;
mod link;
mod peer;
mod resumption;
mod resync;
mod scrub;
mod state;

use crate::control::Device;
use crate::disk::{Files, Promotion};
use crate::kernel::Array;
use crate::lease::Lease;
use crate::limits::{CHECKPOINT_PERIOD, TICK};
use crate::node::Context;
use crate::seeded::Bug;
use crate::shared::TermStatus;
use crate::wire::Request;
use futures::future::{pending, select_all};
use futures::{FutureExt as _, StreamExt as _, stream::FuturesUnordered};
use pontoon_replication::internal::Node;
use state::State;
use std::cell::{OnceCell, RefCell};
use std::io;
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::Notify;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

/// Why a term has ended by force.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TermError {
    #[error("the cluster has ended this node's term as the primary")]
    Deposed,
    #[error("the replica on {0} did not answer, and no server dropped it in time")]
    LeaseExpired(Node),
    #[error("its process did not renew its lease in time")]
    Late,
    #[error("its disk or kernel fails: {0}")]
    Local(#[from] io::Error),
    #[error("its disk does not answer")]
    Stalled,
    #[error("its process was told to end")]
    Dismissed,
    #[error("its agent was gone, and no container had the volume")]
    Abandoned,
}

struct Term<'a> {
    context: &'a Context,
    lease: &'a Arc<Lease>,
    array: OnceCell<Arc<Array>>,
    state: RefCell<State>,
    changed: Notify,
}

/// Succeeds after a clean stop. The caller must dismantle the devices in either case.
pub(crate) async fn serve(
    context: &Context,
    promotion: Promotion,
    lease: &Arc<Lease>,
) -> Result<(), TermError> {
    let (number, bytes) = (promotion.config.term, promotion.config.bytes);
    let is_unclean = promotion.clean.is_none();
    let padding = context.disk.run(Files::pad).await?;
    let term = &Term {
        context,
        lease,
        array: OnceCell::new(),
        state: RefCell::new(State::new(promotion, context.timing, Instant::now())),
        changed: Notify::new(),
    };
    let pairs = (0..term.state.borrow().peers.len()).map(|_| UnixStream::pair());
    let (ours, kernels): (Vec<_>, Vec<_>) = pairs.collect::<io::Result<_>>()?;
    let legs = ours
        .into_iter()
        .enumerate()
        .map(|(leg, socket)| leg::serve(term, leg, socket).boxed_local());
    let mut legs = select_all(legs);
    let owner = context.owner.clone();
    let assembly = spawn_blocking(move || {
        let array = Array::assemble(owner, number, (bytes, padding), kernels)?;
        io::Result::Ok((array.add_bitmap(bytes, padding)?, array))
    });
    let assembled = tokio::select! {
        assembled = assembly => assembled,
        (ended, ..) = &mut legs => return ended,
    };
    let (location, array) = assembled.map_err(io::Error::from)??;
    let (fence, shared) = (array.fence(), context.disk.shared.clone());
    lease.enforce(move || {
        // The thread that hangs may have the lock. The agent logs the error.
        if let Err(error) = fence()
            && let Some(mut shared) = shared.try_lock()
        {
            shared.fence_error = Some(error.to_string());
        }
    })?;
    term.array.get_or_init(|| Arc::new(array));
    term.update(|state| state.assembled(location, Instant::now()));
    let mut tasks = FuturesUnordered::from_iter(legs.into_inner());
    tasks.extend((0..tasks.len()).map(|leg| peer::keep(term, leg).boxed_local()));
    tasks.extend([
        term.follow_config().boxed_local(),
        term.watch().boxed_local(),
        checkpoint::keep(term).boxed_local(),
        term.watch_agent().boxed_local(),
        term.watch_schedulers().boxed_local(),
        scrub::keep(term, is_unclean).boxed_local(),
    ]);
    tasks.select_next_some().await
}

impl Term<'_> {
    /// Changes the state, draws the conclusions, and wakes all that wait.
    fn update<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let (mut state, now) = (self.state.borrow_mut(), Instant::now());
        let result = change(&mut state);
        state.settle(now);
        self.publish_bitmap(&mut state);
        self.lease.renew(state.lease_end().map(|it| it.0));
        let array = self.array.get().filter(|_| state.is_offered);
        let device = array.map(|it| Device {
            path: it.path(),
            bytes: state.bytes,
        });
        self.context.disk.shared.lock().term = Some(TermStatus {
            lease: Some(self.lease.clone()),
            ..state.status(device, now)
        });
        self.changed.notify_waiters();
        result
    }

    /// Each disk does its work in order, so nobody has to wait for this. An error becomes its fault.
    fn publish_bitmap(&self, state: &mut State) {
        let version = state.intent.version;
        if std::mem::replace(&mut state.stored_bitmap, version) != version {
            let bitmap = state.intent.bitmap();
            drop(self.context.disk.run(move |it| it.store_bitmap(bitmap)));
        }
        for peer in &mut state.peers {
            if let Some(link) = peer.link_without_bitmap(version) {
                let json = serde_json::to_vec(&state.intent.bitmap()).expect("it has no map");
                drop(link.call(Request::Bitmap(json.into())));
            }
        }
    }

    async fn until<T>(&self, look: impl Fn(&State) -> Option<T>) -> T {
        loop {
            if let Some(found) = look(&self.state.borrow()) {
                return found;
            }
            self.changed.notified().await;
        }
    }

    /// The wait for Raft: returns when a request may succeed without the replica of a leg.
    async fn excused(&self, leg: usize) {
        let is_excused = |state: &State| !state.requires(leg) || Bug::EarlyDrop.is_selected();
        self.until(|state| is_excused(state).then_some(())).await;
    }

    /// Ends the term after an error, and never returns then.
    async fn or_end<T>(&self, result: io::Result<T>) -> T {
        match result {
            Ok(value) => value,
            Err(error) => {
                self.state.borrow_mut().failure.get_or_insert(error);
                pending().await
            }
        }
    }

    fn array(&self) -> io::Result<&Arc<Array>> {
        Ok(self.array.get().ok_or(io::ErrorKind::NotConnected)?)
    }

    async fn with_array<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Array) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let array = self.array()?.clone();
        spawn_blocking(move || work(&array)).await?
    }

    /// A config takes effect when the disk has it, so that a restored cluster can learn of it.
    async fn follow_config(&self) -> Result<(), TermError> {
        let mut orders = self.context.orders.subscribe();
        loop {
            let config = orders.borrow_and_update().config.clone();
            // The config that ends the term is synced after the pods have ended.
            let mut trial = self.state.borrow().membership.clone();
            trial.follow(&config).map_err(|_| TermError::Deposed)?;
            let (copy, has_successor) = (config.clone(), self.state.borrow().has_successor());
            let step = move |files: &mut Files| {
                // Without a successor, the open file is the only source for a resync.
                if has_successor {
                    files.require_image()?;
                }
                files.measure()?;
                files.accept(copy)
            };
            self.context.disk.run(step).await?;
            self.update(|state| state.follow(&config))
                .map_err(|_| TermError::Deposed)?;
            drop(timeout(CHECKPOINT_PERIOD, orders.changed()).await);
        }
    }

    /// Without its agent, a node starts no container. So once the last has ended, another node is better.
    async fn watch_agent(&self) -> Result<(), TermError> {
        let timing = self.context.timing;
        let is_gone = || self.context.disk.shared.lock().polled.elapsed() > timing.expiry;
        loop {
            sleep(timing.silence).await;
            let has_successor = self.state.borrow().has_successor();
            if has_successor
                && is_gone()
                && !self.with_array(|it| Ok(it.has_users())).await?
                && is_gone()
            {
                return Err(TermError::Abandoned);
            }
        }
    }

    /// It has a task of its own, because a change of the scheduler holds its attribute for long.
    async fn watch_schedulers(&self) -> Result<(), TermError> {
        loop {
            self.with_array(Array::heed_schedulers).await?;
            sleep(TICK).await;
        }
    }

    /// Does what is due by time. It waits for nothing else.
    async fn watch(&self) -> Result<(), TermError> {
        let (timing, array) = (self.context.timing, self.array()?);
        loop {
            self.update(|state| state.tick(Instant::now()))?;
            if self.lease.has_expired(Instant::now()) {
                return Err(TermError::Late);
            }
            array.check_members()?;
            array.resume();
            let busy_since = self.context.disk.shared.lock().busy_since;
            // Without a successor, a slow disk is better than none.
            let has_successor = self.state.borrow().has_successor();
            if has_successor && busy_since.is_some_and(|it| it.elapsed() > timing.stall) {
                return Err(TermError::Stalled);
            }
            if self
                .context
                .dismissed
                .get()
                .is_some_and(|it| it.elapsed() > timing.silence)
            {
                return Err(TermError::Dismissed);
            }
            sleep(TICK).await;
        }
    }
}
