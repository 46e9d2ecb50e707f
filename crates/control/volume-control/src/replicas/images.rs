//! Keeps the container images of a volume's pods on its secondaries. It stores nothing: the next
//! leader asks again before the nodes' holds expire.

use super::workload::Workload;
use crate::limits::{REPLICA_PULL_TURN, REPLICA_PULLED_PODS, REPLICA_PULLS_PER_NODE};
use k8s_openapi::api::core::v1::Pod;
use pontoon_api::pod::all_containers_mut;
use pontoon_identity::places::Holder;
use pontoon_leader::internal::Fenced;
use pontoon_objects::internal::prefetch::{has_images, is_possible_on};
use pontoon_objects::internal::readable;
use pontoon_objects::internal::replication::ReplicatedVolume;
use pontoon_objects::summaries::PodSummary;
use pontoon_state::{Key, Replica as _, View};
use pontoon_successors::internal::limits::{PREFETCH_RENEWAL, PREFETCH_REPLAN};
use pontoon_successors::internal::order;
use pontoon_successors::internal::{PullError, Puller};
use pontoon_wire::internal::node::v1::Assign;
use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::Arc;
use tokio::sync::{Semaphore, watch};
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

/// The images of one pod on one node.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Pull {
    pub(super) node: String,
    pod: Key,
    /// It changes with the pod's images.
    template: u64,
}

/// The last result of each pull that has one.
pub(super) type PullResults = BTreeMap<Pull, Result<(), PullError>>;

pub(super) struct Pulls {
    store: Fenced,
    puller: Arc<dyn Puller>,
    by_volume: BTreeMap<String, BTreeMap<Pull, Job>>,
    permits: BTreeMap<String, Arc<Semaphore>>,
}

struct Job {
    result: watch::Receiver<Option<Result<(), PullError>>>,
    _task: AbortOnDropHandle<()>,
}

pub(super) fn wanted(workload: &Workload<'_>, record: &ReplicatedVolume) -> BTreeSet<Pull> {
    let (config, mut pulls) = (record.config(), BTreeSet::new());
    let pods = workload
        .successors
        .iter()
        .filter(|it| it.1.spec.as_ref().is_some_and(has_images));
    for (pod, _) in pods.take(REPLICA_PULLED_PODS) {
        let template = pod.summary::<PodSummary>().map_or(0, |it| it.template);
        for node in &config.replicas {
            if *node != config.primary && is_possible_on(workload.view, node) {
                pulls.insert(Pull {
                    node: node.clone(),
                    pod: pod.key().clone(),
                    template,
                });
            }
        }
    }
    pulls
}

impl Pulls {
    pub(super) const fn new(store: Fenced, puller: Arc<dyn Puller>) -> Self {
        Self {
            store,
            puller,
            by_volume: BTreeMap::new(),
            permits: BTreeMap::new(),
        }
    }

    pub(super) fn results(&self, volume: &str) -> PullResults {
        let jobs = self.by_volume.get(volume).into_iter().flatten();
        jobs.filter_map(|(pull, job)| Some((pull.clone(), job.result.borrow().clone()?)))
            .collect()
    }

    /// Runs these pulls for a volume, and ends its others.
    pub(super) fn set(&mut self, volume: &str, pulls: BTreeSet<Pull>) {
        let mut earlier = self.by_volume.remove(volume).unwrap_or_default();
        for pull in pulls {
            let job = earlier.remove(&pull).unwrap_or_else(|| self.start(&pull));
            self.by_volume
                .entry(volume.to_owned())
                .or_default()
                .insert(pull, job);
        }
    }

    fn start(&mut self, pull: &Pull) -> Job {
        self.permits.retain(|_, it| Arc::strong_count(it) > 1);
        let permits = self.permits.entry(pull.node.clone());
        let permits = permits.or_insert_with(|| Arc::new(Semaphore::new(REPLICA_PULLS_PER_NODE)));
        let (pull, permits) = (pull.clone(), permits.clone());
        let (store, puller) = (self.store.clone(), self.puller.clone());
        let (sender, result) = watch::channel(None);
        let task = tokio::spawn(async move {
            loop {
                let result = attempt(&store, &*puller, &pull, &permits).await;
                let pause = if result.is_ok() {
                    PREFETCH_RENEWAL
                } else {
                    PREFETCH_REPLAN
                };
                sender.send_replace(Some(result));
                sleep(pause).await;
            }
        });
        Job {
            result,
            _task: AbortOnDropHandle::new(task),
        }
    }
}

async fn attempt(
    store: &Fenced,
    puller: &dyn Puller,
    pull: &Pull,
    permits: &Semaphore,
) -> Result<(), PullError> {
    let pulling = async {
        let pod = message(&store.view(), &pull.pod).ok_or(PullError::PodGone)?;
        let holder = Holder::namespace(&pull.pod.namespace);
        puller.pull(&pull.node, holder, pod).await
    };
    in_turn(permits, pulling).await
}

/// A pull that outlasts its turn goes on, since its link may only be slow, and lets the next begin.
async fn in_turn<T>(permits: &Semaphore, pulling: impl Future<Output = T>) -> T {
    let permit = permits.acquire().await;
    let mut pulling = pin!(pulling);
    if let Ok(result) = timeout(REPLICA_PULL_TURN, &mut pulling).await {
        return result;
    }
    drop(permit);
    pulling.await
}

/// Renewals must not use up a registry's rate limit, so they pull only what is missing.
fn message(view: &View, key: &Key) -> Option<Assign> {
    let mut pod = readable(view.of::<Pod>().get(key)?.content())?;
    pod.status = None;
    let spec = pod.spec.as_mut()?;
    spec.node_name = None;
    for container in all_containers_mut(spec) {
        if container.image_pull_policy.as_deref() == Some("Always") {
            container.image_pull_policy = Some("IfNotPresent".to_owned());
        }
    }
    order::message(view, &pod)
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::Instant;

    #[tokio::test(start_paused = true)]
    async fn a_slow_pull_finishes_and_holds_up_the_next_for_one_turn() {
        let (permits, start) = (Semaphore::new(1), Instant::now());
        let lasting = |turns: u32| async move {
            sleep(REPLICA_PULL_TURN * turns).await;
            start.elapsed()
        };
        let ends = tokio::join!(in_turn(&permits, lasting(3)), in_turn(&permits, lasting(0)));
        assert_eq!(ends, (REPLICA_PULL_TURN * 3, REPLICA_PULL_TURN));
    }
}
