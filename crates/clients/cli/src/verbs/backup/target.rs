//! `backup target`.

use super::AccessArgs;
use crate::limits::TARGET_DEADLINE;
use crate::{console::Console, error::CliError, exit, globals};
use pontoon_api::kinds::duration::human;
use pontoon_client::internal::{Backups, messages as wire};
use pontoon_operations::internal::{Session, backup_status};
use pontoon_types::internal::suggest;
use std::path::PathBuf;
use std::time::Duration;

/// Arguments of `backup target`. What is not given stays as it is.
#[derive(Debug, clap::Args)]
pub struct TargetArgs {
    /// A directory that all servers share, or s3://BUCKET/PREFIX. Without it: the present target.
    #[arg(value_name = "DIRECTORY | s3://BUCKET/PREFIX")]
    location: Option<String>,
    /// The file with the passphrase [default: a new passphrase, which is shown once].
    #[arg(long, value_name = "FILE")]
    passphrase_file: Option<PathBuf>,
    #[command(flatten)]
    access: AccessArgs,
    /// The time between two backups, such as 1h or 1d [default: 6h].
    #[arg(long, value_name = "DURATION", value_parser = period)]
    every: Option<Duration>,
    /// Keep so many of the newest backups [default: 8].
    #[arg(long, value_name = "COUNT")]
    keep_last: Option<u32>,
    /// Keep one backup for each of so many days [default: 7].
    #[arg(long, value_name = "COUNT")]
    keep_daily: Option<u32>,
    /// The same for weeks [default: 4].
    #[arg(long, value_name = "COUNT")]
    keep_weekly: Option<u32>,
    /// The same for months [default: 6].
    #[arg(long, value_name = "COUNT")]
    keep_monthly: Option<u32>,
    /// Use the target of another cluster, as after a restore. That cluster then stops writing to it.
    #[arg(long)]
    take_over: bool,
    /// Forget the target and its passphrase. The backups in it stay.
    #[arg(long, conflicts_with_all = [
        "location", "passphrase_file", "every", "keep_last", "keep_daily", "keep_weekly", "keep_monthly", "take_over",
    ])]
    remove: bool,
}

fn period(text: &str) -> Result<Duration, String> {
    Some(globals::duration(text)?)
        .filter(|it| it.as_secs() > 0)
        .ok_or_else(|| "it must be a minute or more".to_owned())
}

impl TargetArgs {
    pub(super) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        let client = session.client.clone().with_deadline(TARGET_DEADLINE);
        if self.remove {
            Backups(&client)
                .remove_backup_target(wire::RemoveBackupTargetRequest {})
                .await?;
            console.line(
                "The cluster has no backup target. The backups that it made stay where they are.",
            )?;
            return Ok(exit::OK);
        }
        let mut request = self.request(session.variable).map_err(CliError::usage)?;
        if request == wire::SetBackupTargetRequest::default() {
            return show(session, console).await;
        }
        let proposed = pontoon_client::backups::new_passphrase();
        let may_be_used = request.passphrase.is_empty() && !request.location.is_empty();
        request.proposed_passphrase.clone_from(&proposed);
        let answer = Backups(&client)
            .set_backup_target(request)
            .await
            .inspect_err(|error| {
                if may_be_used && error.is_transient() {
                    console.note(&format!(
                        "If the target was set all the same, its passphrase is {proposed}"
                    ));
                }
            })?;
        for warning in &answer.warnings {
            console.note(&format!("Warning: {warning}"));
        }
        console.print(&described(&answer.target.unwrap_or_default()))?;
        if answer.uses_proposed_passphrase {
            console.line(&format!("Passphrase: {proposed}"))?;
            console.note(
                "Keep the passphrase outside of this cluster. It is not shown again, and no backup can be read without it.",
            );
        }
        Ok(exit::OK)
    }

    fn request(
        self,
        variable: fn(&str) -> Option<String>,
    ) -> Result<wire::SetBackupTargetRequest, String> {
        let location = self.location.unwrap_or_default();
        let passphrase = self.passphrase_file.as_deref().map(AccessArgs::passphrase);
        let keep = wire::BackupRetention {
            last: self.keep_last,
            daily: self.keep_daily,
            weekly: self.keep_weekly,
            monthly: self.keep_monthly,
        };
        Ok(wire::SetBackupTargetRequest {
            s3: self.access.s3_settings(&location, variable)?,
            location,
            passphrase: passphrase.transpose()?.unwrap_or_default(),
            proposed_passphrase: String::new(),
            every_seconds: self.every.unwrap_or_default().as_secs(),
            keep: Some(keep).filter(|keep| *keep != wire::BackupRetention::default()),
            take_over: self.take_over,
        })
    }
}

async fn show(session: &Session, console: &mut Console) -> Result<u8, CliError> {
    let status = backup_status(session, "").await?.unwrap_or_default();
    let Some(target) = &status.target else {
        let command = suggest!(session.program() => "backup target DIRECTORY");
        console.line(&format!(
            "The cluster has no backup target. Name one: {command} | s3://BUCKET/PREFIX"
        ))?;
        return Ok(exit::OK);
    };
    console.print(&described(target))?;
    if let Some(last) = &status.last {
        console.print(&super::overview(last, &[]))?;
    }
    for problem in &status.problems {
        console.line(&format!("The backup {}", problem.summary))?;
    }
    for summary in &status.rehearsals {
        let passed = super::rehearse::passed(summary, session.now().as_second());
        for check in passed.into_iter().chain(super::rehearse::problems(summary)) {
            console.line(&check.to_string())?;
        }
    }
    Ok(exit::OK)
}

fn described(target: &wire::BackupTargetInfo) -> String {
    let keep = target.keep.unwrap_or_default();
    format!(
        "Target:     {}\nEvery:      {}\nKeeps:      the last {}, {} daily, {} weekly, {} monthly\nFor restic: {}\n",
        target.location,
        human(target.every_seconds.try_into().unwrap_or(i64::MAX)),
        keep.last(),
        keep.daily(),
        keep.weekly(),
        keep.monthly(),
        target.restic_repository,
    )
}
