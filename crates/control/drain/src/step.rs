//! The check of a drain, and each of its steps: moves, replicas, spares and images, evictions, and
//! what is left.

use crate::{check, data, forecast, locks, replicas};
use k8s_openapi::api::core::v1::{Node, Pod};
use pontoon_api::internal::conditions::Conditions as _;
use pontoon_objects::VerbError;
use pontoon_objects::disruption::Budget;
use pontoon_objects::internal::operation::{Member, Purpose, Stage, split};
use pontoon_objects::internal::{Data, OwnStore, data_on};
use pontoon_state::{Stored, View};
use pontoon_successors::internal::pods::is_ready;
use pontoon_successors::internal::{
    Leaving, may_have_spare, prefetch_for_drain, prepare_drain, spare_of,
};
use pontoon_volume_control::internal::operations::is_cordoned;
use pontoon_volume_control::internal::{Locked, find_move, start_moves};
use pontoon_wire::internal::pontoon::v1::drained_pod::State;
use pontoon_wire::internal::pontoon::v1::{
    DrainProgress, DrainRequest, DrainedPod, PrefetchRequest, StartMovesRequest, VolumeMove,
    volume_move,
};

struct Drain<'a> {
    store: &'a OwnStore,
    view: &'a View,
    asked: &'a DrainRequest,
    data: Vec<Data>,
    /// Those of the progress that are still there.
    leaving: Vec<Stored<'a, Pod>>,
    progress: DrainProgress,
}

/// Checks a drain, or with `previous` takes its next step.
pub async fn step(store: &OwnStore, asked: &DrainRequest) -> Result<DrainProgress, VerbError> {
    let (view, node) = (store.replica.read().await?, &asked.node);
    if view.of::<Node>().find("", node).is_none() {
        return Err(VerbError::BadRequest(format!("there is no node {node}")));
    }
    let data = data_on(&view, node);
    let mut progress = match asked.previous.clone() {
        None => check::pods(&view, asked, &data)?,
        Some(previous) => DrainProgress {
            pods: previous.pods,
            moves: previous.moves,
            replicas: previous.replicas,
            ..DrainProgress::default()
        },
    };
    let leaving = progress
        .pods
        .iter_mut()
        .filter_map(|it| observe(&view, node, it))
        .collect();
    let mut drain = Drain {
        store,
        view: &view,
        asked,
        data,
        leaving,
        progress,
    };
    if asked.previous.is_none() {
        drain.check().await?;
    } else if is_cordoned(&view, node) {
        Box::pin(drain.advance()).await?;
    } else {
        drain
            .progress
            .failures
            .push(format!("node {node} was uncordoned"));
    }
    Ok(drain.progress)
}

pub(crate) fn is_gone(pod: &DrainedPod) -> bool {
    pod.state() == State::Gone
}

fn is_blocking(pod: &DrainedPod) -> bool {
    matches!(
        pod.state(),
        State::OfDaemonSet | State::WithoutController | State::WithEmptyDir
    )
}

/// Brings the state of a pod up to date.
fn observe<'v>(view: &'v View, node: &str, pod: &mut DrainedPod) -> Option<Stored<'v, Pod>> {
    let stored = view.of::<Pod>().find(&pod.namespace, &pod.name);
    let stored =
        stored.filter(|it| *it.meta().uid == *pod.uid && it.meta().node.as_deref() == Some(node));
    match stored {
        None => pod.set_state(State::Gone),
        Some(_) if is_blocking(pod) => {}
        Some(it) if it.meta().deleting => pod.set_state(State::Ending),
        Some(_) => pod.set_state(State::Waiting),
    }
    stored
}

impl Drain<'_> {
    async fn check(&mut self) -> Result<(), VerbError> {
        if self.progress.pods.iter().any(is_blocking) || !self.heed_losses() {
            return Ok(());
        }
        replicas::check(self.view, self.asked, &self.data, &mut self.progress);
        if self.asked.move_volumes {
            self.start_moves(true).await?;
        }
        if self.asked.forecast {
            let warnings = forecast::warnings(self.view, self.asked, &self.leaving);
            self.progress.warnings.extend(warnings);
        }
        Ok(())
    }

    async fn advance(&mut self) -> Result<(), VerbError> {
        // The locks are older than the moves that begin below, so no pod is due in between.
        let operations = locks::running(self.view);
        if !self.heed_losses() || (self.asked.move_volumes && !self.follow_moves().await?) {
            return Ok(());
        }
        self.await_operations(&operations);
        if !replicas::follow(self.view, self.asked, &mut self.progress) {
            return Ok(());
        }
        let mut free = self.leaving.clone();
        free.retain(|it| !it.meta().deleting && !locks::is_locked(*it, &operations));
        if !Box::pin(self.prepare(&free)).await? {
            return Ok(());
        }
        let progress = &mut self.progress;
        for pod in progress
            .pods
            .iter_mut()
            .filter(|it| free.iter().any(|pod| *pod.meta().uid == *it.uid))
        {
            pod.set_state(State::Due);
        }
        if !self.leaving.is_empty() || !progress.waiting.is_empty() {
            return Ok(());
        }
        if self.asked.move_volumes && self.asked.pod_selector.is_empty() {
            data::judge_rest(self.view, self.asked, &self.data, progress);
        }
        progress.failures.extend(
            progress
                .moves
                .iter()
                .filter(|it| !it.problem.is_empty())
                .map(|it| {
                    format!(
                        "the pods of {} stay Pending until node {} can run them: {}",
                        subject(it),
                        it.to,
                        it.problem
                    )
                }),
        );
        progress.is_done = progress.failures.is_empty() && progress.waiting.is_empty();
        Ok(())
    }

    /// False if they forbid the drain.
    fn heed_losses(&mut self) -> bool {
        let losses = data::losses(self.view, self.asked, &self.data, &self.leaving);
        self.progress.needs_force =
            self.asked.move_volumes && !self.asked.force && !losses.is_empty();
        match self.progress.needs_force {
            true => self.progress.failures.extend(losses),
            false => self.progress.warnings.extend(losses),
        }
        !self.progress.needs_force
    }

    /// True when all moves are done.
    async fn follow_moves(&mut self) -> Result<bool, VerbError> {
        let is_at = |stage| move |it: &VolumeMove| it.stage() == stage;
        let (is_done, has_failed) = (
            is_at(volume_move::Stage::Done),
            is_at(volume_move::Stage::Failed),
        );
        let known = std::mem::take(&mut self.progress.moves).into_iter();
        let moves = known.filter_map(|it| {
            if is_done(&it) {
                Some(it)
            } else {
                find_move(self.view, &it.name)
            }
        });
        self.progress.moves = moves.collect();
        if !self.progress.moves.iter().any(has_failed) {
            self.start_moves(false).await?;
        }
        let DrainProgress {
            moves,
            failures,
            waiting,
            ..
        } = &mut self.progress;
        let running = Vec::from_iter(moves.iter().filter(|it| !is_done(it) && !has_failed(it)));
        let held = running.iter().filter(|it| !it.problem.is_empty());
        waiting.extend(held.map(|it| format!("{} waits: {}", subject(it), it.problem)));
        let failed = moves
            .iter()
            .filter(|it| has_failed(it) && running.is_empty());
        failures.extend(failed.map(|it| format!("{} did not move: {}", subject(it), it.problem)));
        Ok(failures.is_empty() && running.is_empty())
    }

    async fn start_moves(&mut self, dry_run: bool) -> Result<(), VerbError> {
        let asked = self.asked;
        let uid = |pod: &Stored<'_, Pod>| pod.meta().uid.to_string();
        let mut pods = Vec::from_iter(self.leaving.iter().map(uid));
        if asked.no_prefetch && !dry_run {
            let (node, pods, waive) = (asked.node.clone(), pods.clone(), true);
            prefetch_for_drain(self.store, PrefetchRequest { node, pods, waive }).await?;
        }
        // After an earlier drain, pods may be Pending because their volumes are still here.
        if !asked.pod_selector.is_empty() {
            pods.extend(check::selected(self.view, asked, None)?.iter().map(uid));
        }
        let order = StartMovesRequest {
            node: asked.node.clone(),
            pods,
            unused: asked.pod_selector.is_empty(),
            grace_seconds: asked.grace_seconds,
            dry_run,
            avoid: asked.avoid.clone(),
        };
        let moves = &mut self.progress.moves;
        match Box::pin(start_moves(self.store, &order, Locked::Skip)).await {
            Ok(mut started) => {
                started.retain(|it| moves.iter().all(|known| known.name != it.name));
                moves.extend(started);
            }
            Err(VerbError::BadRequest(why)) => self.progress.failures.push(why),
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Says which operations hold a pod, or may leave data on the node.
    fn await_operations(&mut self, operations: &[Member]) {
        let (asked, node) = (self.asked, self.asked.node.as_str());
        for member @ (path, it) in operations {
            // A move that still copies does not stop its pods for a cordoned node.
            let arrives = it.destination() == node
                && (it.purpose != Purpose::Move || it.stage == Stage::Stopped);
            let is_here = self
                .data
                .iter()
                .any(|it| matches!(it, Data::Volume(claim) if claim.path() == *path));
            let concerns_node =
                asked.move_volumes && (arrives || is_here || it.former_node == node);
            let mut pods = self
                .leaving
                .iter()
                .filter(|pod| *pod.key().namespace == *split(path).0);
            if concerns_node || pods.any(|pod| locks::is_locked(*pod, std::slice::from_ref(member)))
            {
                self.progress
                    .waiting
                    .push(format!("PVC {path} {it}, and the drain waits for that"));
            }
        }
    }

    /// True when the spares of these pods have taken over, and other nodes have the images of the rest.
    async fn prepare(&mut self, pods: &[Stored<'_, Pod>]) -> Result<bool, VerbError> {
        let (view, asked, mut leaving) = (self.view, self.asked, Vec::new());
        for stored in pods {
            let known = self
                .progress
                .pods
                .iter_mut()
                .find(|it| *it.uid == *stored.meta().uid);
            let spare = known
                .map(|it| std::mem::take(&mut it.spare))
                .unwrap_or_default();
            // The eviction names the budget, if one holds the pod.
            let wants_spare = !asked.no_spares
                && Budget::of(view, &stored.object()).all(|it| it.allows_succession(view));
            if wants_spare && !spare.is_empty() && spare_of(view, *stored).is_none() {
                let path = stored.key().path();
                self.progress.failures.push(format!(
                    "pod {path} stays: its spare {spare} did not take over, and was deleted"
                ));
            }
            leaving.push(Leaving {
                uid: stored.meta().uid.to_string(),
                wants_spare,
                wants_images: !asked.no_prefetch,
            });
        }
        let progress = &mut self.progress;
        let holdups = match progress.failures.is_empty() && !leaving.is_empty() {
            true => prepare_drain(self.store, &asked.node, Some(&leaving)).await?,
            false => Vec::new(),
        };
        let unspared = pods.iter().zip(&leaving).filter(|(pod, it)| {
            let key = pod.key();
            let has_spare = holdups.iter().any(|it| {
                *it.namespace == *key.namespace && *it.pod == *key.name && !it.spare.is_empty()
            });
            it.wants_spare && !has_spare && progress.failures.is_empty()
        });
        let warnings = Vec::from_iter(unspared.filter_map(|(pod, _)| without_spare(view, *pod)));
        progress.warnings.extend(warnings);
        progress.is_preparing = !holdups.is_empty() || !progress.failures.is_empty();
        progress.has_failed_pulls = !holdups.is_empty() && holdups.iter().all(|it| it.has_failed);
        for holdup in holdups {
            progress.waiting.push(holdup.to_string());
            let mut pods = progress.pods.iter_mut();
            if let Some(pod) =
                pods.find(|it| it.namespace == holdup.namespace && it.name == holdup.pod)
            {
                pod.spare = holdup.spare;
            }
        }
        Ok(!progress.is_preparing)
    }
}

/// The warning for a pod that could have a spare, and waits for none.
fn without_spare(view: &View, pod: Stored<'_, Pod>) -> Option<String> {
    let why = match spare_of(view, pod) {
        None if is_ready(&pod) && may_have_spare(view, pod) => "it could not be created".to_owned(),
        Some(spare) if spare.meta().node.is_none() => {
            let spare = spare.content().ok()?;
            let message = spare.condition("PodScheduled")?.message.as_deref();
            format!("it was not placed ({})", message.unwrap_or_default())
        }
        _ => return None,
    };
    Some(format!(
        "pod {} goes without a spare: {why}",
        pod.key().path()
    ))
}

fn subject(it: &VolumeMove) -> String {
    format!("{}/{}", it.namespace, it.claims.join(","))
}
