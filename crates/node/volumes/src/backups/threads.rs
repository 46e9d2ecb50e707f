//! The threads of a job: their priority, and their way to the agent's runtime.

use crate::limits::{BACKUP_NICENESS, BACKUP_PROCESSORS_COUNT};
use rustix::thread::{CpuSet, gettid, sched_getaffinity, sched_getcpu, sched_setaffinity};
use std::sync::mpsc;
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;

/// Lets a thread wait for a task.
#[derive(Clone, Debug)]
pub(super) struct Tasks {
    runtime: Handle,
    cancelled: CancellationToken,
}

impl Tasks {
    /// Call it on the agent's runtime.
    pub(super) fn new() -> Self {
        Self {
            runtime: Handle::current(),
            cancelled: CancellationToken::new(),
        }
    }

    pub(super) fn cancel(&self) {
        self.cancelled.cancel();
    }

    /// `None` if the job is cancelled or the agent ends.
    pub(super) fn wait<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> Option<T> {
        let task = self.cancelled.clone().run_until_cancelled_owned(task);
        self.wait_in_any_case(task).flatten()
    }

    /// `None` if the agent ends.
    pub(super) fn wait_in_any_case<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> Option<T> {
        let (sender, outcome) = mpsc::sync_channel(1);
        self.runtime.spawn(async move {
            let _ = sender.send(task.await);
        });
        outcome.recv().ok()
    }
}

/// Runs `work` with a low priority on a few processors. Linux keeps both for each thread, and the
/// threads that `work` starts inherit them. Work that pods wait for does not belong here.
pub(super) fn gently<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    std::thread::scope(|scope| {
        let thread = scope.spawn(|| {
            if let Err(error) = step_back() {
                tracing::warn!(%error, "a backup or restore runs with the priority of the agent");
            }
            work()
        });
        (thread.join()).unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

fn step_back() -> rustix::io::Result<()> {
    let (allowed, here, mut few) = (sched_getaffinity(None)?, sched_getcpu(), CpuSet::new());
    let processors = (here..CpuSet::MAX_CPU).chain(0..here);
    for processor in (processors.filter(|it| allowed.is_set(*it))).take(BACKUP_PROCESSORS_COUNT) {
        few.set(processor);
    }
    sched_setaffinity(None, &few)?;
    let niceness = rustix::process::getpriority_process(Some(gettid()))?;
    rustix::process::setpriority_process(Some(gettid()), niceness.max(BACKUP_NICENESS))
}
