//! `backup`: the target that objects and volumes are copied to, and the backups in it.

mod access;
mod compat;
pub(super) mod follow;
mod images;
pub(crate) mod rehearse;
mod target;

pub use access::AccessArgs;

use crate::output::{json, table};
use crate::{console::Console, error::CliError, exit};
use follow::Follower;
use indicatif::HumanBytes;
use jiff::Timestamp;
use pontoon_api::kinds::duration::since;
use pontoon_client::internal::messages::{self as wire, BackupSummary, VolumeBackup};
use pontoon_client::internal::{Backups, transcode};
use pontoon_client::messages as released;
use pontoon_operations::internal::Session;
use pontoon_types::internal::suggest;
use serde_json::{Value, json};

/// What there is to do with backups.
#[derive(Debug, clap::Subcommand)]
#[non_exhaustive]
#[allow(clippy::large_enum_variant, reason = "a process has one")]
pub enum Backup {
    /// Name the directory or S3 bucket that backups go to, or show it.
    Target(target::TargetArgs),
    /// Make a backup now.
    Now(NowArgs),
    /// List the backups, or the volumes of one.
    List(ListArgs),
    /// Read the backups and check that they are whole.
    Check(CheckArgs),
    /// Remove one backup from the target.
    Remove(RemoveArgs),
    /// Free the disk space of removed and failed backups now.
    Prune,
    /// End the backup that runs, and those that were asked for.
    #[doc(hidden)]
    Cancel,
    /// Restore the latest backup of a namespace into an isolated one, test it, and remove it.
    #[doc(hidden)]
    Rehearse(rehearse::RehearseArgs),
    /// Save the cluster's objects and keys in one file, without volumes, or check such a file.
    #[doc(hidden)]
    Save(super::cluster::backup::BackupArgs),
}

/// Arguments of `backup now`.
#[derive(Debug, clap::Args)]
pub struct NowArgs {
    /// Wait for it, and fail unless every local volume has a crash-consistent copy.
    #[arg(long)]
    wait: bool,
}

/// Arguments of `backup list`.
#[derive(Debug, clap::Args)]
pub struct ListArgs {
    /// Show the volumes of this backup: its id, `latest`, or a time.
    #[arg(value_name = "ID | TIME")]
    backup: Option<String>,
    /// Output format: json.
    #[arg(short, long, value_parser = ["json"])]
    output: Option<String>,
}

/// Arguments of `backup check`.
#[derive(Debug, clap::Args)]
pub struct CheckArgs {
    /// The share of the data to read. With 0, only the structure is checked.
    #[arg(long, value_name = "PERCENT", default_value_t = 100, value_parser = clap::value_parser!(u32).range(..=100))]
    read_data: u32,
}

/// Arguments of `backup remove`.
#[derive(Debug, clap::Args)]
pub struct RemoveArgs {
    /// Its id, as `pontoon backup list` shows it.
    id: String,
}

impl Backup {
    pub(crate) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        match self {
            Self::Target(args) => args.run(session, console).await,
            Self::Save(args) => Box::pin(args.run(session, console)).await,
            Self::Now(args) => now(&args, session, console).await,
            Self::Cancel => cancel(session, console).await,
            Self::Rehearse(args) => Box::pin(args.run(session, console)).await,
            Self::List(args) => list(args, session, console).await,
            Self::Check(args) => {
                check(session, console, args.read_data, false).await?;
                console.line(&format!(
                    "No damage was found. {} % of the data was read.",
                    args.read_data
                ))?;
                let all = wire::ListBackupsRequest::default();
                let mut lacking = Backups(&session.client).list_backups(all).await?.backups;
                lacking.retain(|it| it.failed > 0);
                if let Some(last) = lacking.last() {
                    console.line(&format!(
                        "In {} of the backups, copies have failed or are gone: see `{command}`.",
                        lacking.len(),
                        command = suggest!("pontoon backup list {}", last.id)
                    ))?;
                }
                Ok(exit::OK)
            }
            Self::Prune => {
                check(session, console, 0, true).await?;
                console.line("The data that no backup needs is deleted.")?;
                Ok(exit::OK)
            }
            Self::Remove(RemoveArgs { id }) => {
                let request = wire::RemoveBackupRequest { backup: id.clone() };
                Backups(&session.client).remove_backup(request).await?;
                console.line(&format!("backup/{id} removed"))?;
                Ok(exit::OK)
            }
        }
    }
}

async fn check(
    session: &Session,
    console: &mut Console,
    percent: u32,
    prune: bool,
) -> Result<(), CliError> {
    let request = wire::StartBackupTaskRequest {
        check_percent: Some(percent),
        prune,
    };
    let ticket = Backups(&session.client)
        .start_backup_task(request)
        .await?
        .ticket;
    let done = wait(session, console, ticket, "repositories", |it| {
        it.check.clone()
    })
    .await?;
    let task = if prune { "prune" } else { "check" };
    match done.error.as_str() {
        "" => Ok(()),
        error => Err(CliError::usage(format!("the {task} failed: {error}"))),
    }
}

/// Waits until a task has served a ticket.
async fn wait(
    session: &Session,
    console: &mut Console,
    ticket: u64,
    things: &str,
    task: impl Fn(&wire::BackupProgress) -> Option<wire::BackupTaskProgress>,
) -> Result<wire::BackupTaskProgress, CliError> {
    let mut follower = Follower::new(session, console, "");
    let mut has_warned = false;
    loop {
        let task = task(&follower.next().await?).unwrap_or_default();
        if task.served >= ticket {
            return Ok(task);
        }
        let mut words = format!("{} of {} {things}", task.done, task.total);
        if task.total_bytes > 0 {
            words += &format!(
                ", copying {}",
                follow::share(task.done_bytes, task.total_bytes)
            );
        }
        if !task.target_error.is_empty() {
            words += &format!(", waiting for the target: {}", task.target_error);
            if !std::mem::replace(&mut has_warned, true) {
                let note = format!(
                    "The target fails: {}. The cluster waits for it.",
                    task.target_error
                );
                follower.progress.pause(|| console.note(&note));
            }
        }
        follower.show(task.done, task.total, &words);
    }
}

async fn now(args: &NowArgs, session: &Session, console: &mut Console) -> Result<u8, CliError> {
    let request = wire::StartBackupTaskRequest::default();
    let ticket = Backups(&session.client)
        .start_backup_task(request)
        .await?
        .ticket;
    if !args.wait {
        console.line("A backup begins. `pontoon backup list` shows it when it is made.")?;
        return Ok(exit::OK);
    }
    let done = wait(session, console, ticket, "volumes", |it| it.backup.clone()).await?;
    if !done.error.is_empty() {
        return Err(CliError::usage(format!(
            "the backup failed: {}",
            done.error
        )));
    }
    let request = wire::ListBackupsRequest { backup: done.id };
    let mut listed = Backups(&session.client).list_backups(request).await?;
    let backup = listed.backups.pop().unwrap_or_default();
    console.print(&overview(&backup, &listed.volumes))?;
    // A server of 0.2.0 gives only the counts of the listing.
    match done
        .failed_volumes
        .max(backup.failed + backup.not_at_one_moment)
    {
        0 => images::exit_code(&listed.images),
        count => Err(CliError::hinted(
            format!("the backup has no crash-consistent copy of {count} of its volumes"),
            "their earlier copies stay; `pontoon why` says what to do",
        )),
    }
}

async fn cancel(session: &Session, console: &mut Console) -> Result<u8, CliError> {
    let request = wire::CancelBackupRequest {};
    let answer = match Backups(&session.client).cancel_backup(request).await {
        Err(error) if error.reason() == Some("MethodNotAllowed") => {
            return Err(CliError::usage(
                "this server cannot cancel backups: upgrade all servers first",
            ));
        }
        answer => answer?,
    };
    match answer.backup.as_str() {
        _ if !answer.is_cancelled => console.line("No backup is running.")?,
        "" => console.line("The backup that was asked for is cancelled.")?,
        id => console.line(&format!("backup/{id} cancelled"))?,
    }
    Ok(exit::OK)
}

async fn list(args: ListArgs, session: &Session, console: &mut Console) -> Result<u8, CliError> {
    let backup = args.backup.clone().unwrap_or_default();
    let listed = Backups(&session.client)
        .list_backups(wire::ListBackupsRequest { backup })
        .await?;
    if args.output.is_some() {
        let mut shown = json!({"backups": Vec::from_iter(listed.backups.iter().map(backup_json))});
        if args.backup.is_some() {
            shown["volumes"] = listed.volumes.iter().map(volume_json).collect();
            shown["images"] = listed.images.iter().map(images::as_json).collect();
        }
        console.print(&json::pretty(&shown))?;
    } else if let (Some(_), [backup]) = (&args.backup, &listed.backups[..]) {
        console.print(&overview(backup, &[]))?;
        if !listed.volumes.is_empty() {
            console.print(&volume_table(listed.volumes.iter()))?;
        }
        for image in &listed.images {
            console.line(&images::line(image))?;
        }
    } else if listed.backups.is_empty() {
        console.note("The target has no backup yet.");
    } else {
        let row = |it: &BackupSummary| {
            let mut row = vec![it.id.clone(), since(Some(time(it)), session.now())];
            row.extend([it.bytes, it.added_bytes].map(|bytes| HumanBytes(bytes).to_string()));
            let mut text = volumes(it);
            if !it.completes.is_empty() {
                text += &format!("; completes {}", it.completes);
            }
            if it.is_inherited {
                text += "; made by an earlier cluster";
            }
            row.push(text);
            row
        };
        let rows = listed.backups.iter().map(row);
        let headings = ["ID", "AGE", "SIZE", "ADDED", "VOLUMES"];
        console.print(&table::headed(&headings, rows))?;
    }
    Ok(exit::OK)
}

fn time(backup: &BackupSummary) -> Timestamp {
    Timestamp::from_second(backup.time).unwrap_or_default()
}

fn volumes(backup: &BackupSummary) -> String {
    let mut text = format!("{} copied", backup.copied);
    for (count, words) in [
        (backup.not_at_one_moment, "of them not at one moment"),
        (backup.failed, "failed"),
        (backup.pending, "pending"),
        (backup.not_covered, "not covered"),
    ] {
        if count > 0 {
            text += &format!(", {count} {words}");
        }
    }
    text
}

/// A backup in one line, and a table of those of its volumes that have a remark.
#[must_use]
pub fn described(backup: &released::BackupSummary, of_claims: &[released::VolumeBackup]) -> String {
    const SAME: &str = "both are forms of one message";
    let backup: BackupSummary = transcode(backup).expect(SAME);
    let of_claims: Vec<VolumeBackup> = of_claims
        .iter()
        .map(|it| transcode(it).expect(SAME))
        .collect();
    overview(&backup, &of_claims)
}

fn overview(backup: &BackupSummary, of_claims: &[VolumeBackup]) -> String {
    let (id, size) = (&backup.id, HumanBytes(backup.bytes));
    let line = format!(
        "Backup {id} of {}: {size}. Volumes: {}.\n",
        time(backup),
        volumes(backup)
    );
    let mut remarkable = of_claims
        .iter()
        .filter(|it| !it.detail.is_empty())
        .peekable();
    match remarkable.peek() {
        Some(_) => line + &volume_table(remarkable),
        None => line,
    }
}

fn volume_table<'a>(volumes: impl Iterator<Item = &'a VolumeBackup>) -> String {
    let row = |it: &VolumeBackup| {
        let (size, snapshot) = match it.snapshot.get(..8) {
            Some(short) => (HumanBytes(it.bytes).to_string(), short),
            None => ("-".to_owned(), "-"),
        };
        let pause = match it.pause_micros {
            0 => "-".to_owned(),
            micros => format!("{}ms", micros.div_ceil(1_000)),
        };
        let cells = [
            &*it.namespace,
            &it.claim,
            &size,
            snapshot,
            &pause,
            &it.result,
            &it.detail,
        ];
        cells.map(str::to_owned).to_vec()
    };
    let headings = [
        "NAMESPACE",
        "CLAIM",
        "SIZE",
        "SNAPSHOT",
        "PAUSE",
        "RESULT",
        "DETAIL",
    ];
    table::headed(&headings, volumes.map(row))
}

fn backup_json(it: &BackupSummary) -> Value {
    json!({
        "id": it.id, "time": time(it).to_string(), "bytes": it.bytes, "addedBytes": it.added_bytes,
        "copied": it.copied, "notAtOneMoment": it.not_at_one_moment, "failed": it.failed,
        "notCovered": it.not_covered, "inherited": it.is_inherited,
        "pending": it.pending, "completes": it.completes,
    })
}

fn volume_json(it: &VolumeBackup) -> Value {
    json!({
        "namespace": it.namespace, "claim": it.claim, "result": it.result, "detail": it.detail,
        "snapshot": it.snapshot, "bytes": it.bytes, "addedBytes": it.added_bytes,
        "pauseMicros": it.pause_micros,
    })
}
