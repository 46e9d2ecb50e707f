//! Carries out what a pod's machine asks for, and answers it. Each action is its own future: those
//! that do not depend on each other run side by side.

use super::Facilities;
use crate::devices::PodDevices;
use crate::limits::GRACE_AFTER_HOOK;
use crate::metrics::{probed, runtime_call};
use crate::pods::container::{self, Places};
use crate::pods::hooks;
use crate::pods::probes;
use crate::pods::probes::ProbeError;
use crate::pods::published_logs;
use crate::pods::termination;
use crate::pods::view::{Attempt, PodAddresses, PodView};
use error::ContainerError;
use k8s_openapi::api::core::v1::{Container, Pod, Service};
use parking_lot::{Mutex, RwLock};
use pontoon_lifecycle::internal::{ConfigError, Facts, PodObjects, container_spec, unwitnessed};
use pontoon_lifecycle::{Action, Exit, Input, ProbeOutcome, PullStep, StartFailure};
use pontoon_network::dataplane::PodAttachment;
use pontoon_runtime::{
    Capability, ContainerId, ContainerState, ContainerStatus, ImageUser, RuntimeError, SandboxId,
};
use pontoon_volumes::internal::{Inputs, PodVolumes, Usage, VolumeError, mounts};
use sandbox::SandboxError;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;
use tokio::sync::mpsc;

mod bounds;
mod container_dns;
mod container_options;
mod device_mappings;
mod error;
mod host_ports;
mod image_files;
mod options;
pub(crate) mod predecessors;
pub(crate) mod pulls;
mod rehearsal;
mod resize;
mod sandbox;
mod strays;
pub(super) mod token_files;
mod tokens;
mod written;

/// Carries out one pod's actions.
pub(crate) struct Driver {
    pub(super) node: Arc<Facilities>,
    pub(crate) view: Arc<PodView>,
    pub(super) current: Arc<RwLock<PodObjects>>,
    pub(crate) sandbox: Mutex<Option<SandboxId>>,
    pub(crate) volumes: Arc<PodVolumes>,
    pub(crate) predecessors: Mutex<Vec<predecessors::Predecessor>>,
    /// Whether the pod stops only until the next agent starts it again.
    pub(super) is_suspended: AtomicBool,
    /// Held while volumes are prepared.
    volumes_turn: tokio::sync::Mutex<()>,
    /// Held while a server is asked for the pod's ResourceClaims.
    reserving: tokio::sync::Mutex<()>,
    /// Attempts whose `preStop` hook has begun: it runs once, however often a stop is asked for.
    hooked: Mutex<BTreeSet<(String, u32)>>,
    renewals: Mutex<token_files::Renewals>,
    /// The user of each container's image, known once the image is there.
    image_users: Mutex<BTreeMap<String, ImageUser>>,
    /// The image that each container last got under each name.
    image_ids: Mutex<BTreeMap<(String, String), String>>,
}

/// What an action tells its pod's task. One queue keeps the order of a pull's steps and its end.
#[derive(Debug)]
pub(crate) enum Answer {
    Input(Input),
    /// An exit that has been compared with the terms of the pod's replicated volumes.
    JudgedExit(Input),
    Pull {
        container: String,
        image: String,
        step: PullStep,
    },
}

/// What a runtime's exit is to a machine.
pub(crate) fn exit_of(exit: pontoon_runtime::Exit) -> Exit {
    Exit {
        exit_code: exit.exit_code,
        signal: exit.signal,
        reason: exit.reason.as_str().to_owned(),
        message: exit.message,
        started_at: exit.started_at,
        finished_at: exit.finished_at,
    }
}

impl Driver {
    pub(crate) fn new(node: Arc<Facilities>, view: Arc<PodView>, current: PodObjects) -> Self {
        let current = Arc::new(RwLock::new(current));
        let volumes = PodVolumes::new(node.storage.clone(), view.pod.clone(), current.clone());
        Self {
            node,
            view,
            current,
            sandbox: Mutex::new(None),
            volumes: Arc::new(volumes),
            predecessors: Mutex::default(),
            is_suspended: AtomicBool::new(false),
            volumes_turn: tokio::sync::Mutex::default(),
            reserving: tokio::sync::Mutex::default(),
            hooked: Mutex::default(),
            renewals: Mutex::default(),
            image_users: Mutex::default(),
            image_ids: Mutex::default(),
        }
    }

    /// Carries out an action and returns the answers to it. The caller handles reports, events and
    /// the end of the pod. The steps of a pull go to `answers` at once.
    pub(crate) async fn carry_out(
        &self,
        action: Action,
        answers: &mpsc::Sender<Answer>,
    ) -> Vec<Input> {
        match action {
            Action::CreateSandbox { attempt } => vec![self.create_sandbox(attempt).await],
            Action::PrepareVolumes => vec![self.prepare_volumes().await],
            Action::EnsureImage { container } => vec![self.ensure_image(container, answers).await],
            Action::StartContainer { container, attempt } => self.start(container, attempt).await,
            Action::PostStart { container, attempt } => {
                let failure = self
                    .post_start(&container)
                    .await
                    .err()
                    .map(|it| it.to_string());
                vec![Input::PostStartDone {
                    container,
                    attempt,
                    failure,
                }]
            }
            Action::StopContainer {
                container,
                attempt,
                grace,
            } => vec![self.stop(container, attempt, grace).await],
            Action::Probe {
                container,
                attempt,
                kind,
                timeout,
            } => {
                let outcome = self.probe(&container, kind, timeout).await;
                vec![Input::Probed {
                    container,
                    attempt,
                    kind,
                    outcome,
                }]
            }
            Action::StopSandbox => vec![self.stop_sandbox().await],
            Action::RemoveSandbox => vec![self.remove_sandbox().await],
            Action::Report(_) | Action::Event(_) | Action::Removed => Vec::new(),
        }
    }

    pub(crate) fn snapshot(&self) -> PodObjects {
        self.current.read().clone()
    }

    /// Writes a warning event: something in the pod works in another way than its author asked for.
    fn warn(&self, reason: &'static str, message: String, container: Option<&str>) {
        tracing::warn!(pod = %self.view.pod.name, container, reason, message);
        let field_path = container.map(|name| format!("spec.containers{{{name}}}"));
        let reporter = &self.node.cluster.reporter;
        reporter.warning("Pod", &self.view.pod, field_path, reason, message);
    }

    async fn prepare_volumes(&self) -> Input {
        if !self.view.runtime.uses_files() {
            return Input::VolumesReady;
        }
        let _turn = self.volumes_turn.lock().await;
        if let Err(VolumeError { volume, message }) = self.set_up_volumes().await {
            return Input::VolumesFailed { volume, message };
        }
        self.volumes.publish().await;
        Input::VolumesReady
    }

    async fn set_up_volumes(&self) -> Result<(), VolumeError> {
        let (current, directory) = (self.snapshot(), self.volumes.directory());
        let listed = current.pod.spec.as_ref().and_then(|it| it.volumes.as_ref());
        if listed.is_none_or(Vec::is_empty) {
            return Ok(());
        }
        self.check_predecessors()?;
        // `fsGroup` changes the files of a volume.
        self.node.storage.pauses.wait(&current).await;
        self.volumes.attach(&current).await?;
        let inputs = Inputs {
            tokens: self.tokens(&current.pod, &directory).await?,
            // This agent starts no container before the volumes are ready.
            usage: match self.volumes.is_set_up() || self.has_live_container().await {
                true => Usage::Mounted,
                false => Usage::Unused,
            },
            memory_limit: container::pod_limits(&current.pod).memory_limit_bytes,
        };
        let (capacity, volumes) = (self.node.host.capacity, Arc::clone(&self.volumes));
        let host_ips = self.node.network.host_ips();
        let pod_ips = self.view.place.read().ips.clone();
        let prepared = tokio::task::spawn_blocking(move || {
            let facts = Facts {
                pod: &current.pod,
                references: &current.references,
                pod_ips: &pod_ips,
                host_ips: &host_ips,
                node_cpu_millis: capacity.allocatable_cpu_millis(),
                node_memory_bytes: capacity.allocatable_memory_bytes(),
                services: &[],
            };
            volumes.set_up(&facts, &inputs)?;
            if let Err(error) = token_files::keep_copy(&directory, &inputs.tokens) {
                tracing::warn!(directory = %directory.display(), %error, "after a reboot the pod will need a server for its tokens");
            }
            Ok(())
        });
        prepared.await.map_err(|panicked| VolumeError {
            volume: String::new(),
            message: panicked.to_string(),
        })?
    }

    /// Whether a container runs or is about to. In doubt, one does.
    async fn has_live_container(&self) -> bool {
        for attempt in self.view.attempts().into_values() {
            if attempt.running {
                return true;
            }
            match self.view.runtime.container_status(&attempt.id).await {
                Ok(status) if matches!(status.state, ContainerState::Exited(_)) => {}
                Err(RuntimeError::NotFound { .. }) => {}
                _ => return true,
            }
        }
        false
    }

    async fn start(&self, container: String, attempt: u32) -> Vec<Input> {
        self.node.storage.pauses.wait(&self.snapshot()).await;
        match self.try_start(&container, attempt).await {
            Ok(status) => self.started(container, attempt, status).await,
            Err(failure) => vec![Input::ContainerStartFailed {
                container,
                attempt,
                failure,
            }],
        }
    }

    async fn try_start(
        &self,
        container: &str,
        attempt: u32,
    ) -> Result<ContainerStatus, StartFailure> {
        if attempt > 0 {
            let stopped = Box::pin(self.stop_strays(container, |it| it != attempt)).await;
            stopped.map_err(|error| refused(format!("another attempt may still run: {error}")))?;
        }
        let current = self.snapshot();
        let spec = container_spec(&current.pod, container)
            .ok_or_else(|| refused(format!("the pod has no container {container}")))?;
        let admitted = self.node.admission.admit_image(&spec);
        admitted.map_err(|refusal| StartFailure::Refused {
            reason: refusal.reason.to_owned(),
            message: refusal.message,
        })?;
        let sandbox = self.sandbox.lock().clone();
        let sandbox = sandbox.ok_or_else(|| refused("the sandbox is gone"))?;
        let limited = self.check_shared_limits(&sandbox, &current.pod);
        limited.map_err(refused)?;
        let services = self.node.network.services.linked_to(&current.pod);
        let pod_ips = self.view.place.read().ips.clone();
        let wanted = &*spec;
        self.link_images(&sandbox, &current.pod, wanted)
            .await
            .map_err(refused)?;
        if self.view.runtime.uses_files() {
            let checked = self.volumes.check(wanted).await;
            checked.map_err(refused)?;
        }
        let changed = Box::pin(self.use_image_files(&sandbox, &current.pod, wanted)).await;
        let changed = changed.map_err(refused)?;
        let wanted = changed.as_deref().unwrap_or(wanted);
        let options = mounts::may_hang(&current, || self.start_options(&current, wanted));
        let mut options = options.map_err(refused)?;
        let spec = mounts::may_hang(&current, || {
            self.runtime_spec(&current, wanted, attempt, &pod_ips, &services)
        });
        let mut spec = spec.map_err(|error| StartFailure::Config {
            message: error.message,
        })?;
        let devices = PodDevices {
            plugins: &self.node.plugins,
            pod: &self.view.pod,
            runtime: &*self.view.runtime,
            reserving: &self.reserving,
        };
        let given = devices.give(&current.pod, wanted, &mut spec, &mut options);
        given.await.map_err(refused)?;
        let added = self.add_options(&sandbox, &current.pod, wanted, &mut spec, &mut options);
        Box::pin(added).await.map_err(refused)?;
        let shared = self.share_resolv_conf(&current.pod, &mut spec);
        shared.map_err(|error| refused(format!("shared resolv.conf: {error}")))?;
        let shown = self.show_termination_file(wanted, &mut spec);
        shown.map_err(|error| refused(format!("termination message file: {error}")))?;
        self.make_log_directory(&spec).await.map_err(refused)?;
        let pins = mounts::Pins::of(&self.volumes.directory(), wanted, attempt);
        let pinned = mounts::may_hang(&current, || pins.hold(&mut spec.mounts));
        pinned.map_err(|error| refused(format!("subPath: {error}")))?;
        let start = self
            .view
            .runtime
            .start_container_with(&sandbox, &spec, &options);
        let started = runtime_call("start_container", start).await;
        // A start that has not answered may still read them.
        if !started.as_ref().is_err_and(RuntimeError::is_retryable) {
            pins.release();
        }
        match started {
            Ok(status) => Ok(status),
            Err(error) => Err(self.start_failure(container, attempt, &error).await),
        }
    }

    async fn make_log_directory(
        &self,
        spec: &pontoon_runtime::ContainerSpec,
    ) -> Result<(), ContainerError> {
        let (container, attempt) = (&*spec.name, spec.attempt);
        if let Some(folder) = spec.log_path.parent()
            && self.view.runtime.uses_files()
        {
            let made = published_logs::ensure(&self.view.logs).await;
            let made = made.and(tokio::fs::create_dir_all(folder).await);
            made.map_err(|error| ContainerError::LogDirectory { error })?;
            let linked = published_logs::link(&self.view.logs, &self.view.pod, container, attempt);
            if let Err(error) = linked.await {
                let message = format!("log collectors will not find the log: {error}");
                self.warn("LogsNotPublished", message, Some(container));
            }
        }
        Ok(())
    }

    /// Mounts the file for termination messages, if the runtime can mount files and no volume is at
    /// its path.
    fn show_termination_file(
        &self,
        wanted: &Container,
        spec: &mut pontoon_runtime::ContainerSpec,
    ) -> std::io::Result<()> {
        let runtime = &self.view.runtime;
        let can_show = runtime.capabilities().has(Capability::MountNamespace);
        if !can_show || !runtime.uses_files() {
            return Ok(());
        }
        let file = self.termination_file(&wanted.name, spec.attempt);
        let mount = termination::prepare(&file, wanted)?;
        let taken = spec
            .mounts
            .iter()
            .any(|other| other.container_path == mount.container_path);
        if !taken {
            spec.mounts.push(mount);
            mounts::sort(&mut spec.mounts);
        }
        Ok(())
    }

    fn termination_file(&self, container: &str, attempt: u32) -> std::path::PathBuf {
        let directory = self.node.host.pod_directory(&self.view.pod.uid);
        termination::file(&directory, container, attempt)
    }

    fn runtime_spec(
        &self,
        current: &PodObjects,
        container: &Container,
        attempt: u32,
        pod_ips: &[IpAddr],
        services: &[Service],
    ) -> Result<pontoon_runtime::ContainerSpec, ConfigError> {
        let host_ips = self.node.network.host_ips();
        let capacity = self.node.host.capacity;
        let facts = Facts {
            pod: &current.pod,
            references: &current.references,
            pod_ips,
            host_ips: &host_ips,
            node_cpu_millis: capacity.allocatable_cpu_millis(),
            node_memory_bytes: capacity.allocatable_memory_bytes(),
            services,
        };
        let volumes = self.volumes.directory();
        let profiles = self.node.host.directory.join("seccomp");
        let places = Places {
            volumes: self.view.runtime.uses_files().then_some(&*volumes),
            logs: &self.view.logs,
            profiles: &profiles,
        };
        let users = self.image_users.lock();
        let image_user = users.get(&container.name).unwrap_or(&ImageUser::Unknown);
        let memory = capacity.memory_bytes;
        container::spec(&facts, container, attempt, memory, image_user, places)
    }

    async fn start_failure(
        &self,
        container: &str,
        attempt: u32,
        error: &RuntimeError,
    ) -> StartFailure {
        let used = matches!(
            error,
            RuntimeError::CommandNotFound { .. }
                | RuntimeError::CannotRun { .. }
                | RuntimeError::StartError { .. }
        );
        if !used {
            return StartFailure::Refused {
                reason: error.reason().to_owned(),
                message: error.to_string(),
            };
        }
        let id = self.found_id(container, attempt).await;
        StartFailure::Ended {
            id: id.map(|id| self.full_id(&id)).unwrap_or_default(),
            exit: Exit {
                exit_code: 128,
                signal: None,
                reason: error.reason().to_owned(),
                message: error.to_string(),
                started_at: None,
                finished_at: self.node.host.world.now(),
            },
        }
    }

    async fn found_id(&self, container: &str, attempt: u32) -> Option<ContainerId> {
        let mut all = self.listed_attempts(container).await.into_iter();
        all.find(|c| c.attempt == attempt).map(|c| c.id)
    }

    /// Empty if the runtime does not answer.
    async fn listed_attempts(&self, container: &str) -> Vec<ContainerStatus> {
        let inventory = self.view.runtime.list().await;
        let mut all = inventory.map(|it| it.containers).unwrap_or_default();
        all.retain(|c| c.pod_uid == self.view.pod.uid && c.name == container);
        all
    }

    fn full_id(&self, id: &ContainerId) -> String {
        format!("{}://{id}", self.view.runtime.handler())
    }

    async fn started(
        &self,
        container: String,
        attempt: u32,
        status: ContainerStatus,
    ) -> Vec<Input> {
        let id = self.full_id(&status.id);
        for warning in &status.warnings {
            self.warn("RuntimeWarning", warning.clone(), Some(&container));
        }
        let running = !matches!(status.state, ContainerState::Exited(_));
        let seen = Attempt {
            number: attempt,
            id: status.id.clone(),
            running,
        };
        self.view.set(&container, seen);
        self.limit_disk_io();
        if attempt > 0 {
            self.forget_older(&container, attempt).await;
        }
        let start = |started_at| Input::ContainerStarted {
            container: container.clone(),
            attempt,
            id: id.clone(),
            started_at,
        };
        match status.state {
            ContainerState::Running { started_at, .. } => vec![start(started_at)],
            ContainerState::Created => vec![start(self.node.host.world.now())],
            ContainerState::Exited(exit) => {
                let exit = exit_of(exit);
                match exit.started_at {
                    Some(at) => {
                        let started = start(at);
                        let exited = Input::ContainerExited {
                            container,
                            attempt,
                            exit,
                        };
                        vec![started, exited]
                    }
                    None => vec![Input::ContainerStartFailed {
                        container,
                        attempt,
                        failure: StartFailure::Ended { id, exit },
                    }],
                }
            }
        }
    }

    /// Keeps the logs and the record of one attempt before this one, as kubelet does.
    async fn forget_older(&self, container: &str, attempt: u32) {
        let Some(oldest) = attempt.checked_sub(1).filter(|oldest| *oldest > 0) else {
            return;
        };
        let uid = &self.view.pod.uid;
        let mut older = self.listed_attempts(container).await;
        older.retain(|c| c.attempt < oldest);
        for old in older {
            // What cannot be removed at this time goes with the sandbox.
            let removal = self.view.runtime.remove_container(&old.id);
            let _ = runtime_call("remove_container", removal).await;
            let words = self.termination_file(container, old.attempt);
            let _ = tokio::fs::remove_file(words).await;
            let log = container::log_path(&self.view.logs, container, old.attempt);
            let _ = published_logs::unlink(&self.view.logs, container, old.attempt).await;
            let files = pontoon_runtime::log::files_of(&log);
            for file in files {
                let (uid, name, path) = (uid.clone(), container.to_owned(), file.clone());
                self.node
                    .past
                    .run(move |past| past.logs.keep(&uid, &name, &path))
                    .await;
                let _ = tokio::fs::remove_file(file).await;
            }
        }
    }

    async fn post_start(&self, container: &str) -> Result<(), ProbeError> {
        let pod = self.snapshot().pod;
        let spec = container_spec(&pod, container);
        let spec = spec.as_deref();
        let hook = spec.and_then(|spec| spec.lifecycle.as_ref()?.post_start.as_ref());
        match (hook, self.view.attempt(container)) {
            (Some(hook), Some(attempt)) => {
                let ip = self.pod_ip();
                let run = || hooks::run(hook, &self.view.runtime, &attempt.id, ip, spec);
                let pauses = &self.node.storage.pauses;
                pauses.avoid(&self.snapshot(), run, Result::is_ok).await
            }
            _ => Ok(()),
        }
    }

    fn pod_ip(&self) -> Option<IpAddr> {
        self.view.place.read().ips.first().copied()
    }

    /// Runs the `preStop` hook once, within the grace period. Returns the rest of the grace period.
    async fn pre_stop(&self, container: &str, attempt: &Attempt, grace: Duration) -> Duration {
        let pod = self.snapshot().pod;
        let spec = container_spec(&pod, container);
        let spec = spec.as_deref().filter(|_| !grace.is_zero());
        let Some(hook) = spec.and_then(|spec| spec.lifecycle.as_ref()?.pre_stop.as_ref()) else {
            return grace;
        };
        let key = (container.to_owned(), attempt.number);
        if !self.hooked.lock().insert(key) {
            return grace;
        }
        let began = self.node.host.monotonic();
        let run = hooks::run(hook, &self.view.runtime, &attempt.id, self.pod_ip(), spec);
        let failure = match tokio::time::timeout(grace, run).await {
            Ok(Ok(())) => None,
            Ok(Err(error)) => Some(error.to_string()),
            Err(_) => Some("the grace period ended first".to_owned()),
        };
        if let Some(message) = failure {
            let message = format!("PreStopHook failed: {message}");
            self.warn("FailedPreStopHook", message, Some(container));
        }
        let took = self.node.host.monotonic().saturating_sub(began);
        grace.saturating_sub(took).max(GRACE_AFTER_HOOK)
    }

    async fn stop(&self, container: String, attempt: u32, grace: Duration) -> Input {
        let known = self
            .view
            .attempt(&container)
            .filter(|a| a.number == attempt);
        let Some(known) = known else {
            return self.unwitnessed(container, attempt);
        };
        self.node.storage.pauses.interrupt(&self.snapshot()).await;
        let began = self.node.host.monotonic();
        let (hooked, ()) = tokio::join!(
            self.pre_stop(&container, &known, grace),
            self.node.network.farewell(&self.view.pod.uid, grace),
        );
        let took = self.node.host.monotonic().saturating_sub(began);
        let grace = hooked.min(grace.saturating_sub(took).max(GRACE_AFTER_HOOK));
        let stop = self.view.runtime.stop_container(&known.id, grace);
        match runtime_call("stop_container", stop).await {
            Ok(status) => match status.state {
                ContainerState::Exited(exit) => Input::ContainerExited {
                    container,
                    attempt,
                    exit: exit_of(exit),
                },
                ContainerState::Created | ContainerState::Running { .. } => Input::StopFailed {
                    container,
                    attempt,
                    message: "it still runs".to_owned(),
                },
            },
            Err(RuntimeError::NotFound { .. }) => self.unwitnessed(container, attempt),
            Err(error) => {
                // Closing a file waits for its NFS server, whatever the signal.
                let silent = self.volumes.check_nfs_servers().await.err();
                let cause = silent.map(|it| format!("{it}; ")).unwrap_or_default();
                self.warn(
                    "FailedKillPod",
                    format!("error killing pod: {cause}{error}"),
                    Some(&container),
                );
                Input::StopFailed {
                    container,
                    attempt,
                    message: error.to_string(),
                }
            }
        }
    }

    pub(crate) fn unwitnessed(&self, container: String, attempt: u32) -> Input {
        let now = self.node.host.world.now();
        Input::ContainerExited {
            container,
            attempt,
            exit: unwitnessed(None, now),
        }
    }

    async fn probe(
        &self,
        container: &str,
        kind: pontoon_lifecycle::ProbeKind,
        timeout: Duration,
    ) -> ProbeOutcome {
        let current = self.snapshot();
        let known = self.view.attempt(container);
        let (Some(spec), Some(attempt)) = (container_spec(&current.pod, container), known) else {
            return ProbeOutcome::Unknown("no container".to_owned());
        };
        let warn = |warning: String| {
            let message = format!("{} probe warning: {warning}", kind.title());
            let key = (container.to_owned(), kind.title());
            let told = self
                .view
                .kept
                .lock()
                .probe_warnings
                .insert(key, attempt.number);
            if told != Some(attempt.number) {
                self.warn("ProbeWarning", message, Some(container));
            }
        };
        let target = probes::Target {
            warn: &warn,
            runtime: &self.view.runtime,
            id: &attempt.id,
            container: &spec,
            ip: self.pod_ip(),
        };
        let probe = || probes::probe(&target, kind, timeout);
        let pauses = &self.node.storage.pauses;
        let outcome = pauses
            .avoid(&current, probe, |it| *it == ProbeOutcome::Success)
            .await;
        // In our words, and in kubelet's.
        let (ours, result) = match outcome {
            ProbeOutcome::Success => ("success", "successful"),
            ProbeOutcome::Failure(_) => ("failure", "failed"),
            ProbeOutcome::Unknown(_) => ("unknown", "unknown"),
        };
        probed(kind.title(), ours);
        let key = (container.to_owned(), kind.title(), result);
        *self.view.kept.lock().probes.entry(key).or_default() += 1;
        outcome
    }
}

/// Adds the container's termination message to an exit that has no message of the runtime.
pub(crate) fn explained(
    node: &Facilities,
    view: &PodView,
    pod: &Pod,
    (container, attempt): (&str, u32),
    mut exit: Exit,
) -> Exit {
    let spec = container_spec(pod, container);
    if let Some(spec) = spec.filter(|_| exit.message.is_empty()) {
        let directory = node.host.pod_directory(&view.pod.uid);
        let file = termination::file(&directory, container, attempt);
        let log = container::log_path(&view.logs, container, attempt);
        let message = termination::message(&file, &log, &spec, exit.exit_code);
        exit.message = termination::fit(message, pod);
    }
    exit
}

fn is_host_network(pod: &Pod) -> bool {
    pod.spec.as_ref().and_then(|s| s.host_network) == Some(true)
}

impl Driver {
    fn attachment(&self, pod: &Pod) -> PodAttachment {
        PodAttachment {
            uid: pontoon_types::name::PodUid::new(&self.view.pod.uid),
            namespace: self.view.pod.namespace.clone(),
            name: self.view.pod.name.clone(),
            hostname: container::hostname(pod),
            host_ports: host_ports::everywhere(pod),
        }
    }

    /// The pod's place in the network: its own, or the node's.
    async fn attach(&self, pod: &Pod) -> Result<PodAddresses, SandboxError> {
        if is_host_network(pod) {
            return Ok(PodAddresses {
                ips: self.node.network.host_ips(),
                netns: None,
                host: true,
            });
        }
        self.node.network.encryption.settled().await;
        let dataplane = &self.node.network.dataplane;
        let attached = dataplane.attach(&self.attachment(pod)).await;
        let attached = attached.map_err(SandboxError::Attach)?;
        let ports = host_ports::bound(pod);
        let bound = dataplane.bind_ports(&attached.uid, &ports);
        bound.await.map_err(SandboxError::Network)?;
        Ok(PodAddresses {
            ips: vec![attached.ip],
            netns: attached.netns_path,
            host: false,
        })
    }
}

fn refused(why: impl Display) -> StartFailure {
    StartFailure::Refused {
        reason: "CreateContainerError".to_owned(),
        message: why.to_string(),
    }
}
