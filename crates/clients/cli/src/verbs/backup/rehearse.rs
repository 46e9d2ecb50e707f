//! `backup rehearse`. The leader does the work, so it goes on and cleans up without this command.

use crate::limits::{FOLLOW_PATIENCE, FOLLOW_PAUSE};
use crate::output::{json, table};
use crate::{console::Console, error::CliError, exit, globals, progress::Progress};
use indicatif::HumanBytes;
use jiff::Timestamp;
use pontoon_api::kinds::duration::human;
use pontoon_client::ClientError;
use pontoon_client::internal::Backups;
use pontoon_client::internal::messages::{
    self as wire, NamespaceRehearsals, RehearsalRun, RehearsalSummary,
};
use pontoon_diagnosis::internal::Check;
use pontoon_operations::internal::Session;
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::Instant;

/// The arguments that describe a rehearsal.
const OPTIONS: [&str; 6] = [
    "timeout",
    "every",
    "skip",
    "allow_host_image",
    "check",
    "output",
];

/// Arguments of `backup rehearse`.
#[derive(Debug, clap::Args)]
pub struct RehearseArgs {
    /// The namespace. Without it: the results and schedules of all.
    #[arg(value_name = "NAMESPACE")]
    original: Option<String>,
    /// The longest time for the restore, the start and the check together [default: 30m].
    #[arg(long, value_name = "DURATION", value_parser = positive, requires = "original")]
    timeout: Option<Duration>,
    /// The workload in which the check runs [default: the only one, or the only one with a PVC].
    #[arg(long = "in", value_name = "KIND/NAME", requires = "check")]
    workload: Option<String>,
    /// The container in which the check runs [default: the first].
    #[arg(short, long, value_name = "NAME", requires = "check")]
    container: Option<String>,
    /// Leave out a workload, or give pods an empty directory for pvc/NAME. Repeat it for more.
    #[arg(long, value_name = "KIND/NAME", requires = "original")]
    skip: Vec<String>,
    /// Run containers with image: host, although they can change the files of their node.
    #[arg(long, requires = "original")]
    allow_host_image: bool,
    /// Have the cluster rehearse at this interval, such as 1d, and do not wait.
    #[arg(long, value_name = "DURATION", value_parser = positive, requires = "original", conflicts_with = "output")]
    every: Option<Duration>,
    /// Remove the namespace's schedule.
    #[arg(long, requires = "original", conflicts_with_all = OPTIONS, conflicts_with = "cancel")]
    unschedule: bool,
    /// End the namespace's running rehearsal.
    #[arg(long, requires = "original", conflicts_with_all = OPTIONS)]
    cancel: bool,
    /// Output format: json.
    #[arg(short, long, value_parser = ["json"])]
    output: Option<String>,
    /// The check: a command that must succeed in the copy when all is Ready.
    #[arg(last = true, value_name = "COMMAND", requires = "original")]
    check: Vec<String>,
}

fn positive(text: &str) -> Result<Duration, String> {
    Some(globals::duration(text)?)
        .filter(|it| it.as_secs() > 0)
        .ok_or_else(|| "it must be a second or more".to_owned())
}

impl RehearseArgs {
    pub(super) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        let is_json = self.output.is_some();
        let Some(name) = self.original.as_deref() else {
            return overview(session, console, is_json).await;
        };
        let name = ["namespace/", "ns/"]
            .into_iter()
            .find_map(|it| name.strip_prefix(it))
            .unwrap_or(name);
        if self.cancel || self.unschedule {
            return cancel(session, console, name, self.unschedule).await;
        }
        let request = wire::RehearseRequest {
            namespace: name.to_owned(),
            every_seconds: self.every.unwrap_or_default().as_secs(),
            timeout_seconds: self.timeout.unwrap_or_default().as_secs(),
            command: self.check,
            workload: self.workload.unwrap_or_default(),
            container: self.container.unwrap_or_default(),
            skip: self.skip,
            allow_host_image: self.allow_host_image,
        };
        let id = Backups(&session.client)
            .rehearse(request)
            .await
            .map_err(explained)?
            .id;
        if let Some(every) = self.every {
            let every = human(every.as_secs().cast_signed());
            console.line(&format!("Namespace {name} is rehearsed every {every}. `pontoon backup rehearse` shows the results."))?;
            return Ok(exit::OK);
        }
        let progress = Progress::new(console, String::new());
        let ended = tokio::select! {
            ended = Box::pin(follow(session, &progress, name, &id)) => Some(ended?),
            Ok(()) = tokio::signal::ctrl_c() => None,
        };
        drop(progress);
        let Some((run, is_removed)) = ended else {
            cancel(session, console, name, false).await?;
            return Ok(exit::INTERRUPTED);
        };
        match is_json {
            true => console.print(&json::pretty(&run_json(&run)))?,
            false => console.print(&report(name, &run))?,
        }
        if !is_removed {
            console.note(&format!(
                "Warning: namespace {} is not cleaned up yet. The cluster goes on with that.",
                run.scratch_namespace
            ));
        }
        match run.error.as_str() {
            "" => Ok(exit::OK),
            error => Err(CliError::usage(format!(
                "the rehearsal of {name} failed: {error}"
            ))),
        }
    }
}

fn explained(error: ClientError) -> CliError {
    if error.reason() == Some("MethodNotAllowed") {
        return CliError::usage("this server cannot rehearse restores: upgrade all servers first");
    }
    error.into()
}

async fn list(session: &Session, namespace: &str) -> Result<Vec<NamespaceRehearsals>, ClientError> {
    let request = wire::ListRehearsalsRequest {
        namespace: namespace.to_owned(),
    };
    Ok(Backups(&session.client)
        .list_rehearsals(request)
        .await?
        .namespaces)
}

/// Waits for the result and for the cleanup. Also tells whether the copy is gone.
async fn follow(
    session: &Session,
    progress: &Progress,
    name: &str,
    id: &str,
) -> Result<(RehearsalRun, bool), CliError> {
    session.learn_servers();
    let mut answered = Instant::now();
    loop {
        tokio::time::sleep(FOLLOW_PAUSE).await;
        let own = match list(session, name).await {
            Err(error) if error.is_transient() && answered.elapsed() < FOLLOW_PATIENCE => continue,
            answer => answer?.pop().unwrap_or_default(),
        };
        answered = Instant::now();
        match own
            .running
            .into_iter()
            .chain(own.last)
            .find(|it| it.id == id)
        {
            None => {
                return Err(CliError::usage(
                    "a later rehearsal has replaced the result of this one",
                ));
            }
            Some(run) if run.ended == 0 => progress.set(run.waiting),
            Some(_) if own.is_cleaning => progress.set("the copy is being removed".into()),
            Some(run) => {
                let is_removed = !own.scratch_namespaces.contains(&run.scratch_namespace);
                return Ok((run, is_removed));
            }
        }
    }
}

async fn cancel(
    session: &Session,
    console: &mut Console,
    name: &str,
    schedule: bool,
) -> Result<u8, CliError> {
    let request = wire::CancelRehearsalRequest {
        namespace: name.to_owned(),
        schedule,
    };
    let answer = Backups(&session.client)
        .cancel_rehearsal(request)
        .await
        .map_err(explained)?;
    console.line(&match (schedule, answer.is_cancelled) {
        (true, true) => format!("The schedule of {name} is removed."),
        (true, false) => format!("Namespace {name} has no schedule."),
        (false, true) => format!("The rehearsal of {name} is cancelled. The cluster cleans up."),
        (false, false) => format!("No rehearsal of {name} is running."),
    })?;
    Ok(exit::OK)
}

fn report(name: &str, run: &RehearsalRun) -> String {
    let (mut lines, after) = (run.notes.clone(), |time: i64| human(time - run.started));
    if run.restored > 0 {
        let size = HumanBytes(run.bytes);
        lines.push(format!(
            "Volumes:   {} restored after {} ({size})",
            run.volumes,
            after(run.restored)
        ));
    }
    if run.ready > 0 {
        lines.push(format!(
            "Workloads: {} Ready after {}",
            run.workloads,
            after(run.ready)
        ));
    }
    lines.extend(run.output.lines().map(|it| format!("  | {it}")));
    if run.error.is_empty() {
        lines.push(format!(
            "The rehearsal of {name} passed in {}, with backup {}.",
            after(run.ended),
            run.backup
        ));
    }
    lines.into_iter().map(|it| it + "\n").collect()
}

async fn overview(session: &Session, console: &mut Console, is_json: bool) -> Result<u8, CliError> {
    let (all, now) = (
        list(session, "").await.map_err(explained)?,
        session.now().as_second(),
    );
    if is_json {
        let all = Vec::from_iter(all.iter().map(namespace_json));
        console.print(&json::pretty(&json!({"namespaces": all})))?;
        return Ok(exit::OK);
    }
    if all.is_empty() {
        console.note("No restore was rehearsed. Begin with `pontoon backup rehearse NAMESPACE`.");
        return Ok(exit::OK);
    }
    let rows = Vec::from_iter(all.iter().map(|it| row(it, now)));
    let headings = [
        "NAMESPACE",
        "EVERY",
        "PASSED",
        "BACKUP",
        "READY-AFTER",
        "STATUS",
    ];
    console.print(&table::headed(&headings, rows))?;
    for own in all {
        let summary = own.summary.unwrap_or_default();
        for problem in problems(&summary) {
            console.line(&problem.to_string())?;
        }
        if let Some(run) = own
            .last
            .filter(|it| !it.error.is_empty() && !it.output.is_empty())
        {
            console.line(&format!("The last rehearsal of {}:", summary.namespace))?;
            console.print(&report(&summary.namespace, &run))?;
        }
    }
    Ok(exit::OK)
}

fn row(own: &NamespaceRehearsals, now: i64) -> Vec<String> {
    let it = own.summary.clone().unwrap_or_default();
    let cell = |is_known: bool, text: String| if is_known { text } else { "-".to_owned() };
    let status = match (&own.running, &own.last) {
        (Some(run), _) => format!("running: {}", run.waiting),
        (None, Some(run)) if run.error.is_empty() => "passed".to_owned(),
        (None, Some(run)) => format!("failed {} ago: {}", human(now - run.ended), run.error),
        (None, None) => "scheduled".to_owned(),
    };
    vec![
        it.namespace,
        cell(it.every_seconds > 0, human(it.every_seconds.cast_signed())),
        cell(it.passed > 0, human(now - it.passed) + " ago"),
        cell(it.passed > 0, it.passed_backup),
        cell(it.passed > 0, human(it.ready_seconds)),
        status,
    ]
}

/// The last rehearsal that passed.
pub(crate) fn passed(it: &RehearsalSummary, now: i64) -> Option<Check> {
    (it.passed > 0)
        .then(|| Check::rehearsal_passed(&it.namespace, &it.passed_backup, now - it.passed))
}

pub(crate) fn problems(of: &RehearsalSummary) -> Vec<Check> {
    let all = of.problems.iter();
    all.map(|it| Check::rehearsal_failing(&of.namespace, &it.summary, &it.next))
        .collect()
}

fn time(seconds: i64) -> Option<String> {
    Timestamp::from_second(seconds)
        .ok()
        .filter(|_| seconds > 0)
        .map(|it| it.to_string())
}

fn namespace_json(own: &NamespaceRehearsals) -> Value {
    let it = own.summary.clone().unwrap_or_default();
    json!({
        "namespace": it.namespace, "everySeconds": it.every_seconds, "problems": problems(&it),
        "passed": time(it.passed), "passedBackup": it.passed_backup, "readySeconds": it.ready_seconds,
        "running": own.running.as_ref().map(run_json), "last": own.last.as_ref().map(run_json),
    })
}

fn run_json(it: &RehearsalRun) -> Value {
    json!({
        "backup": it.backup, "scratchNamespace": it.scratch_namespace, "error": it.error,
        "started": time(it.started), "restored": time(it.restored), "ready": time(it.ready),
        "ended": time(it.ended), "workloads": it.workloads, "volumes": it.volumes, "bytes": it.bytes,
        "notes": it.notes, "waiting": it.waiting, "output": it.output,
    })
}
