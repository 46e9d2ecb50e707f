//! `compose run`: starts what a service needs, and then one pod with its settings.

use super::exec::ProcessArgs;
use super::hold::IdleWorkloads;
use super::scope::{Scope, belongs, uid};
use super::startup::{WaitFlags, conditions};
use super::up::{self, CreateFlags};
use crate::manifests::{Manifest, place_composed};
use crate::verbs::run::attached::{self, Interrupts, Program};
use crate::verbs::written::{self, DryRun};
use crate::{console::Console, error::CliError, exit};
use pontoon_compose::internal::{OneOff, service_of};
use pontoon_compose_client::internal::{MoveInOptions, Sources};
use pontoon_diagnosis::fields;
use pontoon_operations::internal::{Found, Session, found};
use serde_json::json;

#[derive(Debug, clap::Args)]
pub(super) struct RunArgs {
    /// Delete the pod at the end.
    #[arg(long, conflicts_with = "detach")]
    rm: bool,
    /// Print the pod's name, and end when it has started.
    #[arg(short, long)]
    detach: bool,
    /// The pod's name.
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// A program in place of the entrypoint.
    #[arg(long, value_name = "COMMAND")]
    entrypoint: Option<String>,
    /// Also mount this path, or this volume of the project; may be repeated.
    #[arg(short, long, value_name = "SOURCE:TARGET")]
    volume: Vec<String>,
    /// Publish a port; may be repeated.
    #[arg(short, long, value_name = "PUBLISHED:TARGET")]
    publish: Vec<String>,
    /// Publish the service's ports.
    #[arg(short = 'P', long, conflicts_with = "publish")]
    service_ports: bool,
    /// Add a capability; may be repeated.
    #[arg(long, value_name = "NAME")]
    cap_add: Vec<String>,
    /// Drop a capability; may be repeated.
    #[arg(long, value_name = "NAME")]
    cap_drop: Vec<String>,
    /// Not supported.
    #[arg(long, hide = true)]
    use_aliases: bool,
    #[command(flatten)]
    creating: CreateFlags,
    #[command(flatten)]
    pub process: ProcessArgs,
}

impl RunArgs {
    pub async fn run(
        &self,
        session: &Session,
        console: &mut Console,
        sources: &Sources,
    ) -> Result<u8, CliError> {
        super::unsupported(
            self.use_aliases,
            "--use-aliases",
            "`pontoon compose exec` runs a command under the service's names",
        )?;
        let mut project = self.creating.read(session, console, sources).await?;
        let scope = Scope::of(session, &project);
        let named = scope.choose(&[self.process.service().to_owned()])?;
        let services = self.creating.with_dependencies(&scope, &named);
        Box::pin(self.creating.prepare(
            &scope,
            console,
            &mut project,
            (&services, named.first().map(String::as_str)),
            MoveInOptions::default(),
        ))
        .await?;
        let mut objects = project.one_off(session, console, &self.one_off(session)?)?;
        let (stdin, tty) = self.streams(console);
        for (field, value) in [("stdin", stdin), ("stdinOnce", stdin), ("tty", tty)] {
            objects.pod.0["spec"]["containers"][0][field] = value.into();
        }

        let needed = &services - &named;
        project.check_part(&needed)?;
        let mut shared = project.objects_of(&needed);
        let claims = Vec::from_iter(objects.claims.iter().filter(|claim| {
            !shared.iter().any(|it| {
                it.0["kind"] == claim.0["kind"] && fields::name(&it.0) == fields::name(&claim.0)
            })
        }));
        shared.extend(claims);
        let held = Box::pin(IdleWorkloads::read(session, &project)).await?;
        up::apply(&scope, console, &place_composed(session, shared).await?).await?;
        Box::pin(held.start(&scope, console, &needed, &WaitFlags::default())).await?;
        let dependent = project
            .objects()
            .iter()
            .map(|it| &it.0)
            .find(|it| belongs(it, &named) && !conditions(it).is_empty());
        let workloads = scope.workloads(&needed).await?;
        WaitFlags::default()
            .until_started(&scope, &workloads, dependent, &mut |it| console.note(it))
            .await?;

        let own =
            place_composed(session, objects.own.iter().chain([&objects.pod]).collect()).await?;
        Box::pin(self.run_pod(&scope, console, &own)).await
    }

    /// The pod is the last of `manifests`.
    async fn run_pod(
        &self,
        scope: &Scope<'_>,
        console: &mut Console,
        manifests: &[Manifest],
    ) -> Result<u8, CliError> {
        let (session, mut interrupts, mut made) = (scope.session, Interrupts::catch()?, Vec::new());
        // A signal waits for this: only the answers tell what there is to delete.
        let pod = match Box::pin(create(session, console, manifests, &mut made)).await {
            Ok(pod) => pod,
            Err(error) => {
                made.reverse();
                interrupts
                    .unless(Box::pin(attached::remove(session, console, &made)))
                    .await?;
                return Err(error);
            }
        };
        let (stdin, tty) = self.streams(console);
        let program = Program {
            session,
            container: service_of(&pod.value).unwrap_or_default(),
            stdin,
            tty,
            separates_errors: true,
            pod: &pod,
        };
        let done = if self.detach {
            console.line(fields::name(&pod.value))?;
            interrupts
                .unless(Box::pin(program.started(console)))
                .await
                .map(|()| exit::OK)
        } else {
            interrupts.unless(Box::pin(program.follow(console))).await
        };
        // Docker passes a signal on to the program. Only a deletion stops that of a pod.
        if self.rm || matches!(done, Err(CliError::Told(exit::INTERRUPTED))) {
            interrupts.unless(scope.delete(&pod, None)).await?;
            interrupts.unless(attached::gone(session, &pod)).await?;
        }
        done
    }

    /// Whether the program gets input, and whether a terminal.
    fn streams(&self, console: &Console) -> (bool, bool) {
        (
            !self.detach && self.process.interactive,
            !self.detach && self.process.has_terminal(console),
        )
    }

    fn one_off(&self, session: &Session) -> Result<OneOff, CliError> {
        let process = &self.process;
        let values = [
            ("user", &process.user),
            ("working_dir", &process.workdir),
            ("entrypoint", &self.entrypoint),
        ];
        Ok(OneOff {
            service: process.service().to_owned(),
            name: self.name.clone(),
            nonce: format!("{} {}", session.now(), std::process::id()),
            directory: std::env::current_dir().map_err(CliError::file("."))?,
            values: values
                .into_iter()
                .filter_map(|(key, value)| Some((key, value.clone()?)))
                .collect(),
            lists: vec![
                ("command", process.program().to_vec()),
                ("environment", process.env.clone()),
                ("volumes", self.volume.clone()),
                ("ports", self.publish.clone()),
                ("cap_add", self.cap_add.clone()),
                ("cap_drop", self.cap_drop.clone()),
            ],
            has_service_ports: self.service_ports,
        })
    }
}

/// Gives the pod. It comes last, because it needs the others at its start. Then it becomes their owner.
async fn create(
    session: &Session,
    console: &mut Console,
    manifests: &[Manifest],
    made: &mut Vec<Found>,
) -> Result<Found, CliError> {
    for manifest in manifests {
        let (target, body) = (
            manifest.resource.target(manifest.namespace(), ""),
            manifest.value.to_string().into(),
        );
        let response = session
            .client
            .create(target, body, session.write_options(false))
            .await
            .map_err(|error| manifest.refused("creating", error))?;
        written::warn(console, &response.warnings);
        made.push(found(
            &manifest.resource,
            &response.object.unwrap_or_default(),
        )?);
    }
    let (pod, others) = made.split_last().expect("a run has a pod");
    let owner = json!({"apiVersion": "v1", "kind": "Pod", "name": fields::name(&pod.value), "uid": uid(&pod.value)});
    let patch = json!({"metadata": {"ownerReferences": [owner]}});
    for other in others {
        Box::pin(written::patch(
            session,
            console,
            other.clone(),
            written::merge(&patch),
            DryRun::None,
        ))
        .await?;
    }
    Ok(pod.clone())
}
