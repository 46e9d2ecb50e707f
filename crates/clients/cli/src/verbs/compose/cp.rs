//! `compose cp`. A stopped container runs no `tar`, so a second pod mounts its volumes for the copy.

use super::exec::running_pod;
use super::scope::{Scope, belongs, is_live, template};
use crate::verbs::run::attached::{self, Interrupts, Program};
use crate::{console::Console, error::CliError, limits, verbs::cp};
use k8s_openapi::api::core::v1::{Container, Pod, PodSpec, PodTemplateSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use pontoon_compose::{PROJECT_LABEL, internal::ONE_OFF_LABEL};
use pontoon_compose_client::internal::Sources;
use pontoon_diagnosis::fields;
use pontoon_operations::internal::{Found, Session, found};
use serde::Deserialize as _;
use serde_json::json;
use std::{num::NonZeroUsize, path::Path};

#[derive(Debug, clap::Args)]
pub(super) struct CpArgs {
    /// What to copy.
    #[arg(value_name = "FILE | SERVICE:FILE")]
    source: String,
    /// The name of the copy, or a directory to put it in.
    #[arg(value_name = "SERVICE:FILE | FILE")]
    target: String,
    /// Which replica, counted from the oldest.
    #[arg(long, value_name = "NUMBER", default_value = "1")]
    index: NonZeroUsize,
}

impl CpArgs {
    pub async fn run(
        &self,
        session: &Session,
        console: &mut Console,
        sources: &Sources,
    ) -> Result<u8, CliError> {
        let scope = Scope::open(session, console, sources).await?;
        if self.source == "-" || self.target == "-" {
            return Err(CliError::hinted(
                "cp takes no archive",
                "use `pontoon compose exec -T SERVICE tar`",
            ));
        }
        let ((Some((key, path)), None) | (None, Some((key, path)))) =
            (remote(&self.source), remote(&self.target))
        else {
            return Err(CliError::hinted(
                "one path must be local, and the other SERVICE:PATH",
                "write ./ before a local name that has a colon",
            ));
        };
        let not_running = match running_pod(&scope, key, self.index).await {
            Ok(pod) => return Box::pin(self.copy(&scope, console, &pod)).await,
            Err(error) => error,
        };
        let spec = Box::pin(self.spec_of(&scope, key))
            .await?
            .ok_or(not_running)?;
        let helper = helper(&scope.name, spec, &path).ok_or_else(|| {
            CliError::hinted(
                format!("{key} is stopped, and {path} is in none of its volumes"),
                "start the service to copy its other files",
            )
        })?;
        Box::pin(self.copy_through(&scope, console, &helper)).await
    }

    async fn copy(
        &self,
        scope: &Scope<'_>,
        console: &mut Console,
        pod: &str,
    ) -> Result<u8, CliError> {
        let place = |text: &String| {
            remote(text).map_or_else(
                || text.clone(),
                |it| format!("{}/{pod}:{}", scope.namespace, it.1),
            )
        };
        let args = cp::CpArgs {
            source: place(&self.source),
            target: place(&self.target),
            container: None,
        };
        Box::pin(args.copy(scope.session, console, true)).await
    }

    async fn copy_through(
        &self,
        scope: &Scope<'_>,
        console: &mut Console,
        helper: &Pod,
    ) -> Result<u8, CliError> {
        let (session, mut interrupts) = (scope.session, Interrupts::catch()?);
        let (pods, body) = (session.builtin("pods"), json!(helper).to_string().into());
        let target = pods.target(&scope.namespace, "");
        let made = Box::pin(
            session
                .client
                .create(target, body, session.write_options(false)),
        )
        .await?;
        let pod: Found = found(&pods, &made.object.unwrap_or_default())?;
        let program = Program {
            session,
            container: CONTAINER,
            stdin: false,
            tty: false,
            separates_errors: true,
            pod: &pod,
        };
        let copying = async {
            Box::pin(program.started(console)).await?;
            Box::pin(self.copy(scope, console, fields::name(&pod.value))).await
        };
        let done = interrupts.unless(Box::pin(copying)).await;
        interrupts.unless(scope.delete(&pod, None)).await?;
        interrupts.unless(attached::gone(session, &pod)).await?;
        done
    }

    /// That of the replica's pod, which names its own PVCs, or else that of the workload.
    async fn spec_of(
        &self,
        scope: &Scope<'_>,
        key: &str,
    ) -> Result<Option<(String, PodSpec)>, CliError> {
        let (services, pods) = (
            scope.choose(&[key.to_owned()])?,
            scope.list(&["pods"]).await?,
        );
        let mut own = pods
            .iter()
            .filter(|it| belongs(&it.value, &services) && is_live(&it.value));
        let spec = match own.nth(self.index.get() - 1) {
            Some(pod) => pod.typed::<Pod>()?.spec,
            None if self.index.get() > 1 => None,
            None => (scope.workloads(&services).await?.last())
                .and_then(|it| PodTemplateSpec::deserialize(template(&it.value)).ok()?.spec),
        };
        Ok(services.into_iter().next().zip(spec))
    }
}

const CONTAINER: &str = "cp";

/// A service's key and a path. As in Docker, a container's paths count from its root.
fn remote(text: &str) -> Option<(&str, String)> {
    let (key, path) = text
        .split_once(':')
        .filter(|it| !it.0.starts_with(['.', '/']))?;
    Some((key, format!("/{}", path.trim_start_matches('/'))))
}

/// A pod that sleeps with the service's image and lasting volumes. `None` unless they have `path`.
fn helper(project: &str, (service, spec): (String, PodSpec), path: &str) -> Option<Pod> {
    let (own, mut volumes) = (spec.containers.into_iter().next()?, spec.volumes?);
    volumes.retain(|it| it.persistent_volume_claim.is_some() || it.host_path.is_some());
    let mut mounts = own.volume_mounts?;
    let around = mounts
        .iter()
        .filter(|it| Path::new(path).starts_with(&it.mount_path));
    let nearest = around.max_by_key(|it| it.mount_path.len())?;
    if path.split('/').any(|it| it == "..") || volumes.iter().all(|it| it.name != nearest.name) {
        return None;
    }
    mounts.retain(|mount| volumes.iter().any(|it| it.name == mount.name));
    let seconds = limits::COPY_POD_LIFE.as_secs().to_string();
    let container = Container {
        name: CONTAINER.to_owned(),
        command: Some(vec!["sleep".to_owned(), seconds]),
        volume_mounts: Some(mounts),
        image: own.image,
        image_pull_policy: own.image_pull_policy,
        resources: own.resources,
        security_context: own.security_context,
        ..Container::default()
    };
    let labels = [(PROJECT_LABEL, project), (ONE_OFF_LABEL, &service)];
    Some(Pod {
        metadata: ObjectMeta {
            generate_name: Some(format!("{service:.40}-cp-")),
            labels: Some(labels.map(|it| (it.0.to_owned(), it.1.to_owned())).into()),
            ..ObjectMeta::default()
        },
        spec: Some(PodSpec {
            containers: vec![container],
            volumes: Some(volumes),
            restart_policy: Some("Never".to_owned()),
            termination_grace_period_seconds: Some(1),
            automount_service_account_token: Some(false),
            node_selector: spec.node_selector,
            runtime_class_name: spec.runtime_class_name,
            security_context: spec.security_context,
            ..PodSpec::default()
        }),
        status: None,
    })
}
