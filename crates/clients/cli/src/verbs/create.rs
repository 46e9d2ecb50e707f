//! `create`: objects from files, or made of flags.

mod config;
mod job;
mod registry;
mod variables;
mod workload;

use super::apply::Validate;
use super::written::{self, DryRun, DryRunArgs};
use crate::{
    console::Console,
    error::CliError,
    exit,
    manifests::{FileArgs, Manifest},
    output::OutputArgs,
};
use pontoon_client::messages::WriteOptions;
use pontoon_operations::internal::{Found, Session, found};
use serde_json::{Value, json};

/// Arguments of `create`.
#[derive(Debug, clap::Args)]
pub struct CreateArgs {
    /// The files to read.
    #[command(flatten)]
    pub files: FileArgs,
    /// How to write the objects.
    #[command(flatten)]
    pub writing: WritingArgs,
    /// Create one object from flags.
    #[command(subcommand)]
    pub generator: Option<Generator>,
}

/// How to write what is created.
#[derive(Debug, Clone, clap::Args)]
pub struct WritingArgs {
    /// `--dry-run`.
    #[command(flatten)]
    pub dry_run: DryRunArgs,
    /// The output format.
    #[command(flatten)]
    pub output: OutputArgs,
    /// What to do with unknown fields.
    #[arg(long, value_enum, default_value = "strict")]
    pub validate: Validate,
    /// The name under which the objects record who set their fields.
    #[arg(long, default_value = "pontoon", value_name = "NAME")]
    pub field_manager: String,
}

/// What can be made of flags.
#[derive(Debug, clap::Subcommand)]
pub enum Generator {
    /// A namespace.
    #[command(visible_alias = "ns")]
    Namespace(NameArgs),
    /// A ServiceAccount.
    #[command(name = "serviceaccount", visible_alias = "sa")]
    ServiceAccount(NameArgs),
    /// A ConfigMap from texts and files.
    #[command(name = "configmap", visible_alias = "cm")]
    ConfigMap(config::ConfigMapArgs),
    /// A Secret.
    #[command(subcommand)]
    Secret(config::SecretKind),
    /// A Deployment with one or more images.
    #[command(visible_alias = "deploy")]
    Deployment(workload::DeploymentArgs),
    /// A Job from an image, or from a CronJob.
    Job(job::JobArgs),
    /// A CronJob.
    #[command(name = "cronjob", visible_alias = "cj")]
    CronJob(job::CronJobArgs),
    /// A Service.
    #[command(subcommand, visible_alias = "svc")]
    Service(workload::ServiceKind),
}

/// Arguments of kinds that need nothing but a name.
#[derive(Debug, clap::Args)]
pub struct NameArgs {
    /// Its name.
    pub name: String,
    /// How to write the objects.
    #[command(flatten)]
    pub writing: WritingArgs,
}

impl WritingArgs {
    pub(super) fn options(&self) -> WriteOptions {
        WriteOptions {
            dry_run: self.dry_run.dry_run == DryRun::Server,
            field_validation: self.validate.field_validation().to_owned(),
            field_manager: self.field_manager.clone(),
        }
    }
}

impl CreateArgs {
    fn has_flags(&self) -> bool {
        let WritingArgs {
            dry_run,
            output,
            validate,
            field_manager,
        } = &self.writing;
        !self.files.filename.is_empty()
            || self.files.kustomize.is_some()
            || dry_run.dry_run != DryRun::None
            || output.output.is_some()
            || !matches!(validate, Validate::Strict)
            || field_manager != "pontoon"
    }

    pub(crate) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        // Clap's own check for this also refuses global flags, as in `create -n shop secret`.
        if self.generator.is_some() && self.has_flags() {
            return Err(CliError::usage(
                "give either files or a kind, and put the kind's flags after it",
            ));
        }
        let (manifests, writing) = match self.generator {
            None => (self.files.read_plain(session, console).await?, self.writing),
            Some(generator) => {
                let (value, writing) = generator.make(session).await?;
                (vec![placed(session, value).await?], writing)
            }
        };
        let mut code = exit::OK;
        for manifest in manifests {
            match create(session, console, &manifest, &writing, "created").await {
                Ok(()) => {}
                // As kubectl: one refusal does not keep the others from being tried.
                Err(error @ (CliError::Server(_) | CliError::Manifest { .. })) => {
                    console.note(&error.report().unwrap_or_default());
                    code = exit::ERROR;
                }
                Err(error) => return Err(error),
            }
        }
        Ok(code)
    }
}

impl Generator {
    async fn make(self, session: &Session) -> Result<(Value, WritingArgs), CliError> {
        let variable = session.variable;
        Ok(match self {
            Self::Namespace(args) => (bare("v1", "Namespace", &args.name), args.writing),
            Self::ServiceAccount(args) => (bare("v1", "ServiceAccount", &args.name), args.writing),
            Self::ConfigMap(args) => args.make(variable)?,
            Self::Secret(kind) => kind.make(variable)?,
            Self::Deployment(args) => args.make()?,
            Self::Job(args) => args.make(session).await?,
            Self::CronJob(args) => args.make(),
            Self::Service(kind) => kind.make()?,
        })
    }
}

/// An object with nothing but its name.
pub(super) fn bare(api_version: &str, kind: &str, name: &str) -> Value {
    json!({"apiVersion": api_version, "kind": kind, "metadata": {"name": name}})
}

/// Reads `KEY=VALUE` each.
pub(super) fn pairs<T: FromIterator<(String, Value)>>(given: &[String]) -> Result<T, CliError> {
    given
        .iter()
        .map(|pair| match pair.split_once('=') {
            Some((key, value)) if !key.is_empty() => Ok((key.to_owned(), Value::from(value))),
            _ => Err(CliError::usage(format!("{pair:?} is not KEY=VALUE"))),
        })
        .collect()
}

/// An object made of flags, in the session's namespace.
pub(super) async fn placed(session: &Session, mut value: Value) -> Result<Manifest, CliError> {
    let kind = value["kind"].as_str().unwrap_or("").to_owned();
    let resource = session.resource(&kind).await?;
    if resource.namespaced {
        value["metadata"]["namespace"] = session.namespace.clone().into();
    }
    Ok(Manifest {
        place: pontoon_api::manifest::Place::default(),
        resource,
        value,
    })
}

/// Creates an object and says that it is `done`.
pub(super) async fn create(
    session: &Session,
    console: &mut Console,
    manifest: &Manifest,
    writing: &WritingArgs,
    done: &str,
) -> Result<(), CliError> {
    let created = write(session, console, manifest, writing).await?;
    let (format, dry_run) = (writing.output.output.as_ref(), writing.dry_run.dry_run);
    written::report(console, format, &[(created, done)], dry_run)
}

/// Creates an object, and prints only warnings.
pub(super) async fn write(
    session: &Session,
    console: &mut Console,
    manifest: &Manifest,
    writing: &WritingArgs,
) -> Result<Found, CliError> {
    let dry_run = writing.dry_run.dry_run;
    let created = if dry_run == DryRun::Client {
        let mut value = manifest.value.clone();
        // What is made of flags is often piped on, into whichever namespace is named there.
        if manifest.place.file().is_empty()
            && !session.namespace_is_given
            && let Some(metadata) = value.get_mut("metadata").and_then(Value::as_object_mut)
        {
            metadata.remove("namespace");
        }
        Found {
            resource: manifest.resource.clone(),
            value,
            revision: 0,
        }
    } else {
        let target = manifest.resource.target(manifest.namespace(), "");
        let body = manifest.value.to_string().into();
        let response = session
            .client
            .create(target, body, writing.options())
            .await
            .map_err(|error| manifest.refused("creating", error))?;
        written::warn(console, &response.warnings);
        found(&manifest.resource, &response.object.unwrap_or_default())?
    };
    Ok(created)
}
