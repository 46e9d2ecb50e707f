//! Compares wishes with Secrets, begins attempts, and tells each object its state.

use crate::certificate::{self, Life};
use crate::limits::{ORDERS_COUNT, PASS_PERIOD, PAUSE};
use crate::order::Attempt;
use crate::progress::{self, Progress};
use crate::secret::{self, meta};
use crate::wishes::{Wish, Wishes};
use crate::{AUTHORITY, Store, proof};
use jiff::Timestamp;
use pontoon_world::World;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::{Id, JoinError, JoinSet};

const FAILING: &str = "pontoon_acme_certificates_failing";

/// What all attempts share.
pub(crate) struct Context {
    pub(crate) store: Box<dyn Store>,
    pub(crate) world: World,
    /// Held while an account is made, so that there is one.
    pub(crate) registering: tokio::sync::Mutex<()>,
}

/// Gets and renews certificates. Its attempts end when it is dropped.
pub struct Driver {
    context: Arc<Context>,
    tasks: JoinSet<()>,
    /// The id of its wish, by task.
    ids: HashMap<Id, String>,
    /// The hosts of each attempt that runs, by the id of its wish.
    running: HashMap<String, BTreeSet<String>>,
    failing: u32,
}

/// What a pass has found so far.
struct Pass {
    now: Timestamp,
    next: Timestamp,
    begun: Vec<Attempt>,
    failing: u32,
}

impl Driver {
    /// It does nothing before its first step.
    pub fn new(store: Box<dyn Store>, world: World) -> Self {
        let registering = tokio::sync::Mutex::new(());
        Self {
            context: Arc::new(Context {
                store,
                world,
                registering,
            }),
            tasks: JoinSet::new(),
            ids: HashMap::new(),
            running: HashMap::new(),
            failing: 0,
        }
    }

    /// Makes one pass. Gives the shortest and the longest time until the next.
    pub async fn step(&mut self) -> (Duration, Duration) {
        while let Some(ended) = self.tasks.try_join_next_with_id() {
            self.forget(ended);
        }
        let began = self.context.world.clock().monotonic();
        let next = self.pass().await;
        let clock = self.context.world.clock();
        // A pass reads all certificates. The pause keeps its share of a core small.
        let pause = ((clock.monotonic() - began) * 4).clamp(PAUSE, PAUSE * 25);
        let wait = next.duration_since(clock.now()).try_into();
        (pause, PASS_PERIOD.min(wait.unwrap_or_default()))
    }

    /// Waits until an attempt has ended or the store has changed. Safe to cancel.
    pub async fn changed(&mut self) {
        tokio::select! {
            Some(ended) = self.tasks.join_next_with_id() => self.forget(ended),
            () = self.context.store.changed() => {}
        }
    }

    fn forget(&mut self, ended: Result<(Id, ()), JoinError>) {
        let task = ended.map_or_else(|panic| panic.id(), |(task, ())| task);
        let wish = self.ids.remove(&task).unwrap_or_default();
        self.running.remove(&wish);
    }

    /// Gives the time at which something is due.
    async fn pass(&mut self) -> Timestamp {
        let context = self.context.clone();
        let store = &*context.store;
        let mut askers = store.askers();
        askers.sort_by(|a, b| meta(a, "creationTimestamp").cmp(meta(b, "creationTimestamp")));
        let Wishes {
            wanted, mut lines, ..
        } = Wishes::of(
            &askers,
            &store.labelled(AUTHORITY),
            store.has_cert_manager(),
            |asker, host| store.refusal(asker, host),
        );
        let failing = lines.iter().flatten().map(|_| 1).sum();
        let mut pass = Pass {
            now: context.world.now(),
            next: Timestamp::MAX,
            begun: Vec::new(),
            failing,
        };
        for wish in wanted.into_values() {
            let (secret, positions) = (wish.secret.clone(), wish.askers.clone());
            let state = self.tend(wish, &mut pass).await;
            pass.failing += u32::from(state.is_err());
            let (Ok(state) | Err(state)) = state;
            for position in positions {
                lines[position].push(format!("Certificate {secret} {state}."));
            }
            tokio::task::yield_now().await;
        }
        // Before attempts start, because they may use the names of old challenges.
        self.sweep(pass.now).await;
        for attempt in pass.begun {
            let id = attempt.wish.id();
            let task = self.tasks.spawn(async move {
                if let Err(error) = Box::pin(attempt.run()).await {
                    tracing::warn!(%error, "the end of an ACME attempt cannot be stored");
                }
            });
            self.ids.insert(task.id(), id);
        }
        for (asker, lines) in askers.into_iter().zip(lines) {
            if let Err(error) = store.tell(asker, lines.join("\n")).await {
                tracing::debug!(%error, "the state of certificates is told in the next pass");
            }
        }
        self.count(pass.failing);
        pass.next
    }

    /// Begins an attempt if one is due. Gives the state in words, as an error if somebody must look.
    async fn tend(&mut self, wish: Wish, pass: &mut Pass) -> Result<String, String> {
        let store = &*self.context.store;
        let object = certificate::secret_of(store, &wish)
            .map_err(|why| format!("is not ordered: {}", why.0))?;
        let state = match certificate::held(&object, &wish) {
            Some(Life { renewal, end }) if pass.now < renewal => {
                pass.next = pass.next.min(renewal);
                return Ok(format!(
                    "is valid until {end}, and will be renewed at {renewal}"
                ));
            }
            Some(Life { end, .. }) if pass.now < end => format!("expires at {end}"),
            Some(Life { end, .. }) => format!("expired at {end}"),
            None => "is not issued yet".to_owned(),
        };
        if !self.running.contains_key(&wish.id()) {
            let mut progress = Progress::load(store, &wish);
            if let Some((until, why)) = progress.wait(pass.now) {
                pass.next = pass.next.min(until);
                return Err(format!("{state}: {why}. The next attempt is at {until:.0}"));
            }
            let is_free = self
                .running
                .values()
                .all(|hosts| hosts.is_disjoint(&wish.hosts));
            if is_free && self.running.len() < ORDERS_COUNT {
                progress.begin(pass.now);
                progress
                    .save(store, &wish)
                    .await
                    .map_err(|error| format!("{state}: {error}"))?;
                self.running.insert(wish.id(), wish.hosts.clone());
                pass.begun.push(Attempt {
                    context: self.context.clone(),
                    wish,
                    progress,
                });
            }
        }
        Ok(format!("{state}, and is being ordered"))
    }

    /// Removes challenges whose attempt is over, and progress that limits nothing any more.
    async fn sweep(&self, now: Timestamp) {
        let store = &*self.context.store;
        let mut challenges = store.labelled(proof::LABEL);
        challenges.retain(|object| {
            secret::get(object, proof::ORDER).is_some_and(|id| !self.running.contains_key(&id))
        });
        let mut orders = store.labelled(progress::LABEL);
        orders.retain(|object| Progress::of(object).is_stale(now));
        for object in challenges.into_iter().chain(orders) {
            if let Err(error) = store.remove(object).await {
                tracing::debug!(%error, "a Secret of ACME stays until the next pass");
            }
        }
    }

    fn count(&mut self, failing: u32) {
        if std::mem::replace(&mut self.failing, failing) != failing {
            metrics::describe_gauge!(FAILING, "Certificates that cannot be ordered or renewed.");
            metrics::gauge!(FAILING).set(failing);
        }
    }
}

impl Drop for Driver {
    fn drop(&mut self) {
        self.count(0);
    }
}
