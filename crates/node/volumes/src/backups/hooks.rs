//! Runs the commands that pods name for before and after the backup of their volume.

use super::Failure;
use super::copy::Hooks;
use super::scratch::Scratch;
use super::settings::{self, AFTER, BEFORE, FREEZE, Hook};
use super::threads::Tasks;
use crate::driver::Driver;
use crate::limits::FREEZE_TIMEOUT;
use crate::pods::Pods;
use crate::view::Stage;
use pontoon_runtime::{ContainerId, Runtime};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// The uids of the pods that are between their two commands. The backup of a pod's second volume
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
    pods: &'a Pods,
    volume: &'a str,
    busy: &'a Busy,
    scratch: &'a Scratch,
    tasks: &'a Tasks,
    taken: BTreeSet<String>,
    owed: Vec<Call>,
    pub(super) warnings: Vec<String>,
}

impl Call {
    /// A command that is given up is killed.
    pub(super) async fn run(
        self,
        runtimes: BTreeMap<String, Arc<dyn Runtime>>,
    ) -> Result<(), String> {
        let Hook {
            command, timeout, ..
        } = self.hook;
        let failed = |why: &str| format!("{:?} in pod {} {why}", command[0], self.pod);
        let runtime = (runtimes.get(&self.handler)).ok_or_else(|| failed("has no runtime"))?;
        let container = ContainerId::new(self.container);
        let run = crate::probes::exec(runtime, &container, command.clone());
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
        pods: &'a Pods,
        volume: &'a str,
        busy: &'a Busy,
        scratch: &'a Scratch,
        tasks: &'a Tasks,
    ) -> Self {
        Self {
            pods,
            volume,
            busy,
            scratch,
            tasks,
            taken: BTreeSet::new(),
            owed: Vec::new(),
            warnings: Vec::new(),
        }
    }

    /// The shortest time that a pod of the volume names.
    pub(super) fn freeze_timeout(&self) -> Result<Duration, String> {
        let mut named = Vec::new();
        for driver in self.users() {
            named.extend(settings::duration(&driver.snapshot().pod, FREEZE)?);
        }
        Ok(named.into_iter().min().unwrap_or(FREEZE_TIMEOUT))
    }

    fn users(&self) -> Vec<Arc<Driver>> {
        let mut drivers = self.pods.drivers(Stage::Live);
        drivers.retain(|it| it.snapshot().references.volumes.contains_key(self.volume));
        drivers
    }

    /// A container that does not run writes nothing, so its volume is backed up without the hook.
    fn call(&mut self, driver: &Driver, prefixes: &[&str]) -> Result<Option<Call>, String> {
        let Some(hook) = settings::hook(&driver.snapshot().pod, prefixes)? else {
            return Ok(None);
        };
        let (view, name) = (&driver.view, &hook.container);
        let Some(attempt) = view.attempt(name).filter(|attempt| attempt.running) else {
            self.warnings.push(format!(
                "{:?} was left out, because container {name} of pod {} does not run",
                hook.command[0], view.pod.name
            ));
            return Ok(None);
        };
        Ok(Some(Call {
            pod: view.pod.name.clone(),
            handler: view.runtime.handler().to_owned(),
            container: attempt.id.to_string(),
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
    fn before(&mut self) -> Result<bool, Failure> {
        let (mut calls, mut uids) = (Vec::new(), BTreeSet::new());
        for driver in self.users() {
            let pair = (self.call(&driver, BEFORE)?, self.call(&driver, AFTER)?);
            if pair.0.is_some() || pair.1.is_some() {
                uids.insert(driver.view.pod.uid.clone());
                calls.push(pair);
            }
        }
        let stopped = "the job was stopped";
        self.take(uids).ok_or(stopped)?;
        let has_any = calls.iter().any(|(before, _)| before.is_some());
        for (before, after) in calls {
            if let Some(after) = after {
                self.owed.insert(0, after);
                self.scratch.owe(&self.owed)?;
            }
            let Some(before) = before else { continue };
            let is_required = before.hook.is_required;
            let run = before.run(self.pods.context().handlers());
            if let Err(error) = self.tasks.wait(run).ok_or(stopped)? {
                let text = format!("the command before the backup has failed: {error}");
                if is_required {
                    return Err(text.into());
                }
                self.warnings.push(text);
            }
        }
        Ok(has_any)
    }

    fn after(&mut self) {
        while let Some(call) = self.owed.first() {
            let run = call.clone().run(self.pods.context().handlers());
            // If the agent ends, the next one runs the rest.
            let Some(outcome) = self.tasks.wait_in_any_case(run) else {
                return;
            };
            if let Err(error) = outcome {
                tracing::warn!(error, "a command after a backup has failed");
                (self.warnings).push(format!("the command after the backup has failed: {error}"));
            }
            self.owed.remove(0);
            // At worst, the next agent runs it again.
            let _ = self.scratch.owe(&self.owed);
        }
        let taken = std::mem::take(&mut self.taken);
        (self.busy).send_modify(|busy| busy.retain(|uid| !taken.contains(uid)));
    }
}

impl Drop for PodHooks<'_> {
    fn drop(&mut self) {
        self.after();
    }
}
