//! The gRPC service for administrators. Every server answers it.

use crate::limits::{CONTROL_ATTEMPTS, PROBES, RELEASE_FILES, TIMEOUT_SECONDS};
use crate::plan::{Probes, Scope};
use crate::run::{Goal, REBOOT, Release, Run, State, UPGRADE};
use crate::updaters::{Endpoint, Replies, Updaters, blocking};
use crate::{disruption, step, store};
use futures::future::join_all;
use k8s_openapi::api::core::v1::Node;
use pontoon_identity::Identity;
use pontoon_objects::VerbError;
use pontoon_release::internal::Manifest;
use pontoon_state::{Transaction, View};
use pontoon_wire::internal::pontoon::v1 as wire;
use pontoon_world::World;
use std::collections::BTreeSet;
use std::sync::Arc;
use tonic::service::Routes;
use tonic::{Request, Response, Status};
use wire::control_maintenance_request::Verb;
use wire::maintenance_server::{Maintenance, MaintenanceServer};

/// Decides who may upgrade and reboot.
#[tonic::async_trait]
pub trait Authorizer: Send + Sync {
    /// Refuses all but administrators.
    async fn permit(&self, identity: &Identity) -> Result<(), VerbError>;
}

struct Service {
    updaters: Updaters,
    authorizer: Box<dyn Authorizer>,
    world: World,
}

type Answer<T> = Result<Response<T>, Status>;

/// The service for the API port.
#[must_use]
pub fn api_routes(updaters: Updaters, authorizer: Box<dyn Authorizer>, world: World) -> Routes {
    Routes::default().add_service(MaintenanceServer::new(Service {
        updaters,
        authorizer,
        world,
    }))
}

#[tonic::async_trait]
impl Maintenance for Service {
    async fn upload(
        &self,
        request: Request<wire::ReleasePiece>,
    ) -> Answer<wire::ReleasePieceStored> {
        let piece = self.permitted(request).await?;
        self.updaters.store_everywhere(piece).await?;
        Ok(Response::new(wire::ReleasePieceStored {}))
    }

    async fn start(
        &self,
        request: Request<wire::StartMaintenanceRequest>,
    ) -> Answer<wire::MaintenancePlan> {
        let asked = self.permitted(request).await?;
        let (name, view) = (name_of(asked.kind())?, self.view().await?);
        let goal = if name == UPGRADE {
            Goal::Upgrade
        } else {
            Goal::Reboot
        };
        validate(goal, &asked)?;
        refuse_beside(&view, |it| {
            it.is_busy() || (it.name() == name && it.is_open())
        })?;
        let manifests = self.inspect(&asked.files).await?;
        refuse_beside(&view, |run| {
            manifests
                .iter()
                .any(|it| run.is_partly_finished(&it.digest))
        })?;
        let probes = self.probe(&view).await;
        let scope = Scope {
            goal,
            releases: &manifests,
            only: &asked.only,
            skip: &asked.skip,
        };
        let mut plan = scope.plan(probes);
        let leader = self
            .updaters
            .replica
            .leadership()
            .leader
            .unwrap_or_default();
        plan.machines.sort_by_key(|it| step::rank(goal, it, leader));
        let mut releases = Vec::new();
        for (
            &file,
            Manifest {
                version, digest, ..
            },
        ) in asked.files.iter().zip(manifests)
        {
            releases.push(Release {
                file,
                version,
                digest,
            });
        }
        let run = Run {
            id: self.world.entropy().uuid().to_string(),
            attempt: 0,
            goal,
            state: State::Running,
            releases,
            machines: plan.machines,
            timeout_seconds: asked.timeout_seconds,
            needs_backup: goal == Goal::Upgrade && !asked.no_backup,
            known_faults: None,
            ignored_namespaces: namespaces(&asked.ignored_namespaces)?,
            waiting_for: String::new(),
        };
        if !asked.dry_run && plan.obstacles.is_empty() && !self.commit(&view, &run).await? {
            return Err(changed());
        }
        let voters = self
            .updaters
            .replica
            .members()
            .iter()
            .filter(|it| it.voter)
            .count();
        let message = run.message();
        let warnings = blocking(move || Ok(disruption::warnings(&view, &run, voters))).await?;
        Ok(Response::new(wire::MaintenancePlan {
            run: Some(message),
            obstacles: plan
                .obstacles
                .iter()
                .map(|(name, why)| format!("{name}: {why}"))
                .collect(),
            warnings,
        }))
    }

    async fn control(
        &self,
        request: Request<wire::ControlMaintenanceRequest>,
    ) -> Answer<wire::MaintenanceRun> {
        let asked = self.permitted(request).await?;
        let name = name_of(asked.kind())?;
        let verb = asked.verb();
        if verb == Verb::Unspecified {
            return Err(Status::invalid_argument("the verb is unknown"));
        }
        let (view, mut replies) = (self.view().await?, Replies::new());
        if existing(&view, name)?.checks_machines(verb) {
            for (endpoint, reply) in self.probe(&view).await {
                replies.extend(reply.ok().map(|it| (endpoint, it)));
            }
        }
        drop(view);
        for _ in 0..CONTROL_ATTEMPTS {
            let view = self.view().await?;
            let mut run = existing(&view, name)?;
            if run.checks_machines(verb) {
                store::follow_membership(&view, &mut run);
            }
            let result = run.control(verb, &replies);
            result.map_err(|error| conflict(error.to_string()))?;
            run.ignored_namespaces
                .extend(namespaces(&asked.ignored_namespaces)?);
            refuse_beside(&view, |it| {
                it.name() != name && it.is_busy() && run.is_active()
            })?;
            if self.commit(&view, &run).await? {
                return Ok(Response::new(run.message()));
            }
        }
        Err(changed())
    }

    async fn get(
        &self,
        request: Request<wire::GetMaintenanceRequest>,
    ) -> Answer<wire::MaintenanceRun> {
        let asked = self.permitted(request).await?;
        let view = self.view().await?;
        Ok(Response::new(
            existing(&view, name_of(asked.kind())?)?.message(),
        ))
    }
}

impl Service {
    async fn permitted<T>(&self, request: Request<T>) -> Result<T, Status> {
        let identity = request.extensions().get::<Identity>().cloned();
        let identity = identity.ok_or_else(|| Status::unauthenticated("Unauthorized"))?;
        self.authorizer.permit(&identity).await?;
        Ok(request.into_inner())
    }

    async fn view(&self) -> Result<Arc<View>, VerbError> {
        Ok(self.updaters.replica.read().await?)
    }

    /// False if a run has changed since `view`.
    async fn commit(&self, view: &View, run: &Run) -> Result<bool, VerbError> {
        let transaction = store::put(Transaction::default(), store::revisions(view), run);
        Ok(self
            .updaters
            .replica
            .propose(transaction)
            .await?
            .committed()
            .is_ok())
    }

    async fn inspect(&self, files: &[u64]) -> Result<Vec<Manifest>, Status> {
        let (mut manifests, mut architectures) = (Vec::<Manifest>::new(), BTreeSet::new());
        for &file in files {
            let releases = self.updaters.releases.clone();
            let manifest = blocking(move || releases.open(file).map(Manifest::inspect)).await?;
            let manifest = manifest.map_err(|it| Status::invalid_argument(it.to_string()))?;
            let differs = manifests.iter().any(|it| it.version != manifest.version);
            if differs || !architectures.insert(manifest.architecture.clone()) {
                return Err(Status::invalid_argument(
                    "give one release for each architecture, all of one version",
                ));
            }
            manifests.push(manifest);
        }
        Ok(manifests)
    }

    async fn probe(&self, view: &View) -> Probes {
        let mut endpoints = Vec::new();
        endpoints.extend(
            self.updaters
                .replica
                .members()
                .iter()
                .map(|it| Endpoint::Server(it.id)),
        );
        endpoints.extend(
            view.of::<Node>()
                .list(None)
                .map(|it| Endpoint::Node(it.key().name.to_string())),
        );
        let mut replies = Vec::new();
        for group in endpoints.chunks(PROBES) {
            let mut calls = Vec::new();
            for endpoint in group {
                calls.push(self.updaters.call(endpoint, None, None));
            }
            replies.extend(join_all(calls).await);
        }
        endpoints.into_iter().zip(replies).collect()
    }
}

fn validate(goal: Goal, asked: &wire::StartMaintenanceRequest) -> Result<(), Status> {
    let files = usize::from(!asked.dry_run)..=RELEASE_FILES;
    let mistake = if !TIMEOUT_SECONDS.contains(&asked.timeout_seconds) {
        format!(
            "the timeout must be {} to {} seconds",
            TIMEOUT_SECONDS.start(),
            TIMEOUT_SECONDS.end()
        )
    } else if goal == Goal::Upgrade && !files.contains(&asked.files.len()) {
        format!("an upgrade takes 1 to {RELEASE_FILES} release files")
    } else if goal == Goal::Reboot && !asked.files.is_empty() {
        "a reboot takes no release".to_owned()
    } else {
        return Ok(());
    };
    Err(Status::invalid_argument(mistake))
}

/// The empty name would hide the faults of servers and nodes.
fn namespaces(names: &[String]) -> Result<BTreeSet<String>, Status> {
    if names.iter().any(String::is_empty) {
        return Err(Status::invalid_argument("the name of a namespace is empty"));
    }
    Ok(names.iter().cloned().collect())
}

fn name_of(kind: wire::MaintenanceKind) -> Result<&'static str, Status> {
    match kind {
        wire::MaintenanceKind::Upgrade => Ok(UPGRADE),
        wire::MaintenanceKind::Reboot => Ok(REBOOT),
        wire::MaintenanceKind::Unspecified => Err(Status::invalid_argument("the kind is unknown")),
    }
}

fn existing(view: &View, name: &str) -> Result<Run, Status> {
    store::find(view, name)?.ok_or_else(|| Status::not_found(format!("no {name} has been started")))
}

fn refuse_beside(view: &View, is_in_the_way: impl Fn(&Run) -> bool) -> Result<(), Status> {
    match store::all(view)?.into_iter().find(is_in_the_way) {
        Some(run) => Err(conflict(format!(
            "{} is still open. {}",
            run.title(),
            run.advice()
        ))),
        None => Ok(()),
    }
}

fn changed() -> Status {
    conflict("an upgrade or a reboot has changed meanwhile: try again".to_owned())
}

fn conflict(message: String) -> Status {
    VerbError::with_code(409, "Conflict", message).into()
}
