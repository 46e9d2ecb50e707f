//! `replace`: objects as files say them, and nothing of what they were.

use super::{
    create::{self, WritingArgs},
    written::{self, DryRun},
};
use crate::{
    console::Console,
    error::CliError,
    exit,
    manifests::{FileArgs, Manifest},
};
use pontoon_client::DeleteOptions;
use pontoon_operations::internal::{Found, Session, Subject, found, watching};
use std::time::Duration;

/// How long `--force` waits for an object to go, as kubectl does.
const GOING: Duration = Duration::from_secs(300);

/// Arguments of `replace`.
#[derive(Debug, clap::Args)]
pub struct ReplaceArgs {
    /// The files to read.
    #[command(flatten)]
    pub files: FileArgs,
    /// Delete each object and create it again, which also changes immutable fields.
    #[arg(long)]
    pub force: bool,
    /// How to write the objects.
    #[command(flatten)]
    pub writing: WritingArgs,
}

impl ReplaceArgs {
    pub(crate) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        let mut code = exit::OK;
        let dry_run = self.writing.dry_run.dry_run;
        for manifest in self.files.read_plain(session, console).await? {
            let replaced = if self.force && dry_run == DryRun::None {
                self.renew(session, console, &manifest).await
            } else {
                self.replace(session, console, &manifest).await
            };
            match replaced {
                Ok(()) => {}
                // As kubectl: one refusal does not keep the others from being tried.
                Err(error @ CliError::Manifest { .. }) => {
                    console.note(&error.report().unwrap_or_default());
                    code = exit::ERROR;
                }
                Err(error) => return Err(error),
            }
        }
        Ok(code)
    }

    async fn replace(
        &self,
        session: &Session,
        console: &mut Console,
        manifest: &Manifest,
    ) -> Result<(), CliError> {
        let dry_run = self.writing.dry_run.dry_run;
        let replaced = if dry_run == DryRun::Client {
            Found {
                resource: manifest.resource.clone(),
                value: manifest.value.clone(),
                revision: 0,
            }
        } else {
            let target = manifest
                .resource
                .target(manifest.namespace(), manifest.name());
            let body = manifest.value.to_string().into();
            let response = session
                .client
                .update(target, body, self.writing.options())
                .await
                .map_err(|error| manifest.refused("replacing", error))?;
            written::warn(console, &response.warnings);
            found(&manifest.resource, &response.object.unwrap_or_default())?
        };
        let format = self.writing.output.output.as_ref();
        written::report(console, format, &[(replaced, "replaced")], dry_run)
    }

    /// Deletes an object, waits until it is gone, and creates it.
    async fn renew(
        &self,
        session: &Session,
        console: &mut Console,
        manifest: &Manifest,
    ) -> Result<(), CliError> {
        let (namespace, name) = (manifest.namespace(), manifest.name());
        let target = manifest.resource.target(namespace, name);
        match session
            .client
            .delete(target, DeleteOptions::default())
            .await
        {
            Ok(deleted) => {
                let uid = deleted.first().map_or("", |object| object.uid.as_str());
                let watched = Subject::new(&manifest.resource, namespace, name);
                if !watching::until_gone(session, &watched, uid, Some(GOING)).await? {
                    return Err(CliError::usage(format!(
                        "timed out waiting until {}/{name} is gone",
                        manifest.resource.qualified_kind()
                    )));
                }
            }
            Err(error) if error.is_not_found() => {}
            Err(error) => return Err(manifest.refused("replacing", error)),
        }
        create::create(session, console, manifest, &self.writing, "replaced").await
    }
}
