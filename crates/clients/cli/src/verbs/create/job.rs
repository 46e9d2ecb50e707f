//! Jobs and CronJobs of flags, and a Job from a CronJob.

use super::{WritingArgs, workload::container_name};
use crate::{arguments, error::CliError};
use k8s_openapi::Resource as _;
use k8s_openapi::api::batch::v1::{CronJob, Job, JobSpec};
use k8s_openapi::api::core::v1::{Container, PodSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use pontoon_operations::internal::Session;
use serde_json::{Value, json};

/// Arguments of `create job`.
#[derive(Debug, clap::Args)]
pub struct JobArgs {
    /// Its name.
    pub name: String,
    /// The image of its container.
    #[arg(long, required_unless_present = "from", value_name = "IMAGE")]
    pub image: Option<String>,
    /// Run a CronJob now.
    #[arg(long, conflicts_with_all = ["image", "command"], value_name = "cronjob/NAME")]
    pub from: Option<String>,
    /// How to write the objects.
    #[command(flatten)]
    pub writing: WritingArgs,
    /// The command of the container.
    #[arg(last = true, value_name = "COMMAND")]
    pub command: Vec<String>,
}

/// Arguments of `create cronjob`.
#[derive(Debug, clap::Args)]
pub struct CronJobArgs {
    /// Its name.
    pub name: String,
    /// The image of its container.
    #[arg(long, value_name = "IMAGE")]
    pub image: String,
    /// When it runs, such as "30 2 * * *" or @hourly.
    #[arg(long, value_name = "SCHEDULE")]
    pub schedule: String,
    /// The zone of the schedule, such as Europe/Berlin (UTC without it).
    #[arg(long, value_name = "ZONE")]
    pub time_zone: Option<String>,
    /// The restart policy of its pods.
    #[arg(long, default_value = "OnFailure", value_parser = ["OnFailure", "Never"])]
    pub restart: String,
    /// How to write the objects.
    #[command(flatten)]
    pub writing: WritingArgs,
    /// The command of the container.
    #[arg(last = true, value_name = "COMMAND")]
    pub command: Vec<String>,
}

impl JobArgs {
    pub(super) async fn make(self, session: &Session) -> Result<(Value, WritingArgs), CliError> {
        let mut job = Job::default();
        job.metadata.name = Some(self.name.clone());
        let Some(from) = self.from else {
            let image = self.image.unwrap_or_default();
            job.spec = Some(spec(&self.name, image, self.command, "Never"));
            return Ok((json!(job), self.writing));
        };
        let (resource, name) = arguments::object(session, &from).await?;
        if resource.qualified_plural() != "cronjobs.batch" {
            return Err(CliError::usage(format!(
                "--from takes cronjob/NAME, not {from:?}"
            )));
        }
        let cron_job: CronJob = session.get(&resource, &name).await?.typed()?;
        let template = cron_job.spec.job_template;
        let metadata = template.metadata.unwrap_or_default();
        let mut annotations = metadata.annotations.unwrap_or_default();
        annotations.insert("cronjob.kubernetes.io/instantiate".into(), "manual".into());
        job.metadata.labels = metadata.labels;
        job.metadata.annotations = Some(annotations);
        job.metadata.owner_references = Some(vec![OwnerReference {
            api_version: CronJob::API_VERSION.to_owned(),
            kind: CronJob::KIND.to_owned(),
            name,
            uid: cron_job.metadata.uid.unwrap_or_default(),
            controller: Some(true),
            block_owner_deletion: None,
        }]);
        job.spec = template.spec;
        Ok((json!(job), self.writing))
    }
}

impl CronJobArgs {
    pub(super) fn make(self) -> (Value, WritingArgs) {
        let job = spec(&self.name, self.image, self.command, &self.restart);
        let mut cron_job = CronJob::default();
        cron_job.metadata.name = Some(self.name);
        cron_job.spec.schedule = self.schedule;
        cron_job.spec.time_zone = self.time_zone;
        cron_job.spec.job_template.spec = Some(job);
        (json!(cron_job), self.writing)
    }
}

fn spec(name: &str, image: String, command: Vec<String>, restart: &str) -> JobSpec {
    let mut job = JobSpec::default();
    let pod = job.template.spec.insert(PodSpec::default());
    pod.restart_policy = Some(restart.to_owned());
    pod.containers.push(Container {
        name: container_name(name),
        image: Some(image),
        command: Some(command).filter(|it| !it.is_empty()),
        ..Container::default()
    });
    job
}
