//! Runs the commands that pods name for before and after the backup of their volumes.

use super::copy::Hooks;
use super::error::JobError;
use super::scratch::Scratch;
use super::settings::{self, AFTER, BEFORE, FREEZE, Hook};
use super::source::{Source, users};
use super::threads::Tasks;
use crate::limits::FREEZE_TIMEOUT;
use crate::ports::{RunningPod, Workloads};
use pontoon_runtime::ContainerId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use tokio::sync::watch;

/// The uids of the pods that are between their two commands. Another backup of such a pod
/// waits, because the first command after would undo both commands before.
pub(super) type Busy = watch::Sender<BTreeSet<String>>;

/// A hook for the container that runs at this moment.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Call {
    pod: String,
    handler: String,
    container: String,
    hook: Hook,
}

pub(super) struct PodHooks<'a> {
    pods: &'a Arc<dyn Workloads>,
    sources: &'a [Source],
    busy: &'a Busy,
    scratch: &'a Scratch,
    tasks: &'a Tasks,
    /// Set while the backup waits for a command.
    is_waiting: &'a AtomicBool,
    taken: BTreeSet<String>,
    owed: Vec<Call>,
    pub(super) warnings: Vec<String>,
}

impl Call {
    pub(super) fn is_for(&self, pod: &RunningPod) -> bool {
        pod.containers
            .values()
            .any(|it| it.as_str() == self.container)
    }

    /// A command that is given up is killed.
    pub(super) async fn run(self, pods: Arc<dyn Workloads>) -> io::Result<()> {
        let Hook {
            command, timeout, ..
        } = self.hook;
        let failed =
            |why: &str| io::Error::other(format!("{:?} in pod {} {why}", command[0], self.pod));
        let container = ContainerId::new(self.container);
        let run = pods.exec(&self.handler, &container, command.clone());
        match tokio::time::timeout(timeout, run).await {
            Ok(Ok((0, _))) => Ok(()),
            Ok(Ok((code, output))) => {
                let last = output.trim().lines().last().unwrap_or("no output");
                Err(failed(&format!("exited with {code}: {last:.200}")))
            }
            Ok(Err(error)) => Err(failed(&format!("cannot be run: {error}"))),
            Err(_) => Err(failed(&format!("did not end within {timeout:?}"))),
        }
    }
}

impl<'a> PodHooks<'a> {
    pub(super) fn new(
        pods: &'a Arc<dyn Workloads>,
        sources: &'a [Source],
        busy: &'a Busy,
        scratch: &'a Scratch,
        tasks: &'a Tasks,
        is_waiting: &'a AtomicBool,
    ) -> Self {
        Self {
            pods,
            sources,
            busy,
            scratch,
            tasks,
            is_waiting,
            taken: BTreeSet::new(),
            owed: Vec::new(),
            warnings: Vec::new(),
        }
    }

    /// The shortest time that a pod of the group names.
    pub(super) fn freeze_timeout(&self) -> Result<Duration, JobError> {
        let mut named = Vec::new();
        for pod in users(&**self.pods, self.sources) {
            named.extend(settings::duration(&pod.objects.pod, FREEZE)?);
        }
        Ok(named.into_iter().min().unwrap_or(FREEZE_TIMEOUT))
    }

    /// A container that does not run writes nothing, so its volume is backed up without the hook.
    fn call(&mut self, pod: &RunningPod, prefixes: &[&str]) -> Result<Option<Call>, JobError> {
        let Some(hook) = settings::hook(&pod.objects.pod, prefixes)? else {
            return Ok(None);
        };
        let name = &hook.container;
        let Some(id) = pod.containers.get(name) else {
            self.warnings.push(format!(
                "{:?} was left out, because container {name} of pod {} does not run",
                hook.command[0], pod.id.name
            ));
            return Ok(None);
        };
        Ok(Some(Call {
            pod: pod.id.name.clone(),
            handler: pod.handler.clone(),
            container: id.to_string(),
            hook,
        }))
    }

    fn take(&mut self, uids: BTreeSet<String>) -> Option<()> {
        let add = |busy: &mut BTreeSet<String>| {
            let is_free = busy.is_disjoint(&uids);
            busy.extend(uids.iter().filter(|_| is_free).cloned());
            is_free
        };
        while !self.busy.send_if_modified(add) {
            let (mut busy, uids) = (self.busy.subscribe(), uids.clone());
            let free = async move { busy.wait_for(|it| it.is_disjoint(&uids)).await.is_ok() };
            self.tasks.wait(free)?;
        }
        self.taken = uids;
        Some(())
    }
}

impl Hooks for PodHooks<'_> {
    fn before(&mut self) -> Result<bool, JobError> {
        let (mut calls, mut uids) = (Vec::new(), BTreeSet::new());
        let pods = users(&**self.pods, self.sources);
        for pod in pods.into_iter().filter(|it| !it.is_ending) {
            let pair = (self.call(&pod, BEFORE)?, self.call(&pod, AFTER)?);
            if pair.0.is_some() || pair.1.is_some() {
                uids.insert(pod.id.uid.clone());
                calls.push(pair);
            }
        }
        self.is_waiting.store(!calls.is_empty(), Relaxed);
        self.take(uids).ok_or(JobError::Stopped)?;
        let has_any = calls.iter().any(|(before, _)| before.is_some());
        for (before, after) in calls {
            if let Some(after) = after {
                self.owed.insert(0, after);
                self.scratch.owe(&self.owed)?;
            }
            let Some(before) = before else { continue };
            let is_required = before.hook.is_required;
            let run = before.run(Arc::clone(self.pods));
            if let Err(error) = self.tasks.wait(run).ok_or(JobError::Stopped)? {
                let error = JobError::PreHook(error);
                if is_required {
                    return Err(error);
                }
                self.warnings.push(error.to_string());
            }
        }
        self.is_waiting.store(false, Relaxed);
        Ok(has_any)
    }

    fn after(&mut self) {
        self.is_waiting.store(!self.owed.is_empty(), Relaxed);
        while let Some(call) = self.owed.first() {
            let run = call.clone().run(Arc::clone(self.pods));
            // If the agent ends, the next one runs the rest.
            let Some(outcome) = self.tasks.wait_in_any_case(run) else {
                return;
            };
            if let Err(error) = outcome {
                tracing::warn!(%error, "a command after a backup has failed");
                (self.warnings).push(format!("the command after the backup has failed: {error}"));
            }
            self.owed.remove(0);
            // At worst, the next agent runs it again.
            let _ = self.scratch.owe(&self.owed);
        }
        self.is_waiting.store(false, Relaxed);
        let taken = std::mem::take(&mut self.taken);
        (self.busy).send_modify(|busy| busy.retain(|uid| !taken.contains(uid)));
    }
}

impl Drop for PodHooks<'_> {
    fn drop(&mut self) {
        self.after();
    }
}
