//! Jobs and CronJobs of flags, and a Job from a CronJob.

use super::{WritingArgs, bare, workload::container_name};
use crate::{arguments, error::CliError};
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
        let mut job = bare("batch/v1", "Job", &self.name);
        let Some(from) = self.from else {
            job["spec"] = spec(
                &self.name,
                &self.image.unwrap_or_default(),
                &self.command,
                "Never",
            );
            return Ok((job, self.writing));
        };
        let (resource, name) = arguments::object(session, &from).await?;
        if resource.qualified_plural() != "cronjobs.batch" {
            return Err(CliError::usage(format!(
                "--from takes cronjob/NAME, not {from:?}"
            )));
        }
        let cron_job = session.get(&resource, &name).await?.value;
        let template = &cron_job["spec"]["jobTemplate"];
        for member in ["labels", "annotations"] {
            if let Some(map) = template["metadata"].get(member) {
                job["metadata"][member] = map.clone();
            }
        }
        job["metadata"]["annotations"]["cronjob.kubernetes.io/instantiate"] = "manual".into();
        job["metadata"]["ownerReferences"] = json!([{
            "apiVersion": "batch/v1", "kind": "CronJob", "name": name,
            "uid": cron_job["metadata"]["uid"], "controller": true,
        }]);
        job["spec"] = template["spec"].clone();
        Ok((job, self.writing))
    }
}

impl CronJobArgs {
    pub(super) fn make(self) -> (Value, WritingArgs) {
        let job = spec(&self.name, &self.image, &self.command, &self.restart);
        let mut cron_job = bare("batch/v1", "CronJob", &self.name);
        cron_job["spec"] = json!({"schedule": self.schedule, "jobTemplate": {"spec": job}});
        if let Some(zone) = self.time_zone {
            cron_job["spec"]["timeZone"] = zone.into();
        }
        (cron_job, self.writing)
    }
}

fn spec(name: &str, image: &str, command: &[String], restart: &str) -> Value {
    let mut container = json!({"name": container_name(name), "image": image});
    if !command.is_empty() {
        container["command"] = json!(command);
    }
    json!({"template": {"spec": {"containers": [container], "restartPolicy": restart}}})
}
