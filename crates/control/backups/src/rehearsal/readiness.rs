//! Whether the workloads of a scratch namespace are Ready, and stay so. Pure.

use super::{Scope, WORKLOADS};
use crate::claims;
use crate::limits::{REHEARSAL_ATTEMPTS, REHEARSAL_SETTLE};
use crate::records::Stage;
use k8s_openapi::api::core::v1::{ContainerStatus, Event, PersistentVolumeClaim, Pod};
use pontoon_api::Resource as _;
use pontoon_objects::start_order::workloads;
use pontoon_objects::summaries::{Phase, PodSummary};
use pontoon_state::{DecodeError, Object, View};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

#[derive(Debug)]
pub(super) enum Verdict {
    Restoring(Cause),
    Waiting(Cause),
    /// All is Ready, and has been so for too short a time.
    Settling,
    Ready,
    Failed(Cause),
}

#[derive(Debug, Clone)]
pub(super) struct Cause {
    pub(super) text: String,
    /// The pod and the container whose log tells more, and whether it is that before a restart.
    pub(super) log: Option<(Arc<Object>, String, bool)>,
}

/// Restart counts, by the uid of the pod and the name of the container.
type Restarts = BTreeMap<(Arc<str>, String), u32>;

/// What earlier looks have seen. A new leader begins again, which only takes longer.
#[derive(Default)]
pub(super) struct Observer {
    /// The restarts for which something else may be to blame that was still starting.
    excused: Restarts,
    /// Since when all is Ready with these restarts, in monotonic time.
    steady: Option<(Duration, Restarts)>,
}

struct ScratchPod {
    object: Arc<Object>,
    summary: Arc<PodSummary>,
    statuses: Vec<ContainerStatus>,
    has_probes: bool,
}

impl<T: Into<String>> From<T> for Cause {
    fn from(text: T) -> Self {
        Self {
            text: text.into(),
            log: None,
        }
    }
}

impl Observer {
    pub(super) fn judge(
        &mut self,
        view: &View,
        namespace: &str,
        scope: &Scope,
        now: Duration,
    ) -> Result<Verdict, DecodeError> {
        let (pods, steady) = (pods(view, namespace)?, self.steady.take());
        let restarts: Restarts = pods
            .iter()
            .flat_map(|pod| pod.statuses.iter().map(move |it| pod.restarts(it)))
            .collect();
        if let Some(verdict) = of_volumes(view, namespace) {
            self.excused = restarts;
            return Ok(verdict);
        }
        if let Some(cause) = self.failure(view, &pods) {
            return Ok(Verdict::Failed(cause));
        }
        let unready = pods.iter().filter(|it| !it.summary.is_ready);
        // A database explains its clients.
        if let Some(pod) = unready.min_by_key(|it| (!it.has_data(), it.is_starting())) {
            return Ok(Verdict::Waiting(pod.cause(view)));
        }
        if let Some(verdict) = of_workloads(view, namespace, scope)? {
            return Ok(verdict);
        }
        if pods.is_empty() {
            return Ok(Verdict::Failed(
                "nothing was tested: no workload has a running pod".into(),
            ));
        }
        if scope.volumes > 0 && !pods.iter().any(ScratchPod::has_data) {
            return Ok(Verdict::Failed(
                "no data was tested: no running pod uses a restored PVC".into(),
            ));
        }
        let is_probed = pods.iter().all(|it| it.has_probes) && restarts.values().all(|it| *it == 0);
        let settle = if is_probed {
            REHEARSAL_SETTLE.0
        } else {
            REHEARSAL_SETTLE.1
        };
        let since = steady.filter(|it| it.1 == restarts).map_or(now, |it| it.0);
        self.steady = Some((since, restarts));
        Ok(match now.saturating_sub(since) < settle {
            true => Verdict::Settling,
            false => Verdict::Ready,
        })
    }

    /// A client may crash until its database is up. A pod with data is taken to wait only for
    /// others with data, and for images.
    fn failure(&mut self, view: &View, pods: &[ScratchPod]) -> Option<Cause> {
        let starting = || pods.iter().filter(|it| it.is_starting());
        let is_any_starting = starting().next().is_some();
        let is_data_starting = starting().any(|it| it.has_data() || it.is_being_created());
        let mut failed = Vec::new();
        for pod in pods {
            let is_excused = is_data_starting || (is_any_starting && !pod.has_data());
            let mut has_failed = matches!(pod.summary.phase, Phase::Failed);
            for (key, count) in pod.statuses.iter().map(|it| pod.restarts(it)) {
                let excused = self.excused.entry(key).or_default();
                if is_excused {
                    *excused = count;
                }
                has_failed |= count.saturating_sub(*excused) >= REHEARSAL_ATTEMPTS;
            }
            failed.extend(has_failed.then_some(pod));
        }
        Some(
            failed
                .into_iter()
                .min_by_key(|it| !it.has_data())?
                .cause(view),
        )
    }
}

impl ScratchPod {
    fn restarts(&self, it: &ContainerStatus) -> ((Arc<str>, String), u32) {
        (
            (self.object.meta.uid.clone(), it.name.clone()),
            it.restart_count.unsigned_abs(),
        )
    }

    fn has_data(&self) -> bool {
        !self.summary.claims.is_empty()
    }

    fn is_starting(&self) -> bool {
        !self.summary.is_ready
            && self.object.meta.node.is_some()
            && self.statuses.iter().all(|it| it.restart_count == 0)
    }

    fn is_being_created(&self) -> bool {
        self.statuses
            .iter()
            .all(|it| it.state.as_ref().is_none_or(|it| it.waiting.is_some()))
    }

    fn cause(&self, view: &View) -> Cause {
        let name = &self.object.key.name;
        let exits = self.statuses.iter().filter_map(|it| {
            let mut states = it.state.iter().chain(&it.last_state);
            let end = states.find_map(|it| it.terminated.as_ref())?;
            (end.exit_code != 0 || it.restart_count > 0).then_some((it, end))
        });
        if let Some((status, end)) = exits.max_by_key(|it| it.0.restart_count) {
            let runs_again = status.state.as_ref().is_some_and(|it| it.running.is_some());
            return Cause {
                text: format!(
                    "container {} of pod {name} exits with code {} ({}); restarts: {}",
                    status.name,
                    end.exit_code,
                    end.reason.as_deref().unwrap_or("Error"),
                    status.restart_count
                ),
                log: Some((self.object.clone(), status.name.clone(), runs_again)),
            };
        }
        let text = match &self.object.meta.node {
            Some(node) if self.statuses.is_empty() => format!(
                "node {node} has not started pod {name} (that needs an agent of 0.3.0 or later)"
            ),
            _ => format!("pod {name} is not Ready"),
        };
        let unready = self.statuses.iter().find(|it| !it.ready);
        Cause {
            text: text + &last_warning(view, &self.object),
            log: unready.map(|it| (self.object.clone(), it.name.clone(), false)),
        }
    }
}

/// Those that should be running.
fn pods(view: &View, namespace: &str) -> Result<Vec<ScratchPod>, DecodeError> {
    let mut pods = Vec::new();
    for object in view.list(Pod::RESOURCE, Some(namespace)) {
        let summary = view.summary::<PodSummary>(object)?;
        if matches!(summary.phase, Phase::Succeeded) || summary.has_completed() {
            continue;
        }
        let pod: Pod = object.content()?;
        let (spec, status) = (pod.spec.unwrap_or_default(), pod.status.unwrap_or_default());
        let statuses = [status.init_container_statuses, status.container_statuses];
        pods.push(ScratchPod {
            object: object.clone(),
            summary,
            statuses: statuses.into_iter().flatten().flatten().collect(),
            has_probes: spec
                .containers
                .iter()
                .all(|it| it.readiness_probe.is_some()),
        });
    }
    Ok(pods)
}

fn of_volumes(view: &View, namespace: &str) -> Option<Verdict> {
    let own = crate::records::restores(view).filter(|(path, _)| claims::split(path).0 == namespace);
    let (path, restore) = own.max_by_key(|(_, it)| (it.stage == Stage::GivenUp, it.failures))?;
    let name = claims::split(&path).1;
    let text = match [&restore.error, &restore.waiting]
        .into_iter()
        .find(|it| !it.is_empty())
    {
        Some(why) => format!("pvc/{name} is not restored: {why}"),
        None => format!("pvc/{name} is being restored"),
    };
    Some(
        match restore.stage == Stage::GivenUp || restore.failures >= REHEARSAL_ATTEMPTS {
            true => Verdict::Failed(text.into()),
            false => Verdict::Restoring(text.into()),
        },
    )
}

/// `None` if each workload has all its pods.
fn of_workloads(
    view: &View,
    namespace: &str,
    scope: &Scope,
) -> Result<Option<Verdict>, DecodeError> {
    let mut count = 0;
    for (kind, resource) in WORKLOADS {
        for object in view
            .list(resource, Some(namespace))
            .filter(|it| it.controller().is_none())
        {
            count += u64::from(!object.meta.deleting);
            let value = object.value()?;
            let number = |pointer: &str| {
                value
                    .pointer(pointer)
                    .and_then(|it| it.as_i64())
                    .unwrap_or(0)
            };
            let (ready, wanted) = match kind {
                "pod" => continue,
                "daemonset" => (
                    number("/status/numberReady"),
                    number("/status/desiredNumberScheduled"),
                ),
                _ => (number("/status/readyReplicas"), number("/spec/replicas")),
            };
            if ready < wanted || number("/status/observedGeneration") < object.meta.generation {
                let (name, why) = (&object.key.name, last_warning(view, object));
                let text = format!("{kind}/{name} has {ready} of {wanted} pods Ready{why}");
                return Ok(Some(Verdict::Waiting(text.into())));
            }
        }
    }
    Ok((count < scope.workloads)
        .then(|| Verdict::Failed("one of its workloads was deleted or preempted".into())))
}

/// The newest warning about an object or its dependents, after a colon. It only explains.
fn last_warning(view: &View, object: &Object) -> String {
    let dependents = view.owned_by(&object.meta.uid).map(|it| &*it.meta.uid);
    let uids: BTreeSet<&str> = dependents.chain([&*object.meta.uid]).collect();
    let warnings = view
        .list(Event::RESOURCE, Some(&*object.key.namespace))
        .filter_map(|it| {
            let event: Event = it.content().ok()?;
            let is_about =
                event.type_? == "Warning" && uids.contains(event.involved_object.uid?.as_str());
            is_about.then_some((it.revision, event.message?))
        });
    warnings
        .max()
        .map(|(_, text)| format!(": {text}"))
        .unwrap_or_default()
}

/// The first pod of the workload `KIND/NAME`.
pub(super) fn pod_of(view: &View, namespace: &str, workload: &str) -> Option<Arc<Object>> {
    let (kind, name) = workload.split_once('/')?;
    let (_, resource) = WORKLOADS.into_iter().find(|it| it.0 == kind)?;
    let mut pods = view.list(Pod::RESOURCE, Some(namespace));
    let pod = pods.find(|pod| {
        let owners = workloads(view, namespace, pod.controller())
            .into_iter()
            .flatten();
        owners
            .chain([*pod])
            .any(|it| *it.key.resource == *resource && *it.key.name == *name)
    });
    pod.cloned()
}

/// The PVCs that no running pod has, so that only their restore was tested.
pub(super) fn unused_claims(view: &View, namespace: &str) -> Result<Vec<String>, DecodeError> {
    let pods = pods(view, namespace)?;
    let used: BTreeSet<&str> = pods
        .iter()
        .flat_map(|it| it.summary.claims.iter())
        .map(|it| &**it)
        .collect();
    let names = view
        .list(PersistentVolumeClaim::RESOURCE, Some(namespace))
        .map(|it| &*it.key.name);
    Ok(names
        .filter(|it| !used.contains(it))
        .map(str::to_owned)
        .collect())
}
