//! `compose up`: applies some or all services, and then waits for them or follows them.

use super::exit_code::ExitWatch;
use super::hold::IdleWorkloads;
use super::logs::{Follower, LineFlags};
use super::scope::{Scope, Services, belongs, template, uid};
use super::startup::{START_AFTER, WaitFlags, conditions, reference};
use super::{down, lifecycle};
use crate::manifests::{Manifest, PullPolicy, Set, place_composed};
use crate::verbs::{apply::transaction, run::attached::Interrupts};
use crate::{compose::MoveInFlags, verbs::written};
use crate::{console::Console, error::CliError, exit};
use pontoon_client::messages::{LogsRequest, applied::Action};
use pontoon_compose::internal::{Rerun, restart_patch, service_of, start_patch, stop_patch};
use pontoon_compose_client::internal::{BuildPolicy, MoveInOptions, Project, Sources};
use pontoon_operations::internal::{Found, Session, Subject};
use serde_json::Value;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, clap::Args)]
pub(super) struct UpArgs {
    /// The services; all by default.
    #[arg(value_name = "SERVICE", conflicts_with = "take_over")]
    pub services: Vec<String>,
    /// End when the services have started, and print no logs.
    #[arg(short, long)]
    detach: bool,
    #[command(flatten)]
    creating: CreateFlags,
    #[command(flatten)]
    waiting: WaitFlags,
    /// Replace the pods, also if nothing has changed.
    #[arg(long)]
    force_recreate: bool,
    /// Also replace the pods of the services that these depend on.
    #[arg(long, conflicts_with = "no_recreate")]
    always_recreate_deps: bool,
    /// Print only the logs of this service; may be repeated.
    #[arg(long, value_name = "SERVICE", conflicts_with_all = ["detach", "wait"])]
    attach: Vec<String>,
    /// Do not print the logs of this service; may be repeated.
    #[arg(long, value_name = "SERVICE")]
    no_attach: Vec<String>,
    /// Also print the logs of the services that these depend on.
    #[arg(long, conflicts_with_all = ["attach", "detach", "wait"])]
    attach_dependencies: bool,
    /// Do not change services that exist.
    #[arg(long, conflicts_with_all = ["force_recreate", "scale"])]
    no_recreate: bool,
    /// The number of replicas of a service; may be repeated.
    #[arg(long, value_name = "SERVICE=COUNT", value_parser = replicas)]
    pub scale: Vec<(String, u16)>,
    /// Stop all services when one exits, and end with its exit code.
    #[arg(long, conflicts_with_all = ["detach", "wait"])]
    abort_on_container_exit: bool,
    /// Stop all services when one exits, and end with the exit code of this one.
    #[arg(long, value_name = "SERVICE", conflicts_with_all = ["detach", "wait"])]
    exit_code_from: Option<String>,
    /// When this command stops the services: the most seconds that they get.
    #[arg(short, long, value_name = "SECONDS")]
    timeout: Option<u32>,
    /// Not supported.
    #[arg(long, hide = true)]
    no_start: bool,
    /// Replace the pods, and delete the data of their anonymous volumes.
    #[arg(short = 'V', long, conflicts_with_all = ["no_recreate", "take_over"])]
    renew_anon_volumes: bool,
    /// Has no effect: there is no menu.
    #[arg(long = "menu", hide = true, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    _menu: Option<bool>,
    /// Not supported.
    #[arg(short, long, hide = true)]
    watch: bool,
    /// Not supported.
    #[arg(long, hide = true)]
    abort_on_container_failure: bool,
    /// Print the time before each line.
    #[arg(long)]
    timestamps: bool,
    #[command(flatten)]
    lines: LineFlags,
    #[command(flatten)]
    move_in: MoveInFlags,
}

// What `up` and `run` share.
#[derive(Debug, clap::Args)]
pub(super) struct CreateFlags {
    /// Build images, also those that were built before.
    #[arg(long)]
    build: bool,
    /// Build no image.
    #[arg(long, conflicts_with = "build")]
    no_build: bool,
    /// When to ask registries for newer images.
    #[arg(long, value_enum, value_name = "WHEN", num_args = 0..=1, default_value = "policy", default_missing_value = "always")]
    pull: PullPolicy,
    /// Has no effect: pulls draw no progress.
    #[arg(long = "quiet-pull", hide = true)]
    _quiet_pull: bool,
    /// Do not start or wait for the services that these depend on.
    #[arg(long)]
    pub no_deps: bool,
    /// Remove services that have left the files. Their data stays.
    #[arg(long, alias = "prune")]
    remove_orphans: bool,
    /// Let the pods of the namespace pull with Docker's logins for these images.
    #[arg(long)]
    with_registry_auth: bool,
}

impl UpArgs {
    pub async fn run(
        &self,
        session: &Session,
        console: &mut Console,
        sources: &Sources,
    ) -> Result<u8, CliError> {
        self.check_flags()?;
        let mut project = self.creating.read(session, console, sources).await?;
        let scope = Scope::of(session, &project);
        let named = scope.choose(&self.services)?;
        let services = self.creating.with_dependencies(&scope, &named);
        project.check_part(&services)?;
        let shown = self.attached(&scope, &named, &services)?;
        let decisive = match &self.exit_code_from {
            Some(_) => &named | &scope.choose(self.exit_code_from.as_slice())?,
            None if self.abort_on_container_exit => named.clone(),
            None => Services::new(),
        };
        if !decisive.is_subset(&services) {
            return Err(CliError::usage(
                "--exit-code-from names a service that this command does not start",
            ));
        }
        Box::pin(self.creating.prepare(
            &scope,
            console,
            &mut project,
            (&services, None),
            self.move_in.into(),
        ))
        .await?;
        if self.renew_anon_volumes {
            lifecycle::spare_unchecked(&scope, &named).await?;
            let anonymous = project.own_volumes(&named).only_anonymous();
            Box::pin(down::remove_in_order(
                &scope,
                console,
                &named,
                Some(anonymous),
            ))
            .await?;
        }
        let earlier_pods = scope.list(&["pods"]).await?;
        let workloads =
            Box::pin(self.converge(&scope, console, &project, (&named, &services))).await?;
        project.tell(console);
        if self.detach || self.waiting.wait {
            self.waiting
                .until_started(&scope, &workloads, None, &mut |it| console.note(it))
                .await?;
            return Ok(exit::OK);
        }
        let request = LogsRequest {
            follow: true,
            timestamps: self.timestamps,
            ..LogsRequest::default()
        };
        let followed = &(&named | &decisive) | &shown;
        let mut follower = Follower::new(&scope, followed, request, &self.lines);
        follower.show_only(&shown);
        follower.end_with(&named | &decisive);
        follower.skip_past(&earlier_pods);
        let mut interrupts = Interrupts::catch()?;
        let attached = Box::pin(self.attach(&scope, console, &mut follower, &workloads, &decisive));
        let code = match interrupts.unless(attached).await {
            Ok(None) => return Ok(exit::OK),
            Ok(Some(code)) | Err(CliError::Told(code)) => code,
            Err(error) => return Err(error),
        };
        interrupts
            .unless(Box::pin(lifecycle::stop(
                &scope,
                console,
                &named,
                self.timeout,
            )))
            .await?;
        Ok(code)
    }

    fn check_flags(&self) -> Result<(), CliError> {
        super::unsupported(
            self.no_start,
            "--no-start",
            "`pontoon compose pull` and `build` get the images and start nothing",
        )?;
        super::unsupported(
            self.watch,
            "--watch",
            "run `pontoon compose up -d --build` after a change",
        )?;
        super::unsupported(
            self.abort_on_container_failure,
            "--abort-on-container-failure",
            "use --abort-on-container-exit or --exit-code-from",
        )?;
        Ok(())
    }

    /// The services whose logs are printed.
    fn attached(
        &self,
        scope: &Scope<'_>,
        named: &Services,
        services: &Services,
    ) -> Result<Services, CliError> {
        let chosen = match self.attach.as_slice() {
            [] if self.attach_dependencies => services.clone(),
            [] => named.clone(),
            keys => scope.choose(keys)?,
        };
        if !chosen.is_subset(services) {
            return Err(CliError::usage(
                "--attach names a service that this command does not start",
            ));
        }
        Ok(match self.no_attach.as_slice() {
            [] => chosen,
            keys => &chosen - &scope.choose(keys)?,
        })
    }

    /// Gives the workloads of `services` in their start order.
    async fn converge(
        &self,
        scope: &Scope<'_>,
        console: &mut Console,
        project: &Project,
        (named, services): (&Services, &Services),
    ) -> Result<Vec<Found>, CliError> {
        let (before, mut applied) = (scope.workloads(services).await?, services.clone());
        if self.no_recreate {
            for workload in &before {
                applied.remove(service_of(&workload.value).unwrap_or_default());
            }
            Box::pin(lifecycle::start(scope, console, services, &self.waiting)).await?;
        }
        let mut manifests = place_composed(scope.session, project.objects_of(&applied)).await?;
        if self.creating.no_deps {
            ignore_other_dependencies(&mut manifests);
        }
        let held = Box::pin(IdleWorkloads::read(scope.session, project)).await?;
        apply(scope, console, &manifests).await?;
        let mut recreated = services.clone();
        recreated.retain(|it| {
            if named.contains(it) {
                self.force_recreate
            } else {
                self.always_recreate_deps
            }
        });
        if !recreated.is_empty() {
            // The apply gives new pods to what had none, and to what has changed.
            let running = before.iter().filter(|it| stop_patch(&it.value).is_some());
            let templates =
                BTreeMap::from_iter(running.map(|it| (uid(&it.value), template(&it.value))));
            let now = scope.session.now().to_string();
            let recreate = |it: &Value| {
                restart_patch(it, &now).filter(|_| {
                    stop_patch(it).is_some() && templates.get(uid(it)) == Some(&template(it))
                })
            };
            lifecycle::patch(scope, console, &recreated, "Recreating", recreate).await?;
        }
        Box::pin(held.start(scope, console, &applied, &self.waiting)).await?;
        scope.workloads(services).await
    }

    /// Prints logs until all services have exited, or a `decisive` one has. Then it gives a code.
    async fn attach(
        &self,
        scope: &Scope<'_>,
        console: &mut Console,
        follower: &mut Follower<'_>,
        workloads: &[Found],
        decisive: &Services,
    ) -> Result<Option<u8>, CliError> {
        let console = RefCell::new(console);
        let mut note = |text: &str| console.borrow_mut().note(text);
        tokio::select! {
            started = Box::pin(self.waiting.until_started(scope, workloads, None, &mut note)) => started?,
            failed = Box::pin(follower.follow(&console, |_, _, _| None::<()>)) => failed?,
        }
        // The pods of the earlier version are gone by now, so their exits do not count.
        let source = match self.exit_code_from.as_slice() {
            [] => decisive.clone(),
            keys => scope.choose(keys)?,
        };
        let (mut own, mut any) = (ExitWatch::new(&source), ExitWatch::new(decisive));
        let mut code = Box::pin(follower.follow(&console, |pods, printed, is_all| {
            let (code, first) = (own.code(pods, printed), any.code(pods, printed));
            (first.is_some() || (is_all && !any.awaits_pod())).then_some(code)
        }))
        .await?;
        if code.is_none() && !source.is_empty() {
            // Another service has exited, so the stop gives this one its code.
            let console = console.into_inner();
            Box::pin(lifecycle::stop(scope, console, decisive, self.timeout)).await?;
            let console = RefCell::new(console);
            code = Box::pin(follower.follow(&console, |pods, printed, is_all| {
                let code = own.code(pods, printed);
                let has_pod = pods.iter().any(|it| belongs(it, &source));
                (code.is_some() || is_all || !has_pod).then_some(code)
            }))
            .await?;
        }
        if let (None, Some(key)) = (code, &self.exit_code_from) {
            return Err(CliError::usage(format!(
                "the service {key} has no container, and so no exit code"
            )));
        }
        Ok(code)
    }
}

impl CreateFlags {
    pub async fn read(
        &self,
        session: &Session,
        console: &mut Console,
        sources: &Sources,
    ) -> Result<Project, CliError> {
        if self.with_registry_auth {
            Box::pin(sources.pass_on_logins(session, console)).await?;
        }
        Ok(sources
            .project(session, console, self.pull.into(), Rerun::All)
            .await?)
    }

    pub fn with_dependencies(&self, scope: &Scope<'_>, named: &Services) -> Services {
        let mut services = named.clone();
        if !self.no_deps {
            scope.graph.add_dependencies(&mut services);
        }
        services
    }

    /// The checks and builds of `apply`, for these services. `task` is the one that a `run` names.
    pub async fn prepare(
        &self,
        scope: &Scope<'_>,
        console: &mut Console,
        project: &mut Project,
        (services, task): (&Services, Option<&str>),
        move_in: MoveInOptions,
    ) -> Result<(), CliError> {
        let session = scope.session;
        Box::pin(project.check_without(task, session, console, self.remove_orphans)).await?;
        Box::pin(project.check_machine(session, console, move_in)).await?;
        let missing = Box::pin(project.missing_claims(session, services)).await?;
        // A take-over creates them from Docker's volumes.
        if !missing.is_empty() && !move_in.take_over {
            return Err(CliError::hinted(
                format!("external volume not found: {}", missing.join(", ")),
                "create the PVC; projects that share a volume need one namespace, given with -n",
            ));
        }
        project.choose_builds(services, &[]);
        let builds = match (self.build, self.no_build) {
            (true, _) => BuildPolicy::Always,
            (_, true) => BuildPolicy::Never,
            _ => BuildPolicy::Missing,
        };
        if move_in.take_over {
            let move_in = MoveInOptions { builds, ..move_in };
            Box::pin(project.take_over(session, console, move_in)).await?;
        } else {
            Box::pin(project.reuse_builds(session, builds)).await?;
            Box::pin(project.bring_local_images(session, console, services)).await?;
            Box::pin(project.build(session, console)).await?;
            project.need_images(console, services)?;
        }
        // Pruning the set would also remove the services that were not named, and inactive profiles.
        if self.remove_orphans {
            let orphans = down::orphans(scope).await?;
            Box::pin(down::remove(scope, console, &orphans, None)).await?;
        }
        Ok(())
    }
}

/// Applies members of the project's set in one transaction, and starts those that were stopped.
pub(super) async fn apply(
    scope: &Scope<'_>,
    console: &mut Console,
    manifests: &[Manifest],
) -> Result<(), CliError> {
    if manifests.is_empty() {
        return Ok(());
    }
    let session = scope.session;
    let set = Set {
        namespace: scope.namespace.clone(),
        name: scope.name.clone(),
        prune: false,
    };
    let done = Box::pin(transaction::apply(
        session,
        console,
        manifests,
        Some(&set),
        session.write_options(false),
    ))
    .await?;
    for (object, action) in done.applied.iter().filter(|it| it.1 != Action::Unchanged) {
        console.note(&format!(
            "{} {}",
            Subject::from(object).shown(),
            written::word(*action)
        ));
    }
    for pruned in &done.pruned {
        console.note(&format!("{} pruned", pruned.shown()));
    }
    // The apply has set `replicas` and `suspend`. A DaemonSet is stopped by a field that it leaves.
    let global = manifests
        .iter()
        .filter(|it| it.resource.kind == "DaemonSet");
    let global = Services::from_iter(global.map(|it| it.name().to_owned()));
    lifecycle::patch(scope, console, &global, "Starting", start_patch).await
}

fn ignore_other_dependencies(manifests: &mut [Manifest]) {
    let applied = BTreeSet::from_iter(manifests.iter().map(|it| reference(&it.value)));
    for Manifest { value, .. } in manifests {
        let kept = conditions(value)
            .into_iter()
            .filter(|it| applied.contains(it.0));
        let kept = Vec::from_iter(kept.map(|(other, condition)| format!("{other}={condition}")));
        if let Some(Value::Object(annotations)) = value.pointer_mut("/metadata/annotations") {
            annotations.remove(START_AFTER);
            if !kept.is_empty() {
                annotations.insert(START_AFTER.to_owned(), kept.join(",").into());
            }
        }
    }
}

fn replicas(text: &str) -> Result<(String, u16), &'static str> {
    let parsed = text
        .split_once('=')
        .and_then(|(key, count)| Some((key.to_owned(), count.parse().ok()?)));
    parsed.ok_or("write it as web=3")
}
