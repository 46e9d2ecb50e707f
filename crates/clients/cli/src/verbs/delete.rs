//! `delete`: objects by name, file or selector; by default until they are gone.

use super::written::{self, DryRun, DryRunArgs};
use crate::{
    console::Console,
    error::CliError,
    exit,
    globals::duration,
    progress::Progress,
    subjects::{self, SubjectArgs},
};
use pontoon_client::DeleteOptions;
use pontoon_compose_client::internal::data_loss;
use pontoon_diagnosis::fields;
use pontoon_operations::internal::{Session, Subject, watching};
use std::time::Duration;

/// What becomes of the objects that the deleted one owns.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Cascade {
    /// They are deleted afterwards.
    #[value(alias = "true")]
    Background,
    /// They are deleted first.
    Foreground,
    /// They are left alone.
    #[value(alias = "false")]
    Orphan,
}

/// Arguments of `delete`.
#[derive(Debug, clap::Args)]
pub struct DeleteArgs {
    /// Which objects.
    #[command(flatten)]
    pub subjects: SubjectArgs,
    /// Seconds that a pod has to stop. 0 needs --force, and kills it.
    #[arg(
        long,
        value_name = "SECONDS",
        allow_negative_numbers = true,
        default_value = "-1"
    )]
    pub grace_period: i64,
    /// Delete pods at once, and do not wait until they have stopped.
    #[arg(long)]
    pub force: bool,
    /// Give pods one second to stop.
    #[arg(long)]
    pub now: bool,
    /// What happens to the objects that a deleted object owns.
    #[arg(long, value_enum, default_value = "background", num_args = 0..=1, require_equals = true, default_missing_value = "background")]
    pub cascade: Cascade,
    /// Wait until the objects are gone.
    #[arg(long, default_value_t = true, action = clap::ArgAction::Set, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub wait: bool,
    /// Give up waiting after this long (0 for never).
    #[arg(long, value_name = "DURATION", value_parser = duration, default_value = "0")]
    pub timeout: Duration,
    /// Do not fail when an object does not exist.
    #[arg(long)]
    pub ignore_not_found: bool,
    /// `--dry-run`.
    #[command(flatten)]
    pub dry_run: DryRunArgs,
    /// Output format: name.
    #[arg(short, long, value_parser = ["name"])]
    pub output: Option<String>,
}

impl DeleteArgs {
    pub(crate) async fn run(
        mut self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        self.decide_grace(console)?;
        let subjects = Box::pin(self.find(session, console)).await?;
        if subjects.is_empty() {
            if !self.ignore_not_found {
                subjects::nothing_found(console, session, &self.subjects.select, false);
            }
            return Ok(exit::OK);
        }
        Box::pin(self.warn_of_data_loss(session, console, &subjects)).await;
        let nodes: Vec<String> = subjects
            .iter()
            .filter(|it| it.resource.qualified_kind() == "node")
            .map(|it| it.name.clone())
            .collect();
        Box::pin(super::dns_failover::warn(session, console, &nodes)).await;
        let selected = self.subjects.all || !self.subjects.select.is_empty();
        let mut code = exit::OK;
        let mut deleted = Vec::new();
        for subject in subjects {
            match self.delete(session, console, &subject).await {
                Ok(uid) => {
                    self.tell(console, &subject)?;
                    deleted.push((subject, uid));
                }
                // Of a selection, another may have deleted it since it was listed.
                Err(error) if error.is_not_found() && (self.ignore_not_found || selected) => {}
                Err(error @ CliError::Server(_)) => {
                    console.note(&error.report().unwrap_or_default());
                    code = exit::ERROR;
                }
                Err(error) => return Err(error),
            }
        }
        if self.wait && self.dry_run.dry_run == DryRun::None {
            self.wait_until_gone(session, console, &deleted).await?;
        }
        Ok(code)
    }

    /// What is named. Of a compose project it is what `docker compose down` removes.
    async fn find(
        &mut self,
        session: &Session,
        console: &mut Console,
    ) -> Result<Vec<Subject>, CliError> {
        if self.subjects.files.is_empty() || !self.subjects.resources.is_empty() {
            return self.subjects.find(session, console).await;
        }
        let files = Box::pin(self.subjects.files.open(session, console)).await?;
        self.ignore_not_found |= files.project.is_some();
        let mut subjects = Vec::new();
        for manifest in files.of_project(session).await? {
            let has_data = matches!(
                fields::built_in_kind(&manifest.value),
                "Namespace" | "PersistentVolumeClaim" | "PersistentVolume"
            );
            let subject = Subject::from(manifest);
            if has_data {
                let why = "deleting it could destroy data";
                written::kept(session, console, &subject, why);
            } else {
                subjects.push(subject);
            }
        }
        subjects.extend(files.plain.into_iter().map(Subject::from));
        Ok(subjects)
    }

    async fn warn_of_data_loss(
        &self,
        session: &Session,
        console: &mut Console,
        subjects: &[Subject],
    ) {
        if self.cascade == Cascade::Orphan {
            // The pods of a workload stay.
            let pods = Vec::from_iter(
                subjects
                    .iter()
                    .filter(|it| it.resource.kind == "Pod")
                    .cloned(),
            );
            data_loss::read_and_warn(session, console, &pods, 0).await;
        } else {
            data_loss::read_and_warn(session, console, subjects, 0).await;
        }
    }

    /// Decides the grace period from --now, --force and --grace-period, as kubectl does.
    fn decide_grace(&mut self, console: &mut Console) -> Result<(), CliError> {
        if self.now {
            if self.grace_period != -1 {
                return Err(CliError::usage(
                    "--now and --grace-period cannot be specified together",
                ));
            }
            self.grace_period = 1;
        }
        if self.force && self.grace_period > 0 {
            return Err(CliError::usage(
                "--force and --grace-period greater than 0 cannot be specified together",
            ));
        }
        if self.force {
            self.grace_period = 0;
            console.note(
                "Warning: Immediate deletion does not wait for confirmation that the running resource has been \
                 terminated. The resource may continue to run on the cluster indefinitely.",
            );
        } else if self.grace_period == 0 {
            // Without --force nobody means to lose track of a running process.
            self.grace_period = 1;
        }
        Ok(())
    }

    /// Deletes one; gives its uid.
    async fn delete(
        &self,
        session: &Session,
        console: &mut Console,
        subject: &Subject,
    ) -> Result<String, CliError> {
        let policy = match self.cascade {
            Cascade::Background => "Background",
            Cascade::Foreground => "Foreground",
            Cascade::Orphan => "Orphan",
        };
        let uid = subject
            .found
            .as_ref()
            .map(|found| fields::text(&found.value, "/metadata/uid"))
            .unwrap_or("");
        if self.dry_run.dry_run == DryRun::Client {
            subject.get(session).await?;
            return Ok(uid.to_owned());
        }
        let options = DeleteOptions {
            grace_period_seconds: (self.grace_period >= 0).then_some(self.grace_period),
            propagation_policy: policy.to_owned(),
            // What was selected is deleted, not what came to its name since.
            uid: uid.to_owned(),
            dry_run: self.dry_run.dry_run == DryRun::Server,
            ..DeleteOptions::default()
        };
        let target = subject.target();
        let deleted = session.client.delete_with_warnings(target, options).await?;
        written::warn(console, &deleted.warnings);
        Ok(deleted
            .objects
            .first()
            .map(|object| object.uid.clone())
            .unwrap_or_default())
    }

    fn tell(&self, console: &mut Console, subject: &Subject) -> Result<(), CliError> {
        if self.output.is_some() {
            console.line(&subject.shown())?;
            return Ok(());
        }
        let action = if self.grace_period == 0 {
            "force deleted"
        } else {
            "deleted"
        };
        let place = if subject.resource.namespaced {
            format!(" from {} namespace", subject.namespace)
        } else {
            String::new()
        };
        console.line(&format!(
            "{} {:?} {action}{}{place}",
            subject.resource.qualified_kind(),
            subject.name,
            self.dry_run.dry_run.suffix()
        ))?;
        Ok(())
    }

    async fn wait_until_gone(
        &self,
        session: &Session,
        console: &mut Console,
        deleted: &[(Subject, String)],
    ) -> Result<(), CliError> {
        let limit = (self.timeout > Duration::ZERO).then_some(self.timeout);
        let progress = Progress::new(console, "waiting".to_owned());
        for (subject, uid) in deleted {
            progress.set(format!("waiting until {} is gone", subject.shown()));
            if !watching::until_gone(session, subject, uid, limit).await? {
                return Err(CliError::hinted(
                    format!(
                        "timed out waiting for the condition on {}/{}",
                        subject.resource.plural, subject.name
                    ),
                    "a finalizer may keep the object: see metadata.finalizers in `pontoon get -o yaml`",
                ));
            }
        }
        Ok(())
    }
}
