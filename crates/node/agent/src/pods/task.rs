//! One task per pod: it feeds the pod's machine and has its actions carried out.

use super::Facilities;
use crate::cluster::clock::SteadyClock;
use crate::ledger::PodEntry;
use crate::limits::POD_INPUTS_COUNT;
use crate::metrics;
use crate::network::services::Standing;
use crate::pods::driver::token_files;
use crate::pods::driver::{Answer, Driver, exit_of, explained};
use crate::pods::shared_network::joined_by;
use crate::pods::view::Stage;
use futures::future::{BoxFuture, OptionFuture};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Container, Pod, PodStatus};
use pontoon_lifecycle::internal::{PodObjects, References, blame_fence, may_be_fenced};
use pontoon_lifecycle::{Action, Exit, Input, Machine, Phase};
use pontoon_runtime::{ContainerId, ContainerState, ContainerStatus, SandboxId};
use pontoon_telemetry::internal::spans;
use pontoon_types::{internal::restart::RESTART, volume::annotation};
use resize::{Amounts, sizes};
use serde_json::value::RawValue;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinSet;
use tracing::Instrument as _;

mod resize;
mod step_span;
mod stored_status;

/// What a pod's task is told.
#[derive(Debug)]
pub(crate) enum Message {
    /// The pod or what it refers to changed.
    Assign(Box<Assignment>),
    /// The pod object is gone: end it within its own grace.
    Unassign,
    /// Something for its machine.
    Input(Box<Input>),
    /// A container ended.
    Exited(Box<ContainerStatus>),
    /// A container that ran is not there any more.
    Vanished {
        /// Its name.
        container: String,
        /// Which attempt.
        attempt: u32,
    },
    /// The sandbox died.
    SandboxLost(SandboxId),
    /// Asks for the pod's newest status.
    Status(oneshot::Sender<Option<PodStatus>>),
    /// The machine shuts down.
    ShutDown {
        /// The most time that containers have.
        grace: Duration,
        /// Whether the pod is to start again here, if its restart policy allows that.
        stays: bool,
        /// Dropped when the pod is at rest.
        done: oneshot::Sender<()>,
    },
    /// Stop and remove everything at once, and report nothing: the node itself is going.
    Discard {
        /// How long containers have.
        grace: Duration,
        /// Becomes true when they are to have no more time.
        hurry: watch::Receiver<bool>,
        /// Told when it is done.
        done: oneshot::Sender<()>,
    },
}

/// A pod with what it refers to.
#[derive(Clone, Debug)]
pub(crate) struct Assignment {
    pub(crate) pod: Pod,
    pub(crate) references: Arc<References>,
    /// The references as they came, for the ledger.
    pub(crate) raw: Vec<Box<RawValue>>,
    /// W3C `traceparent` of the write that brought it; may be empty.
    pub(crate) trace: String,
}

/// The task's end of its queue and everything it owns.
pub(crate) struct PodTask {
    node: Arc<Facilities>,
    driver: Arc<Driver>,
    machine: Machine,
    /// The time of the machine.
    clock: SteadyClock,
    raw: Vec<Box<RawValue>>,
    /// The trace of the write that last assigned the pod: what is done for it goes on with it.
    trace: String,
    messages: mpsc::Receiver<Message>,
    inputs: mpsc::Receiver<Answer>,
    answers: mpsc::Sender<Answer>,
    actions: JoinSet<()>,
    /// Ends that were seen before the start they belong to was answered.
    early: BTreeMap<(String, u32), (ContainerId, Exit)>,
    /// The agent kills the containers of a lost sandbox, and `pontoon/restart` would take those
    /// exits as final. They are dropped, and the loss then ends the containers as interrupted.
    drops_exits: bool,
    /// `None` once the pod has been ready.
    assigned_at: Option<Duration>,
    /// What the pod asks for while the node has no room for it.
    wanted: Option<Amounts>,
    shutdown: Option<oneshot::Sender<()>>,
    /// Ends when the node serves a replicated volume whose lack has failed a mount or a start.
    replica_wait: Option<BoxFuture<'static, ()>>,
    was_ready: bool,
    phase: Phase,
    over: bool,
}

/// Waits until `hurry` is true. If its sender is gone, it waits for ever.
async fn hurried(mut hurry: watch::Receiver<bool>) {
    if hurry.wait_for(|hurry| *hurry).await.is_err() {
        std::future::pending().await
    }
}

/// Kubelet's word for the list that has a container.
fn container_type(pod: &Pod, name: &str) -> &'static str {
    let is_named = |it: &Container| it.name == name;
    match &pod.spec {
        Some(spec) if spec.containers.iter().any(is_named) => "container",
        Some(spec) if spec.init_containers.iter().flatten().any(is_named) => "init_container",
        _ => "ephemeral_container",
    }
}

impl PodTask {
    pub(crate) fn new(
        driver: Arc<Driver>,
        machine: Machine,
        clock: SteadyClock,
        assignment: &Assignment,
        messages: mpsc::Receiver<Message>,
    ) -> Self {
        let node = Arc::clone(&driver.node);
        let (answers, inputs) = mpsc::channel(POD_INPUTS_COUNT);
        Self {
            driver,
            raw: assignment.raw.clone(),
            trace: assignment.trace.clone(),
            messages,
            inputs,
            answers,
            actions: JoinSet::new(),
            early: BTreeMap::new(),
            drops_exits: false,
            assigned_at: Some(node.host.monotonic()),
            wanted: None,
            shutdown: None,
            replica_wait: None,
            was_ready: false,
            phase: machine.phase(),
            over: false,
            machine,
            clock,
            node,
        }
    }

    /// Runs until the pod is removed, or the agent lets go of it.
    pub(crate) async fn run(mut self: Box<Self>, first: Input, is_held: bool) {
        let mut verdict = None;
        if is_held {
            verdict = Box::pin(self.await_server()).await;
            if verdict.is_none() {
                return;
            }
        }
        self.driver.introduce();
        if self.driver.view.runtime.uses_files() {
            self.actions.spawn(Arc::clone(&self.driver.volumes).keep());
        }
        self.look_after_tokens();
        self.stop_older_attempts();
        let mut retry = self.node.admission.retry_resizes.subscribe();
        self.feed(first);
        if let Some(message) = verdict {
            self.take(message);
        }
        while !self.over {
            let timer = self.machine.poll_timeout().map(|(at, _)| at);
            tokio::select! {
                message = self.messages.recv() => match message {
                    Some(Message::Discard { grace, hurry, done }) => {
                        Box::pin(self.discard(grace, &hurry)).await;
                        // Whoever asked may have stopped waiting.
                        let _ = done.send(());
                        return;
                    }
                    Some(message) => self.take(message),
                    None => return,
                },
                Some(answer) = self.inputs.recv() => match answer {
                    Answer::Input(input) => self.answer(input),
                    Answer::JudgedExit(input) => self.feed_machine(input),
                    Answer::Pull { container, image, step } => {
                        let now = self.read_clocks();
                        let actions = self.machine.handle_pull(now, &container, &image, step);
                        self.act_on(actions, now);
                    }
                },
                () = self.clock.sleep_until(timer) => self.feed(Input::Tick),
                Some(()) = OptionFuture::from(self.replica_wait.as_mut()) => self.replicas_served(),
                Ok(()) = retry.changed(), if self.wanted.is_some() => self.resize_again(),
                Some(joined) = self.actions.join_next() => {
                    if let Err(error) = joined
                        && error.is_panic()
                    {
                        tracing::error!(pod = %self.driver.view.pod.name, "an action of the pod panicked");
                    }
                }
            }
        }
    }

    /// A pod that stopped for a shutdown may have been replaced since. So it waits, however long, for
    /// the message that says whether it is still this node's. `None` if the task is over.
    async fn await_server(&mut self) -> Option<Message> {
        let pod = &self.driver.view.pod.name;
        tracing::info!(%pod, "the pod starts again when a server confirms it");
        loop {
            match self.messages.recv().await? {
                message @ (Message::Assign(_) | Message::Unassign) => return Some(message),
                Message::Discard { grace, hurry, done } => {
                    self.discard(grace, &hurry).await;
                    // Whoever asked may have stopped waiting.
                    let _ = done.send(());
                    return None;
                }
                // Nothing of it runs.
                _ => {}
            }
        }
    }

    /// Earlier releases could leave two attempts of a container running.
    fn stop_older_attempts(&mut self) {
        let attempts = self.driver.view.attempts().into_iter();
        for (name, newest) in attempts.filter(|(_, it)| it.number > 0) {
            let driver = Arc::clone(&self.driver);
            self.actions.spawn(async move {
                while let Err(error) = driver.stop_strays(&name, |it| it < newest.number).await {
                    tracing::warn!(container = name, %error, "an older attempt may still run");
                    tokio::time::sleep(pontoon_lifecycle::limits::STOP_RETRY).await;
                }
            });
        }
    }

    /// Renews the tokens in the pod's volumes.
    fn look_after_tokens(&mut self) {
        if token_files::wanted(self.machine.pod()).is_empty()
            || !self.driver.view.runtime.uses_files()
        {
            return;
        }
        let driver = Arc::clone(&self.driver);
        self.actions
            .spawn(async move { driver.keep_tokens().await });
    }

    fn take(&mut self, message: Message) {
        match message {
            Message::Assign(assignment) => self.assign(*assignment),
            Message::Unassign => {
                self.driver.volumes.abandon();
                let grace = self.driver.own_grace();
                self.feed(Input::Delete { grace });
            }
            Message::Input(input) => self.feed(*input),
            Message::Exited(status) => self.exited(*status),
            Message::Vanished { container, attempt } => {
                let input = self.driver.unwitnessed(container, attempt);
                self.feed(input);
            }
            Message::SandboxLost(id) => self.sandbox_lost(id),
            Message::ShutDown { grace, stays, done } => {
                self.shutdown = Some(done);
                let now = self.read_clocks();
                // A replacement would run again what has exited for good.
                let stays = stays || self.machine.outcome().is_some();
                if stays && let Some(actions) = self.machine.suspend(now, grace) {
                    self.driver.is_suspended.store(true, Ordering::SeqCst);
                    self.act_on(actions, now);
                    return;
                }
                let message = "Pod was terminated in response to imminent node shutdown.";
                self.feed(Input::Fail {
                    reason: "Terminated",
                    message: message.to_owned(),
                    grace,
                });
            }
            // Whoever asked may have stopped waiting.
            Message::Status(answer) => drop(answer.send(self.machine.reported().cloned())),
            Message::Discard { .. } => {}
        }
    }

    fn assign(&mut self, mut assignment: Assignment) {
        self.allocate(&mut assignment.pod);
        let changed = {
            let mut current = self.driver.current.write();
            let changed = *current.references != *assignment.references;
            *current = PodObjects {
                pod: Arc::new(assignment.pod.clone()),
                references: assignment.references,
            };
            changed
        };
        let metadata = |pod: &Pod| {
            (
                pod.metadata.labels.clone(),
                pod.metadata.annotations.clone(),
                sizes(pod),
            )
        };
        let shown = metadata(self.machine.pod()) != metadata(&assignment.pod);
        let before = self.machine.pod();
        let durable = changed
            || before.spec != assignment.pod.spec
            || before.metadata.deletion_timestamp != assignment.pod.metadata.deletion_timestamp;
        self.raw = assignment.raw;
        self.trace = assignment.trace;
        self.tell_again(assignment.pod.status.as_ref());
        self.save(&assignment.pod, None, durable);
        self.feed(Input::Updated(Box::new(assignment.pod)));
        self.share_pod();
        if self.wanted.is_none() {
            self.feed(Input::ResizePending(None));
        }
        if changed || shown {
            self.feed(Input::ReferencesChanged);
        }
    }

    /// Lets driver and machine hold one copy. A session that begins assigns every pod again.
    fn share_pod(&self) {
        let (mut current, shared) = (self.driver.current.write(), self.machine.shared_pod());
        if current.pod == shared {
            current.pod = shared;
        }
    }

    /// Reports the status again where the cluster has another, and none is on its way: it was
    /// restored from before it was told.
    fn tell_again(&self, stored: Option<&PodStatus>) {
        let pod = &self.driver.view.pod;
        if let Some(own) = self.machine.reported()
            && !stored.is_some_and(|stored| stored_status::tells(stored, own))
            && !self.node.cluster.reporter.waits(&pod.uid)
        {
            let reporter = &self.node.cluster.reporter;
            reporter.report(pod.clone(), own, false, false);
        }
    }

    /// Writes the pod to the ledger, with its own last status in place of the assigned one.
    fn save(&self, pod: &Pod, status: Option<&PodStatus>, durable: bool) {
        if !self.node.cluster.ledger.keeps() {
            return;
        }
        let mut pod = pod.clone();
        if let Some(status) = status.or(self.machine.reported()) {
            pod.status = Some(status.clone());
        }
        let entry = PodEntry::new(pod, self.raw.clone());
        let uid = &self.driver.view.pod.uid;
        self.node.cluster.ledger.put_pod(uid, &entry, durable);
    }

    fn exited(&mut self, status: ContainerStatus) {
        let ContainerState::Exited(exit) = status.state else {
            return;
        };
        let exit = exit_of(exit);
        let is_newest = self.is_newest(&status.name, &status.id);
        if is_newest {
            self.driver.view.exited(&status.name, status.attempt);
        }
        let used = self.machine.attempt(&status.name);
        if used.is_none_or(|(used, _)| status.attempt > used) {
            self.early
                .insert((status.name, status.attempt), (status.id, exit));
        } else if is_newest {
            self.feed(Input::ContainerExited {
                container: status.name,
                attempt: status.attempt,
                exit,
            });
        }
    }

    /// Only its ID names an attempt. A new sandbox reuses the number of one that never started.
    fn is_newest(&self, container: &str, id: &ContainerId) -> bool {
        let newest = self.driver.view.attempt(container);
        newest.is_some_and(|it| it.id == *id)
    }

    fn sandbox_lost(&mut self, id: SandboxId) {
        if self.driver.sandbox.lock().as_ref() != Some(&id)
            || self.machine.is_ending()
            || self.drops_exits
        {
            return;
        }
        let pod = self.driver.snapshot().pod;
        self.drops_exits =
            annotation(&pod.metadata, RESTART).is_some() || joined_by(&pod).is_some();
        // Only the network may be gone. Where a clean exit cannot pass for success, containers get
        // their stop signal and grace period.
        let stops: Vec<_> = (self.driver.view.attempts().into_iter())
            .filter(|(_, attempt)| self.drops_exits && attempt.running)
            .map(|(container, attempt)| Action::StopContainer {
                container,
                attempt: attempt.number,
                grace: self.driver.own_grace(),
            })
            .collect();
        let (driver, answers) = (Arc::clone(&self.driver), self.answers.clone());
        self.actions.spawn(async move {
            let stops = stops.into_iter().map(|it| driver.carry_out(it, &answers));
            futures::future::join_all(stops).await;
            // No process of the dead sandbox may run at the same time as the next sandbox.
            while let Err(error) = driver.view.runtime.stop_sandbox(&id).await {
                tracing::warn!(sandbox = %id, %error, "a dead sandbox could not be stopped");
                tokio::time::sleep(pontoon_lifecycle::limits::STOP_RETRY).await;
            }
            // The task may be over: then nobody needs to know.
            let _ = answers.send(Answer::Input(Input::SandboxLost)).await;
        });
    }

    /// An answer of an action; the end of a container whose start it answers may have been seen
    /// before.
    fn answer(&mut self, input: Input) {
        if matches!(
            input,
            Input::VolumesFailed { .. } | Input::ContainerStartFailed { .. }
        ) && self.driver.volumes.lacks_replica()
        {
            let volumes = Arc::clone(&self.driver.volumes);
            self.replica_wait = Some(Box::pin(async move { volumes.await_replicas().await }));
        }
        let started = match &input {
            Input::ContainerStarted {
                container, attempt, ..
            }
            | Input::ContainerStartFailed {
                container, attempt, ..
            } => Some((container.clone(), *attempt)),
            Input::ContainerExited {
                container, attempt, ..
            } => {
                self.driver.view.exited(container, *attempt);
                None
            }
            _ => None,
        };
        self.feed(input);
        if let Some((container, attempt)) = started {
            let early = self.early.remove(&(container.clone(), attempt));
            self.early
                .retain(|(name, number), _| *name != container || *number > attempt);
            if let Some((id, exit)) = early
                && self.is_newest(&container, &id)
            {
                self.driver.view.exited(&container, attempt);
                self.feed(Input::ContainerExited {
                    container,
                    attempt,
                    exit,
                });
            }
        }
    }

    fn replicas_served(&mut self) {
        self.replica_wait = None;
        let now = self.read_clocks();
        let actions = self.machine.handle_volume_available(now);
        self.act_on(actions, now);
    }

    /// An exit that a volume's fence may have caused reaches the machine when that is known.
    fn feed(&mut self, mut input: Input) {
        let is_in_doubt = matches!(&input, Input::ContainerExited { exit, .. } if may_be_fenced(exit))
            && !self.drops_exits
            && !self.machine.is_ending();
        let terms = is_in_doubt.then(|| self.node.storage.mounted_terms(&self.driver.view.pod.uid));
        let Some(terms) = terms.flatten() else {
            return self.feed_machine(input);
        };
        let answers = self.answers.clone();
        self.actions.spawn(async move {
            if terms.has_any_ended().await
                && let Input::ContainerExited { exit, .. } = &mut input
            {
                blame_fence(exit);
            }
            // The task may be over: then nobody needs to know.
            let _ = answers.send(Answer::JudgedExit(input)).await;
        });
    }

    fn feed_machine(&mut self, mut input: Input) {
        match input {
            Input::ContainerExited { .. } if self.drops_exits => return,
            Input::SandboxLost => self.drops_exits = false,
            _ => {}
        }
        if let Input::ContainerExited {
            container,
            attempt,
            exit,
        } = &mut input
        {
            let (view, pod) = (&self.driver.view, self.driver.snapshot().pod);
            *exit = explained(&self.node, view, &pod, (container, *attempt), exit.clone());
            // An exit can be told more than once.
            if self.machine.attempt(container) == Some((*attempt, true)) {
                metrics::container_terminated(container_type(&pod, container), exit);
            }
        }
        let now = self.read_clocks();
        let actions = self.machine.handle(now, input);
        self.act_on(actions, now);
    }

    /// Tells the machine the time of day, and returns its steady time.
    fn read_clocks(&mut self) -> Timestamp {
        let now = self.clock.now();
        self.machine
            .set_time_of_day(now, self.node.host.world.now());
        now
    }

    fn act_on(&mut self, actions: Vec<Action>, now: Timestamp) {
        let uid = &self.driver.view.pod.uid;
        let services = &self.node.network.services;
        services.set_standing(uid, self.standing());
        self.driver.view.stage.send_replace(self.stage());
        for action in actions {
            self.act(action);
        }
        self.resize_if_due(now);
        if self.machine.is_at_rest() {
            self.shutdown = None;
            self.replica_wait = None;
        }
    }

    fn stage(&self) -> Stage {
        match (self.machine.is_at_rest(), self.machine.is_ending()) {
            (true, _) => Stage::AtRest,
            (false, true) => Stage::Ending,
            (false, false) => Stage::Live,
        }
    }

    /// Not a matter of reports: a pod that begins to end has nothing new to say of itself.
    fn standing(&self) -> Standing {
        match (self.machine.is_serving(), self.machine.is_ending()) {
            (false, _) => Standing::Unready,
            (true, true) => Standing::Leaving,
            (true, false) => Standing::Ready,
        }
    }

    fn act(&mut self, action: Action) {
        match action {
            Action::Report(status) => self.report(&status),
            Action::Event(event) => {
                let reporter = &self.node.cluster.reporter;
                reporter.event(&self.driver.view.pod, &event);
            }
            Action::Removed => self.removed(),
            other => {
                if let Action::StartContainer { attempt, .. } = &other
                    && *attempt > 0
                {
                    metrics::container_restarted();
                }
                let (driver, answers) = (Arc::clone(&self.driver), self.answers.clone());
                let pod = &self.driver.view.pod;
                let span = tracing::info_span!(
                    "pod step",
                    namespace = pod.namespace,
                    pod = pod.name,
                    uid = pod.uid,
                    step = other.name()
                );
                // Probes go on for as long as the pod lives, and belong to no write.
                if !matches!(other, Action::Probe { .. }) {
                    pontoon_telemetry::trace::adopt(&span, &self.trace);
                }
                step_span::describe(&span, &other);
                spans::set_text(&span, "k8s.namespace.name", &pod.namespace);
                spans::set_text(&span, "k8s.pod.name", &pod.name);
                spans::set_text(&span, "k8s.pod.uid", &pod.uid);
                let steps = async move {
                    for input in driver.carry_out(other, &answers).await {
                        step_span::note_failure(&input);
                        // The task may be over: then nobody needs to know.
                        let _ = answers.send(Answer::Input(input)).await;
                    }
                };
                self.actions.spawn(steps.instrument(span));
            }
        }
    }

    fn report(&mut self, status: &PodStatus) {
        let pod = &self.driver.view.pod;
        let ready = self.machine.is_ready();
        let phase = self.machine.phase();
        // After a power cut, only the ledger tells a final exit from an interruption.
        let has_exited = self.machine.outcome().is_some();
        let urgent = ready != self.was_ready || phase != self.phase || has_exited;
        if ready && let Some(assigned_at) = self.assigned_at.take() {
            let now = self.node.host.monotonic();
            metrics::pod_started(now.saturating_sub(assigned_at));
        }
        if phase.is_terminal() {
            self.node.admission.release(&pod.uid);
        }
        self.was_ready = ready;
        self.phase = phase;
        let reporter = &self.node.cluster.reporter;
        reporter.report(pod.clone(), status, false, urgent);
        self.save(self.machine.pod(), Some(status), has_exited);
    }

    fn removed(&mut self) {
        let pod = self.driver.view.pod.clone();
        let status = self.machine.reported().cloned().unwrap_or_default();
        self.node.network.services.pod_removed(&pod.uid);
        self.node.cluster.ledger.remove_pod(&pod.uid);
        self.node.cluster.reporter.report(pod, &status, true, true);
        self.over = true;
    }

    async fn discard(&mut self, grace: Duration, hurry: &watch::Receiver<bool>) {
        self.actions.shutdown().await;
        let driver = &self.driver;
        self.node.network.services.pod_removed(&driver.view.pod.uid);
        let running = driver.view.attempts().into_values().filter(|a| a.running);
        let mut stops: JoinSet<()> = JoinSet::new();
        for attempt in running {
            let (runtime, hurry) = (Arc::clone(&driver.view.runtime), hurry.clone());
            stops.spawn(async move {
                let stopped = tokio::select! {
                    stopped = runtime.stop_container(&attempt.id, grace) => stopped,
                    () = hurried(hurry) => runtime.stop_container(&attempt.id, Duration::ZERO).await,
                };
                if let Err(error) = stopped {
                    tracing::warn!(container = %attempt.id, %error, "a container could not be stopped");
                }
            });
        }
        while stops.join_next().await.is_some() {}
        driver.volumes.abandon();
        if let Err(error) = driver.remove_all_but_layers().await {
            tracing::warn!(pod = %driver.view.pod.name, message = error.to_string(), "a pod could not be removed");
        }
        self.node.cluster.ledger.remove_pod(&driver.view.pod.uid);
    }
}
