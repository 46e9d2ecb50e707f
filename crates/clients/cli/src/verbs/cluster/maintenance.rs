//! `cluster upgrade` and `cluster reboot`: they start, steer and follow a run that the leader does.

use crate::limits::{FOLLOW_PAUSE, MAINTENANCE_PATIENCE, RELEASE_PIECE_BYTES};
use crate::{
    console::Console, error::CliError, exit, globals::duration, output::table, progress::Progress,
    verbs::dns_failover::warn_of_reboot,
};
use indicatif::HumanBytes;
use pontoon_client::internal::Maintenance;
use pontoon_client::internal::messages::{
    ControlMaintenanceRequest, GetMaintenanceRequest, MaintenanceKind, MaintenancePlan,
    MaintenanceRun, ReleasePiece, StartMaintenanceRequest, control_maintenance_request::Verb,
    maintenance_run::State,
};
use pontoon_operations::internal::Session;
use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, RandomState};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::io::AsyncReadExt as _;
use tokio::time::Instant;

#[derive(Debug, clap::Args)]
pub(crate) struct UpgradeArgs {
    /// The signed file pontoon_VERSION_linux_ARCH.release, one for each architecture.
    #[arg(
        value_name = "RELEASE",
        required_unless_present = "action",
        conflicts_with = "action"
    )]
    releases: Vec<PathBuf>,
    /// A machine that is not healthy after this time returns to the old version.
    #[arg(long, value_name = "DURATION", value_parser = duration, default_value = "5m", conflicts_with = "action")]
    timeout: Duration,
    /// Do not back up first, although a backup target is set.
    #[arg(long, conflicts_with = "action")]
    no_backup: bool,
    #[command(flatten)]
    flags: RunFlags,
    /// Return all machines to the old version.
    #[arg(long, group = "action")]
    undo: bool,
    /// Allow new formats of stored data, and delete the old version. There is no undo afterwards.
    #[arg(long, group = "action")]
    finish: bool,
}

#[derive(Debug, clap::Args)]
pub(crate) struct RebootArgs {
    /// The name of a node, or server/ID. Without any, all machines reboot.
    #[arg(value_name = "MACHINE", conflicts_with = "action")]
    machines: Vec<String>,
    /// How long a machine's drain may take, and its reboot.
    #[arg(long, value_name = "DURATION", value_parser = duration, default_value = "15m", conflicts_with = "action")]
    timeout: Duration,
    #[command(flatten)]
    flags: RunFlags,
}

#[derive(Debug, clap::Args)]
struct RunFlags {
    /// Show the order and what will be down, and start nothing.
    #[arg(long, conflicts_with = "action")]
    dry_run: bool,
    /// Leave these nodes out.
    #[arg(
        long,
        value_name = "NODE",
        value_delimiter = ',',
        conflicts_with = "action"
    )]
    skip: Vec<String>,
    /// Do not wait or stop for the faults, budgets and pods of these namespaces. Also with --resume.
    #[arg(long, value_name = "NAMESPACE", value_delimiter = ',', conflicts_with_all = ["status", "attach"])]
    ignore_namespace: Vec<String>,
    /// Do not wait for the end.
    #[arg(long, conflicts_with_all = ["status", "attach"])]
    detach: bool,
    /// Show how far the last run is.
    #[arg(long, group = "action")]
    status: bool,
    /// Follow the run to its end.
    #[arg(long, group = "action")]
    attach: bool,
    /// Continue a stopped or cancelled run, and accept the faults that the cluster has now.
    #[arg(long, group = "action")]
    resume: bool,
    /// Restart no further machine.
    #[arg(long, group = "action")]
    cancel: bool,
}

impl UpgradeArgs {
    pub(crate) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        let mut request = self.flags.request(MaintenanceKind::Upgrade, self.timeout);
        request.no_backup = self.no_backup;
        if !self.releases.is_empty() {
            // A server that is down or old would fail the upload, and hide the other obstacles.
            plan(session, request.clone()).await?;
        }
        for path in &self.releases {
            request.files.push(upload(session, console, path).await?);
        }
        let verb = self
            .undo
            .then_some(Verb::Undo)
            .or(self.finish.then_some(Verb::Finish));
        self.flags.run(session, console, request, verb).await
    }
}

impl RebootArgs {
    pub(crate) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        let mut request = self.flags.request(MaintenanceKind::Reboot, self.timeout);
        request.only = self.machines;
        self.flags.run(session, console, request, None).await
    }
}

impl RunFlags {
    fn request(&self, kind: MaintenanceKind, timeout: Duration) -> StartMaintenanceRequest {
        StartMaintenanceRequest {
            kind: kind.into(),
            skip: self.skip.clone(),
            ignored_namespaces: self.ignore_namespace.clone(),
            dry_run: true,
            timeout_seconds: timeout.as_secs().try_into().unwrap_or(u32::MAX),
            ..Default::default()
        }
    }

    async fn run(
        &self,
        session: &Session,
        console: &mut Console,
        mut request: StartMaintenanceRequest,
        verb: Option<Verb>,
    ) -> Result<u8, CliError> {
        session.learn_servers();
        let (client, kind) = (Maintenance(&session.client), request.kind);
        let verb = verb
            .or(self.resume.then_some(Verb::Resume))
            .or(self.cancel.then_some(Verb::Cancel));
        let mut run = if let Some(verb) = verb {
            client
                .control(ControlMaintenanceRequest {
                    kind,
                    verb: verb.into(),
                    ignored_namespaces: request.ignored_namespaces,
                })
                .await?
        } else if self.status || self.attach {
            let run = client.get(GetMaintenanceRequest { kind }).await?;
            console.print(&machines(&run))?;
            run
        } else {
            preview(console, plan(session, request.clone()).await?)?;
            if kind == i32::from(MaintenanceKind::Reboot) {
                let timeout = Duration::from_secs(u64::from(request.timeout_seconds));
                Box::pin(warn_of_reboot(session, console, &request.only, timeout)).await;
            }
            if self.dry_run {
                return Ok(exit::OK);
            }
            request.dry_run = false;
            plan(session, request).await?.run.unwrap_or_default()
        };
        if run.state() == State::Running && !self.status && !self.detach {
            console.note(&format!(
                "The run goes on if this command ends. {}",
                run.advice
            ));
            run = follow(session, console, kind, run).await?;
        }
        self.conclude(console, &run)
    }

    fn conclude(&self, console: &mut Console, run: &MaintenanceRun) -> Result<u8, CliError> {
        let (title, detail) = (&run.title, run.detail.trim_end_matches('.'));
        let (sentence, has_failed) = match run.state() {
            State::Stopped => (format!("{title} has stopped: {detail}."), true),
            State::Cancelled => (
                format!("{title} was cancelled."),
                !self.cancel && !self.status,
            ),
            State::Done => (format!("{title} is done."), false),
            _ if detail.is_empty() => (format!("{title} is running."), false),
            _ => (format!("{title} waits for {detail}."), false),
        };
        if has_failed {
            return Err(CliError::hinted(sentence, &run.advice));
        }
        console.line(format!("{sentence} {}", run.advice).trim_end())?;
        Ok(exit::OK)
    }
}

async fn plan(
    session: &Session,
    request: StartMaintenanceRequest,
) -> Result<MaintenancePlan, CliError> {
    let plan = match Maintenance(&session.client).start(request).await {
        Err(error) if error.reason() == Some("MethodNotAllowed") => {
            return Err(CliError::hinted(
                "the server that answers is too old for this command",
                "upgrade version 0.2.0 by hand; `pontoon cluster status` shows the servers' versions",
            ));
        }
        answer => answer?,
    };
    if plan.obstacles.is_empty() {
        return Ok(plan);
    }
    Err(CliError::hinted(
        format!(
            "nothing was changed, because some machines cannot take part:\n  {}",
            plan.obstacles.join("\n  ")
        ),
        "--skip NODE leaves out a node that is not a server",
    ))
}

async fn upload(session: &Session, console: &mut Console, path: &Path) -> Result<u64, CliError> {
    let mut source = tokio::fs::File::open(path)
        .await
        .map_err(CliError::file(path))?;
    let progress = Progress::new(console, String::new());
    let (file, mut offset) = (RandomState::new().hash_one(path), 0);
    loop {
        let (mut piece, mut data) = ((&mut source).take(RELEASE_PIECE_BYTES), Vec::new());
        let length = piece
            .read_to_end(&mut data)
            .await
            .map_err(CliError::file(path))? as u64;
        Maintenance(&session.client)
            .upload(ReleasePiece {
                file,
                offset,
                data: data.into(),
            })
            .await?;
        if length < RELEASE_PIECE_BYTES {
            return Ok(file);
        }
        offset += length;
        progress.set(format!(
            "uploading {}: {}",
            path.display(),
            HumanBytes(offset)
        ));
    }
}

fn preview(console: &mut Console, plan: MaintenancePlan) -> std::io::Result<()> {
    let run = plan.run.unwrap_or_default();
    console.line(&format!(
        "{} restarts these machines, in this order:",
        run.title
    ))?;
    console.print(&machines(&run))?;
    plan.warnings.iter().try_for_each(|it| console.line(it))
}

fn machines(run: &MaintenanceRun) -> String {
    let rows = run.machines.iter().map(|it| {
        let roles = match (it.member, it.is_node) {
            (Some(id), true) => format!("server/{id},node"),
            (Some(id), false) => format!("server/{id}"),
            (None, _) => "node".to_owned(),
        };
        vec![it.name.clone(), roles, it.version.clone(), it.stage.clone()]
    });
    table::headed(&["MACHINE", "ROLES", "FROM", "STAGE"], rows)
}

async fn follow(
    session: &Session,
    console: &mut Console,
    kind: i32,
    mut run: MaintenanceRun,
) -> Result<MaintenanceRun, CliError> {
    let progress = Progress::new(console, String::new());
    let mut answered = Instant::now();
    while run.state() == State::Running {
        tokio::time::sleep(FOLLOW_PAUSE).await;
        let next = match Maintenance(&session.client)
            .get(GetMaintenanceRequest { kind })
            .await
        {
            Ok(next) if next.id == run.id => next,
            Ok(next) => {
                return Err(CliError::hinted(
                    format!("{} has taken the place of this run.", next.title),
                    next.advice,
                ));
            }
            Err(error) if error.is_transient() && answered.elapsed() < MAINTENANCE_PATIENCE => {
                progress.set(format!("waiting for the API: {error}"));
                continue;
            }
            Err(error) => return Err(error.into()),
        };
        let before: BTreeMap<_, _> = run
            .machines
            .into_iter()
            .map(|it| (it.name, it.stage))
            .collect();
        for machine in next
            .machines
            .iter()
            .filter(|it| before.get(&it.name) != Some(&it.stage))
        {
            progress.pause(|| console.line(&format!("{}: {}", machine.name, machine.stage)))?;
        }
        if !next.detail.is_empty() {
            progress.set(format!("waiting for {}", next.detail));
        }
        (run, answered) = (next, Instant::now());
    }
    Ok(run)
}

#[cfg(test)]
mod tests {
    use super::UpgradeArgs;
    use clap::{Args as _, Command};

    #[test]
    fn an_upgrade_takes_a_release_or_one_action() {
        let parses = |line: &str| {
            let command = UpgradeArgs::augment_args(Command::new("upgrade").no_binary_name(true));
            command
                .try_get_matches_from(line.split_whitespace())
                .is_ok()
        };
        for line in ["a b --dry-run", "--undo --detach", "--status"] {
            assert!(parses(line), "{line}");
        }
        for line in ["", "a --undo", "--finish --dry-run", "--undo --resume"] {
            assert!(!parses(line), "{line}");
        }
    }
}
