//! Stops containers in their pods, so that they keep their files, and starts them after an apply.

use super::in_place;
use super::scope::{Scope, Services, belongs, is_live, template, uid};
use super::startup::{Replicas, WaitFlags};
use crate::{console::Console, error::CliError};
use k8s_openapi::api::apps::v1::Deployment;
use pontoon_compose::internal::{ServiceState, service_of, stop_patch};
use pontoon_compose_client::internal::Project;
use pontoon_operations::internal::{Found, Session, metadata};
use pontoon_types::internal::restart::{HOLD, RESTART};
use pontoon_types::internal::suggest;
use pontoon_types::internal::traffic::SHARE_NETWORK;
use pontoon_types::{sleep::SLEEP_AFTER, volume::annotation};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// Why a stop must remove the pods of a service.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Obstacle {
    #[error("it is a task")]
    Task,
    #[error("its mode is global")]
    Global,
    /// Only such pods run on nodes that do not know the annotation.
    #[error("an earlier release started it")]
    EarlierRelease,
    #[error("it has sleep-after")]
    Sleeps,
    #[error("another service uses its network")]
    SharesNetwork,
    #[error("its rollout has not finished")]
    Rollout,
}

/// The workloads that have held or exited pods before an apply.
/// `None` if there may be some that the account cannot list.
pub(in crate::verbs) struct IdleWorkloads(Option<Snapshot>);

#[derive(Default)]
struct Snapshot {
    /// By the uids of their workloads.
    templates: BTreeMap<String, Value>,
    /// Their uids. A replica that the apply adds may exit at once, and must not run twice.
    pods: BTreeSet<String>,
}

impl Snapshot {
    async fn read(scope: &Scope<'_>) -> Result<Self, CliError> {
        let workloads = workloads(scope, &scope.choose(&[])?).await?;
        if workloads.is_empty() {
            return Ok(Self::default());
        }
        let pods = scope.list(&["pods"]).await?;
        let templates = workloads
            .iter()
            .map(|it| (uid(&it.value).to_owned(), template(&it.value).clone()));
        Ok(Self {
            templates: templates.collect(),
            pods: pods.iter().map(|it| uid(&it.value).to_owned()).collect(),
        })
    }
}

impl IdleWorkloads {
    pub async fn read(session: &Session, project: &Project) -> Result<Self, CliError> {
        let scope = Scope::of(session, project);
        let snapshot = match Box::pin(Snapshot::read(&scope)).await {
            // An account that deploys often may list nothing.
            Err(error) if error.is_forbidden() && project.was_deployed() => return Ok(Self(None)),
            Err(error) if error.is_forbidden() => Snapshot::default(),
            answer => answer?,
        };
        Ok(Self(Some(snapshot)))
    }

    /// Follows an apply of the whole project.
    pub async fn start_all(
        &self,
        session: &Session,
        console: &mut Console,
        project: &Project,
    ) -> Result<(), CliError> {
        let scope = Scope::of(session, project);
        let (services, waiting) = (scope.choose(&[])?, WaitFlags::default());
        Box::pin(self.start(&scope, console, &services, &waiting)).await
    }

    /// A workload that has changed gets other pods, so its earlier ones must not run again.
    pub(super) async fn start(
        &self,
        scope: &Scope<'_>,
        console: &mut Console,
        services: &Services,
        waiting: &WaitFlags,
    ) -> Result<(), CliError> {
        let Some(Snapshot { templates, pods }) = &self.0 else {
            console.note("note: if a service is stopped and has not changed, it stays stopped, because this account may not list pods and workloads");
            return Ok(());
        };
        if templates.is_empty() {
            return Ok(());
        }
        let (workloads, mut unchanged) = (scope.workloads(services).await?, Services::new());
        for Found { value, .. } in &workloads {
            if templates.get(uid(value)) == Some(template(value)) && stop_patch(value).is_some() {
                unchanged.extend(service_of(value).map(str::to_owned));
            }
        }
        let chosen = |it: &Value| has_exited(it) && pods.contains(uid(it));
        Box::pin(in_place::start(
            scope, console, &workloads, &unchanged, waiting, chosen,
        ))
        .await
    }
}

impl Obstacle {
    pub fn of(deployment: Deployment) -> Option<Self> {
        let replicas = Replicas::from(&deployment);
        let pod = deployment
            .spec
            .and_then(|it| it.template.metadata)
            .unwrap_or_default();
        if annotation(&pod, RESTART).is_none() {
            Some(Self::EarlierRelease)
        } else if annotation(&deployment.metadata, SLEEP_AFTER).is_some() {
            Some(Self::Sleeps)
        } else if annotation(&pod, SHARE_NETWORK).is_some() {
            Some(Self::SharesNetwork)
        } else {
            (!replicas.are_updated()).then_some(Self::Rollout)
        }
    }
}

/// Asks the nodes to stop containers. Gives the services whose pods stay, and warns of the others.
pub(super) async fn stop(
    scope: &Scope<'_>,
    console: &mut Console,
    services: &Services,
    grace_seconds: Option<u32>,
) -> Result<Services, CliError> {
    let value = grace_seconds.map_or_else(|| "true".to_owned(), |it| it.to_string());
    let (pods, mut kept) = (scope.list(&["pods"]).await?, Services::new());
    for workload in scope.workloads(services).await? {
        let service = Services::from_iter(service_of(&workload.value).map(str::to_owned));
        let own = Vec::from_iter(
            pods.iter()
                .filter(|it| belongs(&it.value, &service) && is_live(&it.value)),
        );
        if own.is_empty() || stop_patch(&workload.value).is_none() {
            continue;
        }
        let key = scope.key(&workload.value);
        let obstacle = match workload.resource.kind.as_str() {
            "Job" => Some(Obstacle::Task),
            "DaemonSet" => Some(Obstacle::Global),
            _ => Obstacle::of(workload.typed()?),
        };
        if let Some(obstacle) = obstacle {
            console.note(&format!(
                "Warning: {key} loses its pods and its files outside volumes, because {obstacle}"
            ));
            continue;
        }
        for pod in own.into_iter().filter(|it| !has_exited(&it.value)) {
            console.note(&format!("Stopping {key}."));
            in_place::annotate(scope, console, pod, json!({HOLD: value})).await?;
        }
        if has_host_port(workload.typed()?) {
            console.note(&format!(
                "note: {key} keeps its ports on its node. `{command}` frees them.",
                command = suggest!("pontoon compose rm {}", key)
            ));
        }
        kept.extend(service);
    }
    Ok(kept)
}

fn has_host_port(deployment: Deployment) -> bool {
    let pod = deployment.spec.and_then(|it| it.template.spec);
    pod.into_iter()
        .flat_map(|it| it.containers)
        .flat_map(|it| it.ports.unwrap_or_default())
        .any(|it| it.host_port.is_some())
}

/// The workloads of these services that have a held or exited pod.
pub(super) async fn workloads(
    scope: &Scope<'_>,
    services: &Services,
) -> Result<Vec<Found>, CliError> {
    let mut pods = scope.list(&["pods"]).await?;
    pods.retain(|it| belongs(&it.value, services) && is_idle(&it.value));
    if pods.is_empty() {
        return Ok(Vec::new());
    }
    let idle = Services::from_iter(
        pods.iter()
            .filter_map(|it| service_of(&it.value))
            .map(str::to_owned),
    );
    scope.workloads(&idle).await
}

/// Whether a start would run its container again.
pub(super) fn is_idle(pod: &Value) -> bool {
    in_place::is_possible(pod) && (is_held(pod) || has_exited(pod))
}

pub(super) fn is_held(pod: &Value) -> bool {
    annotation(&metadata(pod), HOLD).is_some()
}

pub(super) fn has_exited(pod: &Value) -> bool {
    matches!(ServiceState::of(pod), ServiceState::Exited(_))
}
