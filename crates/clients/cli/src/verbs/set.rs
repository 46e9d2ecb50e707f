//! `set`: one field of objects, by what people call it.

pub mod env;
pub mod image;

use super::written::{self, DryRun, DryRunArgs};
use crate::{console::Console, error::CliError, output::OutputArgs, subjects::SubjectArgs};
use pontoon_api::patch::{PatchType, apply};
use pontoon_client::api::Patch;
use pontoon_operations::internal::{Found, Session};
use serde_json::{Value, json};

/// Which field.
#[derive(Debug, clap::Subcommand)]
pub enum Set {
    /// The images of containers.
    Image(image::ImageArgs),
    /// The environment variables of containers.
    Env(env::EnvArgs),
}

/// Which objects, and how to write them.
#[derive(Debug, clap::Args)]
pub struct SettingArgs {
    /// Which objects.
    #[command(flatten)]
    pub subjects: SubjectArgs,
    /// `--dry-run`.
    #[command(flatten)]
    pub dry_run: DryRunArgs,
    /// The output format.
    #[command(flatten)]
    pub output: OutputArgs,
}

impl Set {
    pub(crate) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        match self {
            Self::Image(args) => args.run(session, console).await,
            Self::Env(args) => args.run(session, console).await,
        }
    }
}

impl SettingArgs {
    /// Takes what is to be set away from the arguments that name objects: the first that is it, and all behind.
    fn split(&mut self, is_setting: impl Fn(&str) -> bool) -> Vec<String> {
        let named = &mut self.subjects.resources;
        let first = named.iter().position(|argument| is_setting(argument));
        named.split_off(first.unwrap_or(named.len()))
    }

    /// Sends each object the strategic merge patch that `change` makes for it; none when it is so already.
    async fn send(
        &self,
        session: &Session,
        console: &mut Console,
        done: &str,
        change: impl Fn(&Value) -> Result<Option<Value>, CliError>,
    ) -> Result<(), CliError> {
        let dry_run = self.dry_run.dry_run;
        for subject in self.subjects.find(session, console).await? {
            let before = subject.get(session).await?;
            let Some(patch) = change(&before.value)? else {
                continue;
            };
            let after = if dry_run == DryRun::Client {
                let kind = &before.resource.kind;
                let value = apply(kind, &before.value, &patch, PatchType::Strategic)
                    .map_err(|error| CliError::usage(error.to_string()))?;
                Found { value, ..before }
            } else {
                let patch = Patch::Strategic(patch.to_string().into());
                written::patch(session, console, before, patch, dry_run).await?
            };
            let format = self.output.output.as_ref();
            written::report(console, format, &[(after, done)], dry_run)?;
        }
        Ok(())
    }
}

/// Where an object says what its pods are made of.
fn pod_spec(object: &Value) -> &'static str {
    if object.pointer("/spec/template").is_some() {
        "/spec/template/spec"
    } else if object.pointer("/spec/jobTemplate").is_some() {
        "/spec/jobTemplate/spec/template/spec"
    } else {
        "/spec"
    }
}

/// A patch of what [`pod_spec`] points at.
fn within(base: &str, spec: Value) -> Value {
    let members = base.rsplit('/').filter(|member| !member.is_empty());
    members.fold(spec, |inner, member| json!({member: inner}))
}
