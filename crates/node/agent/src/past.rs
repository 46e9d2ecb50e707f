//! What the node remembers: the logs of pods that are gone, and a day of usage.
//!
//! Both are filed under the uid of the pod's namespace, which a server tells. Nothing is kept of a
//! pod that no server has told of. A hollow node keeps nothing.

mod cursor;
mod history;
mod kept_logs;
pub(crate) mod search;

use crate::context::Context;
use crate::driver::Driver;
use crate::limits::{
    HISTORY_SAVE_BYTES_PER_SECOND, HISTORY_SAVE_PERIODS, ORIGINS_PAUSE, ORIGINS_WAIT,
    SEARCH_THREADS_COUNT, USAGE_PERIOD,
};
use crate::machine;
use crate::pods::Pods;
use crate::usage::claims;
use crate::view::Stage;
use history::{Amounts, History};
use kept_logs::KeptLogs;
use parking_lot::Mutex;
use pontoon_types::usage::kept::{self, Index, Origin};
use pontoon_types::usage::{Report, Usage};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, Semaphore};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

pub(crate) struct Past {
    pub(crate) logs: KeptLogs,
    pub(crate) history: History,
    /// Wakes the task that asks for origins.
    pub(crate) pod_came: Notify,
    /// A search holds one while it reads, and none while it waits for its reader.
    pub(crate) reading: Semaphore,
    /// The gateway's requests since the last measurement, by series.
    requests: Mutex<BTreeMap<String, u64>>,
}

impl Past {
    /// It touches no file.
    pub(crate) fn new(directory: &Path, kept_logs_bytes: u64) -> Arc<Self> {
        Arc::new(Self {
            logs: KeptLogs::new(directory.join("kept-logs"), kept_logs_bytes),
            history: History::new(directory.join("usage")),
            pod_came: Notify::new(),
            reading: Semaphore::new(SEARCH_THREADS_COUNT),
            requests: Mutex::default(),
        })
    }

    pub(crate) fn count_requests(&self, counts: Vec<(pontoon_routes::Target, u64)>) {
        let mut requests = self.requests.lock();
        for (target, count) in counts {
            let series = kept::service_key(&target.namespace, &target.service);
            *requests.entry(series).or_default() += count;
        }
    }

    pub(crate) fn index(&self) -> Index {
        let mut keys = self.history.keys();
        for origin in self.logs.origins().values() {
            keys.extend(origin.keys());
        }
        Index::of(&keys)
    }
}

impl Context {
    /// Works on the files of the past. A failure is logged, and holds up no pod.
    pub(crate) async fn with_past(
        &self,
        work: impl FnOnce(&Past) -> io::Result<()> + Send + 'static,
    ) {
        if !self.default_runtime().uses_files() {
            return;
        }
        let past = Arc::clone(&self.past);
        let done = tokio::task::spawn_blocking(move || work(&past)).await;
        if let Err(error) = done.unwrap_or_else(|panicked| Err(panicked.into())) {
            tracing::warn!(%error, "some logs or usage of the past could not be kept");
        }
    }
}

/// Call it before a pod is driven.
pub(crate) async fn load(context: &Context) {
    context.with_past(|past| past.logs.load()).await;
    context.with_past(|past| past.history.load()).await;
}

pub(crate) fn start(pods: &Arc<Pods>, tasks: &mut JoinSet<()>) {
    if pods.context().default_runtime().uses_files() {
        tasks.spawn(crate::usage::watch_node(Arc::clone(pods)));
        tasks.spawn(follow_origins(Arc::clone(pods)));
        tasks.spawn(save_history(Arc::clone(pods)));
    }
}

async fn save_history(pods: Arc<Pods>) {
    let (context, [shortest, longest]) = (pods.context(), HISTORY_SAVE_PERIODS);
    loop {
        let seconds = context.past.history.bytes() / HISTORY_SAVE_BYTES_PER_SECOND;
        sleep(Duration::from_secs(seconds).clamp(shortest, longest)).await;
        context.with_past(|past| past.history.save()).await;
    }
}

async fn follow_origins(pods: Arc<Pods>) {
    let context = pods.context();
    loop {
        learn_origins(&pods).await;
        let all = Arc::clone(&pods);
        let tidy = move |past: &Past| past.logs.tidy(|uid| all.view(uid).is_some());
        context.with_past(tidy).await;
        sleep(ORIGINS_PAUSE).await;
        let _ = timeout(USAGE_PERIOD, context.past.pod_came.notified()).await;
    }
}

/// Asks a server about the pods that are new or have other labels.
pub(crate) async fn learn_origins(pods: &Pods) {
    let context = pods.context();
    let mut asked = Vec::new();
    for stage in [Stage::Live, Stage::Ending, Stage::AtRest] {
        for driver in pods.drivers(stage).iter().filter(|it| !has_origin(it)) {
            let pod = driver.view.pod.clone();
            asked.push([pod.namespace, pod.name, pod.uid]);
        }
    }
    if asked.is_empty() {
        return;
    }
    let told = context.tell::<BTreeMap<String, Origin>>(kept::ORIGINS_TOPIC, &asked);
    // Without an answer, the next round asks again.
    if let Ok(Ok(origins)) = timeout(ORIGINS_WAIT, Box::pin(told)).await {
        context.with_past(|past| past.logs.register(origins)).await;
    }
}

fn has_origin(driver: &Driver) -> bool {
    let pod = driver.snapshot().pod;
    let origin = driver.context.past.logs.origin(&driver.view.pod.uid);
    origin.is_some_and(|it| it.labels.iter().eq(pod.metadata.labels.iter().flatten()))
}

/// Adds one measurement of the node to the history.
pub(crate) fn record(pods: &Pods, report: &Report) {
    let context = pods.context();
    let past = &context.past;
    let mut round = BTreeMap::<String, Amounts>::new();
    let node = round.entry(kept::NODE_SERIES.to_owned()).or_default();
    add(node, &report.node);
    node.disk = machine::file_system(&context.directory).bytes.used() as f32;
    for driver in [Stage::Live, Stage::Ending]
        .map(|it| pods.drivers(it))
        .concat()
    {
        let uid = &driver.view.pod.uid;
        let (Some(origin), Some(containers)) = (past.logs.origin(uid), report.pods.get(uid)) else {
            continue;
        };
        // A ReplicaSet's series would repeat that of its Deployment.
        let keys = origin
            .object_keys()
            .filter(|it| !it.contains("/ReplicaSet/"));
        for key in keys.collect::<BTreeSet<_>>() {
            let sum = round.entry(key).or_default();
            containers.values().for_each(|usage| add(sum, usage));
        }
        for (claim, bytes) in claims::used_bytes(&driver) {
            let claim = format!("PersistentVolumeClaim/{claim}");
            let key = kept::key(&origin.namespace_uid, &claim);
            round.entry(key).or_default().disk = bytes as f32;
        }
    }
    let seconds = report.window_millis.max(1) as f32 / 1e3;
    let requests = std::mem::take(&mut *past.requests.lock());
    for (key, count) in requests {
        round.entry(key).or_default().requests = count as f32 / seconds;
    }
    past.history.add(report.at.as_second(), round);
}

fn add(sum: &mut Amounts, usage: &Usage) {
    sum.cores += usage.nanocores as f32 / 1e9;
    sum.memory += usage.bytes as f32;
}
