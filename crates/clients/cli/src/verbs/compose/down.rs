//! `compose down` and `compose rm`. The namespace always stays.
//!
//! `--volumes` deletes a PVC only if it has the project's label, the files call it a volume that is
//! not external, and nothing that stays mounts it. A PVC that stands for a bind mount stays.

use super::lifecycle::{StopArgs, spare_unchecked};
use super::scope::{Scope, Services, WORKLOADS, belongs, has_ended, is_one_off, uid};
use crate::{console::Console, error::CliError, exit, limits, verbs::written};
use pontoon_compose::internal::{
    OwnVolumes, Rerun, ServiceState, is_unused, service_of, stop_patch, used_by,
};
use pontoon_compose_client::internal::{ImageLookup, Project, Sources, data_loss};
use pontoon_diagnosis::fields;
use pontoon_operations::internal::{Found, Session, Subject, watching};
use serde_json::Value;
use std::collections::BTreeSet;

type Used = BTreeSet<(&'static str, String)>;

#[derive(Debug, clap::Args)]
pub(super) struct DownArgs {
    #[command(flatten)]
    pub stop: StopArgs,
    /// Also delete the named and anonymous volumes, with their data. External volumes and bind mounts stay.
    #[arg(short, long)]
    volumes: bool,
    /// Not supported.
    #[arg(long, hide = true)]
    rmi: Option<String>,
    /// Also remove services that have left the files, and pods of `run` that still run.
    #[arg(long)]
    remove_orphans: bool,
}

#[derive(Debug, clap::Args)]
pub(super) struct RmArgs {
    /// The services; all by default.
    #[arg(value_name = "SERVICE")]
    pub services: Vec<String>,
    /// Do not ask.
    #[arg(short, long)]
    force: bool,
    /// Also remove those that run.
    #[arg(short, long)]
    stop: bool,
    /// Also delete their anonymous volumes, with their data.
    #[arg(short, long)]
    volumes: bool,
}

impl RmArgs {
    pub async fn run(
        &self,
        session: &Session,
        console: &mut Console,
        sources: &Sources,
    ) -> Result<u8, CliError> {
        let scope = Scope::open(session, console, sources).await?;
        let workloads = scope.workloads(&scope.choose(&self.services)?).await?;
        let pods = scope.list(&["pods"]).await?;
        let (mut exited, mut active) = (BTreeSet::new(), BTreeSet::new());
        for pod in pods.iter().map(|it| &it.value).filter(|it| !is_one_off(it)) {
            match ServiceState::of(pod) {
                ServiceState::Exited(_) => exited.insert(service_of(pod)),
                _ => active.insert(service_of(pod)),
            };
        }
        let mut services = Services::new();
        for Found { value, .. } in &workloads {
            let name = service_of(value);
            let is_over = stop_patch(value).is_none() || exited.contains(&name);
            if self.stop || (is_over && !active.contains(&name)) {
                services.extend(name.map(str::to_owned));
            }
        }
        if services.is_empty() {
            console.note("No service is stopped.");
            return Ok(exit::OK);
        }
        spare_unchecked(&scope, &services).await?;
        // Only the workloads know the volumes of built images, so this comes before they go.
        let (own, also) = if self.volumes {
            let own = read(session, console, sources)
                .await?
                .own_volumes(&services);
            (
                Some(own.only_anonymous()),
                ", with the data of anonymous volumes",
            )
        } else {
            (None, "")
        };
        let names = Vec::from_iter(services.iter().map(|it| scope.graph.key(it))).join(", ");
        if !self.force && !console.confirm(&format!("Remove {names}{also}?")).await? {
            return Err(CliError::hinted(
                "nothing was removed",
                "--force does not ask",
            ));
        }
        Box::pin(remove_in_order(&scope, console, &services, own)).await?;
        Ok(exit::OK)
    }
}

impl DownArgs {
    pub async fn run(
        &self,
        session: &Session,
        console: &mut Console,
        sources: &Sources,
    ) -> Result<u8, CliError> {
        super::unsupported(
            self.rmi.is_some(),
            "--rmi",
            "leave it out: nodes remove unused images when they need disk space",
        )?;
        if self.volumes && sources.is_empty() {
            return Err(CliError::hinted(
                "there is no compose file here, and --volumes needs it to tell volumes from bind mounts",
                "go to the project's directory, write `pontoon compose -f FILE`, or leave --volumes out",
            ));
        }
        let scope = Scope::open(session, console, sources).await?;
        let (services, orphans) = (scope.choose(&self.stop.services)?, orphans(&scope).await?);
        // `--volumes` does not give up the data of orphans.
        if self.remove_orphans {
            spare_unchecked(&scope, &orphans).await?;
        }
        // Only the workloads know the volumes of built images. But they may also be why the files
        // are refused, so a failed reading is repeated when they are gone.
        let earlier = if self.volumes {
            for workload in scope.workloads(&services).await? {
                data_loss::warn(console, &workload);
            }
            read(session, console, sources).await.ok()
        } else {
            spare_unchecked(&scope, &services).await?;
            None
        };
        Box::pin(self.remove_runs(&scope, console, &services)).await?;
        if self.remove_orphans {
            remove(&scope, console, &orphans, self.stop.timeout).await?;
        } else {
            for name in orphans {
                console.note(&format!("Warning: the service {name} has left the files, and stays. Add --remove-orphans to remove it"));
            }
        }
        for group in scope.graph.stop_order() {
            remove(&scope, console, &(&group & &services), self.stop.timeout).await?;
        }
        let used = Box::pin(still_used(&scope)).await?;
        for secret in permitted(&scope, console, "secrets").await? {
            if is_unused(&secret.value, &used) {
                scope.delete(&secret, None).await?;
            }
        }
        if self.volumes {
            let project = match earlier {
                Some(project) => project,
                None => read(session, console, sources).await?,
            };
            Box::pin(self.delete_volumes(&scope, console, &project, &services, &used)).await?;
        }
        Ok(exit::OK)
    }

    async fn remove_runs(
        &self,
        scope: &Scope<'_>,
        console: &mut Console,
        services: &Services,
    ) -> Result<(), CliError> {
        let is_chosen = |pod: &Value| {
            self.stop.services.is_empty() || service_of(pod).is_some_and(|it| services.contains(it))
        };
        let mut deleted = BTreeSet::new();
        for pod in scope.list(&["pods"]).await? {
            if !is_one_off(&pod.value) || !is_chosen(&pod.value) {
                continue;
            }
            if self.remove_orphans || has_ended(&pod.value) {
                scope.delete(&pod, self.stop.timeout).await?;
                deleted.insert(uid(&pod.value).to_owned());
            } else {
                written::kept(
                    scope.session,
                    console,
                    &Subject::from(&pod),
                    "it still runs",
                );
            }
        }
        scope
            .until_no_pod(None, |it| deleted.contains(uid(it)))
            .await
    }

    async fn delete_volumes(
        &self,
        scope: &Scope<'_>,
        console: &mut Console,
        project: &Project,
        services: &Services,
        used: &Used,
    ) -> Result<(), CliError> {
        let claims = scope.list(&["persistentvolumeclaims"]).await?;
        let own = project.own_volumes(services);
        for claim in &claims {
            let (name, subject) = (fields::name(&claim.value), Subject::from(claim));
            if own.contains(name) {
                Box::pin(delete_volume(scope, console, claim, used)).await?;
            } else if self.stop.services.is_empty() {
                written::kept(
                    scope.session,
                    console,
                    &subject,
                    "it is external, a bind mount, or no volume of an active service",
                );
            }
        }
        Ok(())
    }
}

/// Removes services, each before those that it needs, and then deletes these volumes.
pub(super) async fn remove_in_order(
    scope: &Scope<'_>,
    console: &mut Console,
    services: &Services,
    volumes: Option<OwnVolumes>,
) -> Result<(), CliError> {
    for group in scope.graph.stop_order() {
        remove(scope, console, &(&group & services), None).await?;
    }
    if let Some(own) = volumes {
        let used = Box::pin(still_used(scope)).await?;
        for claim in scope.list(&["persistentvolumeclaims"]).await? {
            if own.contains(fields::name(&claim.value)) {
                Box::pin(delete_volume(scope, console, &claim, &used)).await?;
            }
        }
    }
    Ok(())
}

async fn delete_volume(
    scope: &Scope<'_>,
    console: &mut Console,
    claim: &Found,
    used: &Used,
) -> Result<(), CliError> {
    let subject = Subject::from(claim);
    if !is_unused(&claim.value, used) {
        written::kept(scope.session, console, &subject, "something else mounts it");
        return Ok(());
    }
    scope.delete(claim, None).await?;
    let gone = watching::until_gone(
        scope.session,
        &subject,
        uid(&claim.value),
        Some(limits::RUN_START),
    );
    if !Box::pin(gone).await? {
        return Err(CliError::usage(format!(
            "timed out waiting until {} is gone",
            subject.shown()
        )));
    }
    console.note(&format!("{} deleted", subject.shown()));
    Ok(())
}

/// The services that the cluster has, and the files have in no profile.
pub(super) async fn orphans(scope: &Scope<'_>) -> Result<Services, CliError> {
    let workloads = scope.list(&WORKLOADS).await?;
    let names = workloads.iter().filter_map(|it| service_of(&it.value));
    Ok(names
        .filter(|it| !scope.graph.has(it))
        .map(str::to_owned)
        .collect())
}

/// Deletes services, but not their Secrets and PVCs. A network policy outlives its pods.
pub(super) async fn remove(
    scope: &Scope<'_>,
    console: &mut Console,
    services: &Services,
    grace_seconds: Option<u32>,
) -> Result<(), CliError> {
    if services.is_empty() {
        return Ok(());
    }
    for workload in scope.workloads(services).await? {
        console.note(&format!("Removing {}.", scope.key(&workload.value)));
        scope.delete(&workload, None).await?;
    }
    scope
        .until_no_pod(grace_seconds, |it| {
            belongs(it, services) && fields::controller(it).is_some()
        })
        .await?;
    for kind in ["ingresses", "services", "networkpolicies"] {
        for object in permitted(scope, console, kind).await? {
            if belongs(&object.value, services) {
                scope.delete(&object, None).await?;
            }
        }
    }
    Ok(())
}

async fn read(
    session: &Session,
    console: &mut Console,
    sources: &Sources,
) -> Result<Project, CliError> {
    Ok(Box::pin(sources.project(session, console, ImageLookup::Never, Rerun::Nothing)).await?)
}

async fn permitted(
    scope: &Scope<'_>,
    console: &mut Console,
    kind: &str,
) -> Result<Vec<Found>, CliError> {
    match scope.list(&[kind]).await {
        Err(error) if error.is_forbidden() => {
            console.note(&format!(
                "Warning: you may not list {kind}, so those of the project stay"
            ));
            Ok(Vec::new())
        }
        answer => answer,
    }
}

/// What the whole namespace uses, also its workloads that have no pods now.
async fn still_used(scope: &Scope<'_>) -> Result<Used, CliError> {
    let mut used = Used::new();
    for kind in WORKLOADS
        .into_iter()
        .chain(["statefulsets", "cronjobs", "pods", "ingresses"])
    {
        let objects = scope.session.all(kind, &scope.namespace).await?;
        used.extend(objects.iter().flat_map(|it| used_by(&it.value)));
    }
    Ok(used)
}
