//! `scale`: the number of replicas, through the subresource of that name.

use super::written::{self, DryRun, DryRunArgs};
use crate::{
    console::Console, error::CliError, exit, globals::duration, output::OutputArgs,
    subjects::SubjectArgs,
};
use pontoon_client::{api::Patch, target::subresource};
use pontoon_compose_client::internal::data_loss;
use pontoon_diagnosis::fields;
use pontoon_operations::internal::{Session, Subject, watching};
use serde_json::json;
use std::time::Duration;

/// Arguments of `scale`.
#[derive(Debug, clap::Args)]
pub struct ScaleArgs {
    /// Which objects.
    #[command(flatten)]
    pub subjects: SubjectArgs,
    /// The new number of replicas.
    #[arg(long, value_name = "COUNT")]
    pub replicas: u32,
    /// Scale only if there are this many replicas.
    #[arg(long, value_name = "COUNT")]
    pub current_replicas: Option<i64>,
    /// Change the object only if it has this resourceVersion.
    #[arg(long, value_name = "VERSION")]
    pub resource_version: Option<String>,
    /// Wait at most this long until there are as many replicas.
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    pub timeout: Option<Duration>,
    /// `--dry-run`.
    #[command(flatten)]
    pub dry_run: DryRunArgs,
    /// The output format.
    #[command(flatten)]
    pub output: OutputArgs,
}

impl ScaleArgs {
    pub(crate) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        let subjects = self
            .subjects
            .find_workloads(session, console, &["Deployment"])
            .await?;
        if subjects.is_empty() {
            return Err(CliError::usage("no objects passed to scale"));
        }
        data_loss::read_and_warn(session, console, &subjects, self.replicas).await;
        for subject in subjects {
            self.scale(session, console, &subject).await?;
        }
        Ok(exit::OK)
    }

    async fn scale(
        &self,
        session: &Session,
        console: &mut Console,
        subject: &Subject,
    ) -> Result<(), CliError> {
        let mut metadata = json!({});
        if let Some(current) = self.current_replicas {
            let found = subject.get(session).await?;
            let actual = fields::integer(&found.value, "/spec/replicas").unwrap_or(1);
            if actual != current {
                return Err(CliError::usage(format!(
                    "Expected replicas to be {current}, was {actual}"
                )));
            }
            metadata["resourceVersion"] =
                fields::text(&found.value, "/metadata/resourceVersion").into();
        }
        if let Some(version) = &self.resource_version {
            metadata["resourceVersion"] = version.clone().into();
        }
        if self.dry_run.dry_run != DryRun::Client {
            let mut patch = json!({"spec": {"replicas": self.replicas}});
            if metadata.get("resourceVersion").is_some() {
                patch["metadata"] = metadata;
            }
            let target = subresource(subject.target(), "scale");
            let options = session.write_options(self.dry_run.dry_run == DryRun::Server);
            let response = session
                .client
                .patch(target, Patch::Merge(patch.to_string().into()), options)
                .await?;
            written::warn(console, &response.warnings);
        }
        let scaled = subject.read(session).await?;
        written::report(
            console,
            self.output.output.as_ref(),
            &[(scaled, "scaled")],
            self.dry_run.dry_run,
        )?;
        // As in kubectl, zero means not to wait.
        match self.timeout.filter(|it| !it.is_zero()) {
            Some(timeout) if self.dry_run.dry_run == DryRun::None => {
                self.wait(session, subject, timeout).await
            }
            _ => Ok(()),
        }
    }

    async fn wait(
        &self,
        session: &Session,
        subject: &Subject,
        timeout: Duration,
    ) -> Result<(), CliError> {
        let wanted = i64::from(self.replicas);
        let done = watching::until::<_, CliError>(session, subject, Some(timeout), |object| {
            let replicas = object
                .and_then(|object| fields::integer(object, "/status/replicas"))
                .unwrap_or(0);
            Ok((replicas == wanted).then_some(()))
        })
        .await?;
        done.ok_or_else(|| CliError::usage("timed out waiting for the condition"))
    }
}
