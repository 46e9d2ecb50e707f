//! Keeps pods within their limits on disks, and the node out of pressure.
//!
//! This measures and acts; `lifecycle::eviction` decides. Memory has a loop of its own, so that it
//! never waits for a walk through large directories.

use crate::context::Context;
use crate::driver::Driver;
use crate::limits::{
    EVICTION_WAIT, MEMORY_LOOK_PERIOD, PRESSURE_TRANSITION, VOLUME_LOOK_PERIOD, VOLUME_LOOK_SHARE,
};
use crate::machine::{self, Stock};
use crate::node::Reserve;
use crate::pods::Pods;
use crate::view::Stage;
use crate::{metrics, usage};
use parking_lot::Mutex;
use pontoon_lifecycle::eviction::{Level, Resource, Signal, Thresholds, storage};
use pontoon_lifecycle::{Input, limits::GRACE_MIN};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::task::JoinSet;

mod disks;

/// How a node protects itself from its pods.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Housekeeping {
    /// How often disks and the files of pods are measured.
    pub period: Duration,
    /// Below these, pods are evicted.
    pub thresholds: Thresholds,
    /// How long a condition of pressure outlasts the shortage.
    pub transition: Duration,
    /// What pods do not get, in place of [`Config::reserve`](crate::Config::reserve).
    pub reserve: Option<Reserve>,
    /// Processes and threads that pods do not get.
    pub reserved_pids: u64,
    /// The most processes and threads of one pod; 0 for no limit. `None` is a share of the node's.
    pub pod_pids: Option<u64>,
}

impl Default for Housekeeping {
    fn default() -> Self {
        Self {
            period: VOLUME_LOOK_PERIOD,
            thresholds: Thresholds::default(),
            transition: PRESSURE_TRANSITION,
            reserve: None,
            reserved_pids: 0,
            pod_pids: None,
        }
    }
}

/// What the node is short of.
#[derive(Default)]
pub(crate) struct Pressure {
    /// The monotonic time at which each shortage ended; `None` while it lasts.
    ended: Mutex<BTreeMap<Resource, Option<Duration>>>,
    /// Tells the session of a new one at once, so that an evicted pod's successor goes elsewhere.
    pub(crate) began: Notify,
}

impl Context {
    pub(crate) fn is_short_of(&self, resource: Resource) -> bool {
        let (now, settings) = (self.world.clock().monotonic(), &self.options.housekeeping);
        let ended = self.pressure.ended.lock().get(&resource).copied();
        ended.is_some_and(|ended| {
            ended.is_none_or(|at| now.saturating_sub(at) < settings.transition)
        })
    }

    fn level(&self, signal: Signal, stock: Stock) -> Level {
        self.options
            .housekeeping
            .thresholds
            .level(signal, stock.capacity, stock.available)
    }

    fn note_pressure(&self, resource: Resource, shortage: Option<&Level>) {
        let mut all = self.pressure.ended.lock();
        if let Some(Level {
            available,
            threshold,
            ..
        }) = shortage
        {
            if all.insert(resource, None) != Some(None) {
                tracing::warn!(
                    resource = resource.name(),
                    available,
                    threshold,
                    "the node is under pressure"
                );
                self.pressure.began.notify_one();
            }
        } else if let Some(ended) = all.get_mut(&resource) {
            ended.get_or_insert(self.world.clock().monotonic());
        }
    }
}

/// Starts the loops. A hollow node has none.
pub(crate) fn start(pods: &Arc<Pods>, tasks: &mut JoinSet<()>) {
    if pods.context().default_runtime().uses_files() {
        pods.context().trash.empty();
        tasks.spawn(guard_memory_and_pids(Arc::clone(pods)));
        tasks.spawn(disks::Disks::new(Arc::clone(pods)).guard());
        tasks.spawn(hold_limits(Arc::clone(pods)));
    }
}

/// Waits for the next round of a loop whose last measurement took this long.
async fn rest(context: &Context, took: Duration) {
    let period = context.options.housekeeping.period;
    tokio::time::sleep(period.max(took * VOLUME_LOOK_SHARE)).await;
}

async fn hold_limits(pods: Arc<Pods>) {
    let clock = pods.context().world.clock();
    loop {
        let began = clock.monotonic();
        for driver in pods.drivers(Stage::Live) {
            driver.limit_disk_io();
            let pod = driver.snapshot().pod;
            if storage::is_limited(&pod)
                && let Some(message) = driver.written().await.excess(&pod)
            {
                metrics::evicted("limit");
                pods.tell(&driver.view.pod.uid, Input::Evict { message })
                    .await;
            }
        }
        rest(pods.context(), clock.monotonic().saturating_sub(began)).await;
    }
}

async fn guard_memory_and_pids(pods: Arc<Pods>) {
    let context = pods.context();
    let (settings, node) = (&context.options.housekeeping, &context.capacity);
    let bytes = |amount: i64| u64::try_from(amount).unwrap_or(0);
    loop {
        relieve(
            &pods,
            Signal::MEMORY,
            machine::memory(),
            bytes(node.memory_bytes),
            bytes(node.reserve.memory_bytes),
        )
        .await;
        let pids = machine::pids();
        relieve(
            &pods,
            Signal::PIDS,
            pids,
            pids.capacity,
            settings.reserved_pids,
        )
        .await;
        tokio::time::sleep(settings.period.min(MEMORY_LOOK_PERIOD)).await;
    }
}

/// Evicts a pod if the machine is short of memory or pids, or if pods take of what is `reserved`.
async fn relieve(pods: &Pods, signal: Signal, stock: Stock, capacity: u64, reserved: u64) {
    let machine = pods.context().level(signal, stock);
    let resource = machine.resource;
    let mut uses = Vec::new();
    // Pods cannot have taken the reserve while as much is free.
    if machine.is_short() || capacity.saturating_sub(stock.used()) < reserved {
        for driver in [Stage::Live, Stage::Ending]
            .map(|it| pods.drivers(it))
            .concat()
        {
            let (_, samples) = usage::measure(pods, Arc::clone(&driver.view))
                .await
                .unwrap_or_default();
            let used = samples.iter().map(|(_, _, it)| {
                if resource == Resource::Pids {
                    it.pids
                } else {
                    it.bytes
                }
            });
            uses.push((driver, used.sum::<u64>()));
        }
    }
    let available = capacity.saturating_sub(uses.iter().map(|(_, used)| used).sum());
    let left_by_pods = Level {
        resource,
        available,
        threshold: reserved,
    };
    let shortage = [machine, left_by_pods].into_iter().find(Level::is_short);
    pods.context().note_pressure(resource, shortage.as_ref());
    if let Some(level) = shortage
        && let Some(victim) = evict(pods, level, uses).await
    {
        await_rest(&victim).await;
    }
}

/// Ends one pod. One that is being deleted may be chosen too, and loses the rest of its grace.
async fn evict(
    pods: &Pods,
    level: Level,
    mut uses: Vec<(Arc<Driver>, u64)>,
) -> Option<Arc<Driver>> {
    // One that cannot be killed must not be chosen for ever.
    uses.retain(|(driver, _)| !driver.view.kept.lock().evicted);
    let objects: Vec<_> = uses
        .iter()
        .map(|(driver, used)| (driver.snapshot().pod, *used))
        .collect();
    let (index, message) = level.victim(objects.iter().map(|(pod, used)| (&**pod, *used)))?;
    let (victim, _) = uses.swap_remove(index);
    victim.view.kept.lock().evicted = true;
    let pod = &victim.view.pod;
    tracing::warn!(
        namespace = pod.namespace,
        pod = pod.name,
        why = message,
        "a pod is evicted"
    );
    metrics::evicted(level.resource.name());
    pods.tell(
        &pod.uid,
        Input::Fail {
            reason: "Evicted",
            message,
            grace: GRACE_MIN,
        },
    )
    .await;
    Some(victim)
}

/// Waits until an evicted pod has given back what it had, so that no second one goes in vain.
async fn await_rest(victim: &Driver) {
    let mut stage = victim.view.stage.subscribe();
    let rests = stage.wait_for(|stage| *stage == Stage::AtRest);
    if tokio::time::timeout(EVICTION_WAIT, rests).await.is_err() {
        tracing::warn!(
            pod = victim.view.pod.name,
            "an evicted pod has not ended yet"
        );
    }
}
