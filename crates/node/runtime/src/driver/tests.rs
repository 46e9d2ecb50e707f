//! The driver over a scripted back end, under paused time.

#![allow(clippy::unwrap_used)]

use async_trait::async_trait;
use futures::{FutureExt, StreamExt};
use jiff::Timestamp;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use tokio::join;
use tokio::time::{Duration, Instant, sleep, timeout};

use super::start::{create_sandbox, start_container};
use super::stop::{remove_container, remove_sandbox, stop_container, stop_sandbox};
use super::*;
use crate::cgroup::Group;
use crate::conformance::specs;
use crate::limits::KILL_WAIT;
use crate::{
    ContainerId, ContainerSpec, ContainerState, ContainerStatus, Exit, ExitReason, SandboxId,
    SandboxSpec, SandboxState, StartOptions,
};

/// How long each step takes.
const STEP: Duration = Duration::from_secs(1);

const GRACE: Duration = Duration::from_secs(30);

const RUNNING: ContainerState = ContainerState::Running {
    pid: None,
    started_at: Timestamp::UNIX_EPOCH,
};

/// One sandbox with one container, whose program ignores its stop signal.
#[derive(Default)]
struct Scripted {
    table: Table<Self>,
    /// The steps that were begun, but for inspections.
    steps: Mutex<Vec<&'static str>>,
    /// The next answer of each of these steps. The step "answer" follows the effect of a start.
    failures: Mutex<BTreeMap<&'static str, RuntimeError>>,
    /// What the node has; `None` before a start.
    state: Mutex<Option<ContainerState>>,
}

type Node = Arc<Scripted>;

impl Scripted {
    async fn step(&self, name: &'static str) -> Result<(), RuntimeError> {
        self.steps.lock().push(name);
        sleep(STEP).await;
        self.answer(name)
    }

    fn answer(&self, step: &str) -> Result<(), RuntimeError> {
        self.failures.lock().remove(step).map_or(Ok(()), Err)
    }

    fn fail(&self, step: &'static str) {
        let error = unavailable(step, "no answer");
        self.failures.lock().insert(step, error);
    }

    fn take_steps(&self) -> String {
        std::mem::take(&mut *self.steps.lock()).join(" ")
    }

    fn container(&self) -> ContainerOf<Self> {
        self.table.container(&id()).unwrap()
    }
}

#[async_trait]
impl Backend for Scripted {
    type Sandbox = ();
    type Container = ();

    fn table(&self) -> &Table<Self> {
        &self.table
    }

    fn sandbox_id(&self, _: &SandboxSpec) -> SandboxId {
        pod()
    }

    async fn create_sandbox(
        self: &Arc<Self>,
        _: &SandboxId,
        _: SandboxSpec,
        _: Timestamp,
    ) -> Result<(), RuntimeError> {
        self.step("create_sandbox").await
    }

    async fn is_intact(&self, _: &SandboxOf<Self>) -> Result<bool, RuntimeError> {
        self.answer("is_intact").map(|()| false)
    }

    async fn stop_sandbox(&self, _: &SandboxOf<Self>) -> Result<(), RuntimeError> {
        self.step("stop_sandbox").await
    }

    async fn remove_sandbox(&self, _: &SandboxOf<Self>) -> Result<(), RuntimeError> {
        self.step("remove_sandbox").await
    }

    fn container_id(&self, _: &SandboxId, _: &ContainerSpec) -> ContainerId {
        id()
    }

    fn describe(
        &self,
        _: &SandboxOf<Self>,
        _: &ContainerStatus,
        _: &ContainerSpec,
    ) -> Result<(), RuntimeError> {
        Ok(())
    }

    async fn start(
        self: &Arc<Self>,
        _: &SandboxOf<Self>,
        _: &ContainerOf<Self>,
        _: ContainerSpec,
        _: StartOptions,
    ) -> Result<ContainerState, RuntimeError> {
        self.step("start").await?;
        *self.state.lock() = Some(RUNNING);
        self.answer("answer").map(|()| RUNNING)
    }

    async fn inspect(
        self: &Arc<Self>,
        _: &ContainerOf<Self>,
    ) -> Result<ContainerState, RuntimeError> {
        self.answer("inspect")?;
        Ok(self.state.lock().clone().unwrap_or(ContainerState::Created))
    }

    async fn abandon(&self, _: &ContainerOf<Self>, exit: Exit) -> Result<Exit, RuntimeError> {
        self.step("abandon").await.map(|()| exit)
    }

    fn init_stop_signal(&self, _: &ContainerOf<Self>) -> Option<i32> {
        None
    }

    async fn terminate(self: &Arc<Self>, _: &ContainerOf<Self>) -> Result<(), RuntimeError> {
        self.step("terminate").await
    }

    async fn kill(self: &Arc<Self>, container: &ContainerOf<Self>) -> Result<(), RuntimeError> {
        self.step("kill").await?;
        if self.answer("death").is_ok() {
            *self.state.lock() = Some(exited(137));
        }
        refresh(self, container).await
    }

    async fn remove(&self, _: &ContainerOf<Self>) -> Result<(), RuntimeError> {
        self.step("remove").await?;
        *self.state.lock() = None;
        Ok(())
    }

    fn group(&self, _: &ContainerOf<Self>) -> Option<Group> {
        None
    }
}

fn pod() -> SandboxId {
    SandboxId::new("pod")
}

fn id() -> ContainerId {
    ContainerId::new("main")
}

fn exited(exit_code: i32) -> ContainerState {
    ContainerState::Exited(Exit {
        exit_code,
        signal: None,
        reason: ExitReason::Error,
        message: String::new(),
        started_at: Some(Timestamp::UNIX_EPOCH),
        finished_at: Timestamp::UNIX_EPOCH,
    })
}

fn empty() -> Node {
    let node = Node::default();
    node.table.set_synced(true);
    node
}

async fn with_sandbox() -> Node {
    let node = empty();
    create(&node).await.unwrap();
    node.take_steps();
    node
}

async fn with_container() -> Node {
    let node = with_sandbox().await;
    start(&node).await.unwrap();
    node.take_steps();
    node
}

async fn create(node: &Node) -> Result<SandboxId, RuntimeError> {
    let spec = specs::sandbox("web", "uid", "/logs".as_ref());
    create_sandbox(node, &spec).await
}

async fn start(node: &Node) -> Result<ContainerState, RuntimeError> {
    let spec = specs::container("app:1", &[], "/logs".as_ref());
    let status = start_container(node, &pod(), &spec, &StartOptions::default()).await?;
    Ok(status.state)
}

async fn stop(node: &Node, grace: Duration) -> Result<ContainerState, RuntimeError> {
    Ok(stop_container(node, &id(), grace).await?.state)
}

/// Makes a call in the middle of a step that begins now.
async fn meanwhile<T>(call: impl Future<Output = T>) -> T {
    sleep(STEP / 2).await;
    call.await
}

async fn give_up<T>(call: impl Future<Output = T>) {
    assert!(timeout(STEP / 2, call).await.is_err());
}

fn is_empty(node: &Node) -> bool {
    let inventory = node.table.inventory();
    inventory.sandboxes.is_empty() && inventory.containers.is_empty()
}

#[tokio::test(start_paused = true)]
async fn two_callers_make_one_sandbox_and_start_one_program() {
    let node = empty();
    let made = join!(create(&node), meanwhile(create(&node)));
    assert_eq!(made, (Ok(pod()), Ok(pod())));
    let started = join!(start(&node), start(&node), meanwhile(start(&node)));
    assert_eq!(started, (Ok(RUNNING), Ok(RUNNING), Ok(RUNNING)));
    assert_eq!(node.take_steps(), "create_sandbox start");
}

#[tokio::test(start_paused = true)]
async fn a_caller_who_gives_up_interrupts_nothing() {
    let node = empty();
    give_up(create(&node)).await;
    sleep(STEP).await;
    give_up(start(&node)).await;
    sleep(STEP).await;
    assert!(node.container().is_running());
    give_up(remove_sandbox(&node, &pod())).await;
    sleep(4 * STEP).await;
    let steps = "create_sandbox start kill stop_sandbox remove remove_sandbox";
    assert_eq!(node.take_steps(), steps);
    assert!(is_empty(&node));
}

#[tokio::test(start_paused = true)]
async fn a_sandbox_that_is_being_made_is_listed_and_can_be_removed() {
    let node = empty();
    give_up(create(&node)).await;
    let listed = node.table.inventory().sandboxes;
    assert_eq!(listed[0].state, SandboxState::NotReady);
    remove_sandbox(&node, &listed[0].id).await.unwrap();
    let steps = "create_sandbox stop_sandbox remove_sandbox";
    assert_eq!(node.take_steps(), steps);
    assert!(is_empty(&node));
}

#[tokio::test(start_paused = true)]
async fn a_sandbox_that_could_not_be_made_is_forgotten() {
    let node = empty();
    node.fail("create_sandbox");
    assert!(create(&node).await.is_err());
    assert!(is_empty(&node));
    assert_eq!(create(&node).await, Ok(pod()));
}

#[tokio::test(start_paused = true)]
async fn a_start_is_repeated_only_if_its_program_never_ran() {
    for (failure, steps) in [("start", "start start"), ("answer", "start")] {
        let node = with_sandbox().await;
        node.fail(failure);
        assert!(start(&node).await.unwrap_err().is_retryable());
        // Silence does not show that nothing runs.
        node.fail("inspect");
        assert!(start(&node).await.is_err());
        assert_eq!(start(&node).await, Ok(RUNNING));
        assert_eq!(node.take_steps(), steps);
    }
}

#[tokio::test(start_paused = true)]
async fn a_program_whose_start_was_not_answered_is_not_removed_and_can_be_stopped() {
    for removes_first in [true, false] {
        let node = with_sandbox().await;
        node.fail("answer");
        assert!(start(&node).await.is_err());
        if removes_first {
            let removed = remove_container(&node, &id()).await;
            assert!(matches!(removed, Err(RuntimeError::Busy { .. })));
        }
        assert_eq!(stop(&node, Duration::ZERO).await, Ok(exited(137)));
        assert_eq!(node.take_steps(), "start kill");
    }
}

#[tokio::test(start_paused = true)]
async fn an_attempt_that_cannot_run_or_is_stopped_first_never_starts() {
    let message = "no such user".to_owned();
    for failure in [
        RuntimeError::StartError { message },
        unavailable("disk", "full"),
    ] {
        let node = with_sandbox().await;
        node.failures.lock().insert("start", failure.clone());
        assert_eq!(start(&node).await, Err(failure.clone()));
        assert_eq!(node.container().has_ended(), !failure.is_retryable());
        let stopped = stop(&node, GRACE).await.unwrap();
        assert_eq!(node.container().exit_code(), Some(128));
        assert_eq!(start(&node).await, Ok(stopped));
        assert_eq!(node.take_steps(), "start abandon");
    }
}

#[tokio::test(start_paused = true)]
async fn a_stop_waits_for_the_start_and_kills_after_the_grace_period() {
    let (node, begun) = (with_sandbox().await, Instant::now());
    let outcomes = join!(start(&node), meanwhile(stop(&node, GRACE)));
    assert_eq!(outcomes, (Ok(RUNNING), Ok(exited(137))));
    assert_eq!(node.take_steps(), "start terminate kill");
    assert_eq!(begun.elapsed(), GRACE + 3 * STEP);
}

#[tokio::test(start_paused = true)]
async fn a_second_stop_can_shorten_the_grace_period() {
    let (node, begun) = (with_container().await, Instant::now());
    let outcomes = join!(stop(&node, GRACE), meanwhile(stop(&node, Duration::ZERO)));
    assert_eq!(outcomes, (Ok(exited(137)), Ok(exited(137))));
    assert_eq!(node.take_steps(), "terminate kill");
    assert!(begun.elapsed() < 2 * STEP);
}

#[tokio::test(start_paused = true)]
async fn a_container_that_does_not_die_keeps_its_sandbox() {
    let (node, begun) = (with_container().await, Instant::now());
    node.fail("death");
    let error = remove_sandbox(&node, &pod()).await.unwrap_err();
    assert!(error.is_retryable() && begun.elapsed() >= KILL_WAIT);
    assert!(node.container().is_running());
    assert_eq!(node.take_steps(), "kill");
    remove_sandbox(&node, &pod()).await.unwrap();
    assert!(is_empty(&node));
}

#[tokio::test(start_paused = true)]
async fn a_removal_during_a_start_is_refused() {
    let (node, id) = (with_sandbox().await, id());
    let (started, removed) = join!(start(&node), meanwhile(remove_container(&node, &id)));
    assert_eq!(started, Ok(RUNNING));
    assert!(matches!(removed, Err(RuntimeError::Busy { .. })));
    assert_eq!(node.take_steps(), "start");
}

#[tokio::test(start_paused = true)]
async fn a_start_during_a_removal_runs_nothing_outside_the_table() {
    let (node, id) = (with_sandbox().await, id());
    node.fail("start");
    assert!(start(&node).await.is_err());
    let (removed, again, started) = join!(
        remove_container(&node, &id),
        meanwhile(remove_container(&node, &id)),
        meanwhile(start(&node)),
    );
    assert_eq!((removed, again), (Ok(()), Ok(())));
    assert!(started.unwrap_err().is_retryable());
    assert_eq!(node.take_steps(), "start remove");
}

#[tokio::test(start_paused = true)]
async fn the_removal_of_a_sandbox_kills_what_is_being_started() {
    let (node, pod) = (with_sandbox().await, pod());
    let remove = || meanwhile(remove_sandbox(&node, &pod));
    let outcomes = join!(start(&node), remove(), remove());
    assert_eq!(outcomes, (Ok(RUNNING), Ok(()), Ok(())));
    let steps = "start kill stop_sandbox remove remove_sandbox";
    assert_eq!(node.take_steps(), steps);
    assert!(is_empty(&node));
}

#[tokio::test(start_paused = true)]
async fn no_attempt_enters_a_sandbox_that_is_being_stopped() {
    let (node, pod) = (with_sandbox().await, pod());
    let (stopped, started) = join!(stop_sandbox(&node, &pod, None), meanwhile(start(&node)));
    assert_eq!(stopped, Ok(()));
    assert!(matches!(started, Err(RuntimeError::NotFound { .. })));
    assert!(node.table.containers().is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_state_only_moves_forward_and_an_end_is_announced_once() {
    let node = with_container().await;
    let (container, mut events) = (node.container(), node.table.events());
    for (reported, expected) in [
        (ContainerState::Created, RUNNING),
        (exited(3), exited(3)),
        (RUNNING, exited(3)),
        (exited(4), exited(3)),
    ] {
        *node.state.lock() = Some(reported);
        node.fail("inspect");
        refresh_until_known(Arc::downgrade(&node), container.clone()).await;
        assert_eq!(container.status().state, expected);
    }
    let event = RuntimeEvent::ContainerExited(Box::new(container.status()));
    assert_eq!(events.next().now_or_never(), Some(Some(event)));
    assert_eq!(events.next().now_or_never(), None);
}

#[tokio::test(start_paused = true)]
async fn a_broken_sandbox_is_announced_once_and_silence_breaks_none() {
    let node = with_sandbox().await;
    let (sandbox, mut events) = (node.table.sandbox(&pod()).unwrap(), node.table.events());
    node.fail("is_intact");
    assert!(refresh_sandbox(&*node, &sandbox).await.is_err());
    assert!(sandbox.is_ready());
    for _ in 0..2 {
        refresh_sandbox(&*node, &sandbox).await.unwrap();
    }
    let event = RuntimeEvent::SandboxNotReady(pod());
    assert_eq!(events.next().now_or_never(), Some(Some(event)));
    assert_eq!(events.next().now_or_never(), None);
}

#[tokio::test(start_paused = true)]
async fn calls_wait_a_while_for_a_daemon_that_is_away() {
    let node = with_container().await;
    node.table.set_synced(false);
    assert_eq!(stop(&node, GRACE).await, Err(node.outage()));
    assert_eq!(node.take_steps(), "");
    let returns = meanwhile(async { node.table.set_synced(true) });
    assert_eq!(join!(start(&node), returns).0, Ok(RUNNING));
}

#[tokio::test(start_paused = true)]
async fn a_state_directory_has_one_owner() {
    let state = tempfile::tempdir().unwrap();
    let take = async || StateLock::take(state.path()).await.unwrap();
    let first = take().await;
    assert!(first.is_some() && take().await.is_none());
    drop(first);
    // An older agent holds only one kind of lock.
    let older = records::open_lock(&state.path().join("lock")).unwrap();
    older.lock().unwrap();
    assert!(take().await.is_none());
    drop(older);
    assert!(take().await.is_some());
}
