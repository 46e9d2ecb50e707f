//! Answers prefetches on the leader. It keeps only what may be lost: the next leader pulls again.

use super::order;
use super::order::{Order, Planner, Relevance};
use crate::admission::{controller_request, is_transient};
use crate::limits::{
    PREFETCH_ATTEMPTS, PREFETCH_CANDIDATES, PREFETCH_LINGER, PREFETCH_POLL, PREFETCH_RENEWAL,
    PREFETCH_REPLAN, PREFETCH_RETRY,
};
use crate::puller::{PullError, Puller};
use futures::future::join_all;
use k8s_openapi::api::core::v1::Pod;
use pontoon_api::{Resource as _, Revision};
use pontoon_identity::places::Holder;
use pontoon_leader::internal::{
    Fenced, Next, Runner, StepError, Task, async_trait, coalesced_changes,
};
use pontoon_objects::internal::core_target;
use pontoon_objects::internal::prefetch::{self, Prefetch, State, Subject};
use pontoon_objects::{Draft, Start, VerbError};
use pontoon_state::records::Record as _;
use pontoon_state::{Replica as _, View};
use pontoon_wire::internal::node::v1::Assign;
use pontoon_world::World;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::time::{Instant, sleep};
use tokio_util::task::AbortOnDropHandle;

/// Answers prefetches in each term in which this server leads, until it is dropped.
pub async fn run_prefetches(runner: Runner, world: World, nodes: Arc<dyn Puller>) {
    let make = |store| Prefetches {
        driver: Driver {
            store,
            world: world.clone(),
            nodes: nodes.clone(),
        },
        jobs: BTreeMap::new(),
        relevance: BTreeMap::new(),
        seen: Revision(0),
        replanned: Instant::now(),
    };
    runner.run("prefetches", make).await;
}

/// Gives each awaited record a job, and removes the others.
struct Prefetches {
    driver: Driver,
    jobs: BTreeMap<String, (Subject, AbortOnDropHandle<()>)>,
    /// Since when records have had this relevance.
    relevance: BTreeMap<String, (Relevance, Instant)>,
    seen: Revision,
    /// When failed records last got new nodes.
    replanned: Instant,
}

#[async_trait]
impl Task for Prefetches {
    async fn step(&mut self) -> Result<Next, StepError> {
        let (view, began) = (self.driver.store.view(), Instant::now());
        self.seen = view.revision();
        let (due, expired) = self.review(&view);
        let is_idle = self.relevance.is_empty();
        if !due.is_empty() {
            let planned = tokio::task::spawn_blocking(move || {
                let mut planner = Planner::new(&view);
                Vec::from_iter(
                    due.into_iter()
                        .map(|(name, record)| (planner.order(&record), name, record)),
                )
            });
            for (order, name, record) in planned.await? {
                let subject = record.subject.clone();
                let job = Box::pin(self.driver.clone().run(
                    name.clone(),
                    record,
                    order.map(Box::new),
                ));
                self.jobs
                    .insert(name, (subject, AbortOnDropHandle::new(tokio::spawn(job))));
            }
        }
        // Planning reads all pods, so it gets at most half of a processor.
        let pause = began.elapsed();
        for (name, record) in expired {
            self.driver.remove(&name, &record).await?;
        }
        Ok(if is_idle {
            Next::ON_CHANGE
        } else {
            Next::within(PREFETCH_POLL).not_before(pause)
        })
    }

    async fn changed(&mut self) {
        if let Ok(mut watch) = self.driver.store.watch(self.seen) {
            while let Ok(sets) = coalesced_changes(&mut watch).await {
                for set in sets {
                    if set
                        .changes
                        .iter()
                        .any(|it| &*it.object().key.resource == Prefetch::RESOURCE)
                    {
                        return;
                    }
                }
            }
        }
        sleep(PREFETCH_POLL).await;
    }
}

type Records = Vec<(String, Prefetch)>;

impl Prefetches {
    /// Ends the jobs that nobody awaits. Gives the records that need a job, and those that must go.
    fn review(&mut self, view: &View) -> (Records, Records) {
        let (mut jobs, mut earlier) = (
            std::mem::take(&mut self.jobs),
            std::mem::take(&mut self.relevance),
        );
        let (mut due, mut expired) = (Vec::new(), Vec::new());
        let replans = self.replanned.elapsed() >= PREFETCH_REPLAN;
        if replans {
            self.replanned = Instant::now();
        }
        for (name, record) in Prefetch::all(view) {
            let relevance = order::relevance(view, &name, &record);
            let known = earlier.remove(&name).filter(|it| it.0 == relevance);
            let since = known.map_or_else(Instant::now, |it| it.1);
            self.relevance.insert(name.clone(), (relevance, since));
            let has_lingered =
                relevance != Relevance::Awaited && since.elapsed() >= PREFETCH_LINGER;
            if relevance == Relevance::Void || has_lingered {
                expired.push((name, record));
            } else if relevance != Relevance::Over && record.state != State::Waived {
                let waits = !replans && matches!(record.state, State::Failed(_));
                match jobs.remove(&name) {
                    Some(job) if job.0 == record.subject && (waits || !job.1.is_finished()) => {
                        self.jobs.insert(name, job);
                    }
                    _ => due.push((name, record)),
                }
            }
        }
        (due, expired)
    }
}

#[derive(Clone)]
struct Driver {
    store: Fenced,
    world: World,
    nodes: Arc<dyn Puller>,
}

impl Driver {
    /// One round of a record. The next one chooses nodes anew, or renews their hold on the images.
    async fn run(self, name: String, record: Prefetch, order: Option<Box<Order>>) {
        for attempt in 0..PREFETCH_ATTEMPTS {
            match self.attempt(&name, &record.subject, order.as_deref()).await {
                Ok(State::Done(_)) => return sleep(PREFETCH_RENEWAL).await,
                Ok(_) => {}
                Err(error) => tracing::warn!(name, %error, "a prefetch is tried again"),
            }
            sleep(PREFETCH_RETRY * 2_u32.pow(attempt)).await;
        }
    }

    async fn attempt(
        &self,
        name: &str,
        subject: &Subject,
        order: Option<&Order>,
    ) -> Result<State, VerbError> {
        let mut state = State::Done(Vec::new());
        if let Some(order) = order
            && let Some(pod) = self.admitted(&order.pod).await?
            && let Some(message) = self.message(&pod)
        {
            let holder = Holder::namespace(pod.metadata.namespace.as_deref().unwrap_or_default());
            state = self
                .pull_all(order.candidates_for(&pod), holder, &message)
                .await;
        }
        let request = controller_request(&self.world);
        let written = self
            .store
            .write(request, Start::Newest, |draft: &mut Draft<'_>| {
                if let Some((mut record, _)) = Prefetch::find(draft.view, name)
                    && record.subject == *subject
                    && matches!(record.state, State::Pulling | State::Failed(_))
                {
                    record.state = state.clone();
                    super::save_changed(draft, name, &record);
                }
                Ok(())
            });
        written.await?;
        Ok(state)
    }

    /// A view must not be held during a pull.
    fn message(&self, pod: &Pod) -> Option<Assign> {
        order::message(&self.store.view(), pod)
    }

    /// Admission adds pull secrets, and may rewrite images. `None` if it refuses the pod: its
    /// controller reports that, as in Kubernetes.
    async fn admitted(&self, pod: &Pod) -> Result<Option<Box<Pod>>, VerbError> {
        if pod.metadata.uid.is_some() {
            return Ok(Some(Box::new(pod.clone())));
        }
        let mut request = controller_request(&self.world);
        request.dry_run = true;
        let written = self
            .store
            .write(request, Start::Newest, |draft: &mut Draft<'_>| {
                let namespace = pod.metadata.namespace.as_deref().unwrap_or_default();
                let target = core_target(Pod::RESOURCE, namespace, "");
                let admitted =
                    serde_json::from_value::<Pod>(prefetch::admit(draft, &target, json!(pod))?);
                Ok(admitted.ok().map(Box::new))
            });
        match written.await {
            Ok(written) => Ok(written.result),
            Err(error) if is_transient(&error) => Err(error),
            Err(error) => {
                tracing::warn!(%error, "no images are prefetched for a pod that is refused");
                Ok(None)
            }
        }
    }

    /// Asks the candidates of each successor in turn, until one has the images.
    async fn pull_all(&self, candidates: &[Vec<String>], holder: Holder, pod: &Assign) -> State {
        let mut results = Results::new();
        for rank in 0..PREFETCH_CANDIDATES {
            let nodes = untried(candidates, rank, &results);
            let mut pulls = Vec::new();
            for node in &nodes {
                pulls.push(self.pull(node, holder, pod));
            }
            let answers = join_all(pulls).await;
            results.extend(nodes.into_iter().zip(answers));
        }
        let mut chosen = Vec::new();
        for nodes in candidates {
            let failure = nodes
                .iter()
                .find_map(|it| Some((it, results.get(it)?.clone()?.err()?)));
            if let Some(node) = first_with_images(nodes, &results) {
                chosen.push(node.clone());
            } else if let Some((node, why)) = failure {
                return State::Failed(format!("node {node}: {why}"));
            }
        }
        State::Done(chosen)
    }

    /// `None` if the node cannot prefetch, or is lost meanwhile.
    async fn pull(
        &self,
        node: &str,
        holder: Holder,
        pod: &Assign,
    ) -> Option<Result<(), PullError>> {
        let unable = async {
            while prefetch::is_possible_on(&self.store.view(), node) {
                sleep(PREFETCH_POLL).await;
            }
        };
        tokio::select! {
            biased;
            () = unable => None,
            result = self.nodes.pull(node, holder, pod.clone()) => Some(result),
        }
    }

    async fn remove(&self, name: &str, record: &Prefetch) -> Result<(), VerbError> {
        let request = controller_request(&self.world);
        let written = self
            .store
            .write(request, Start::Newest, |draft: &mut Draft<'_>| {
                if let Some((_, stored)) =
                    Prefetch::find(draft.view, name).filter(|it| it.0 == *record)
                {
                    draft.remove(&stored);
                }
                Ok(())
            });
        written.await.map(drop)
    }
}

/// What [`Driver::pull`] gave, by node.
type Results = BTreeMap<String, Option<Result<(), PullError>>>;

fn first_with_images<'a>(nodes: &'a [String], results: &Results) -> Option<&'a String> {
    nodes
        .iter()
        .find(|it| matches!(results.get(*it), Some(Some(Ok(())))))
}

/// The candidates of this rank, for the successors that still lack a node.
fn untried(candidates: &[Vec<String>], rank: usize, results: &Results) -> BTreeSet<String> {
    let lacking = candidates
        .iter()
        .filter(|it| first_with_images(it, results).is_none());
    let next = lacking.filter_map(|nodes| nodes.get(rank));
    next.filter(|it| !results.contains_key(*it))
        .cloned()
        .collect()
}
