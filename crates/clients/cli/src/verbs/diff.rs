//! `diff`: how files differ from the cluster, for eyes and for programs that read differences.

use super::{apply::transaction, changes};
use crate::{
    console::Console,
    error::CliError,
    exit,
    manifests::{FileArgs, PullPolicy, VerbFlags},
    output::lines,
};
use pontoon_diagnosis::fields;
use pontoon_operations::internal::{Found, Session};
use serde_json::Value;

/// Arguments of `diff`.
#[derive(Debug, clap::Args)]
#[command(args(VerbFlags::for_sets()))]
pub struct DiffArgs {
    /// The files to read.
    #[command(flatten)]
    pub files: FileArgs,
}

impl DiffArgs {
    pub(crate) async fn run(
        mut self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        self.files.flags.pull.get_or_insert(PullPolicy::Policy);
        let files = Box::pin(self.files.open(session, console)).await?;
        let set = files.set(session, &self.files.flags)?;
        let manifests = files.manifests(session).await?;
        if let Some(project) = &files.project {
            Box::pin(project.check(session, console, self.files.flags.prune)).await?;
            project.skip_builds(console);
        }
        let before = changes::present(session, &manifests).await?;
        // The server merges and defaults, as it would, and keeps nothing.
        let options = session.write_options(true);
        let done = transaction::apply(session, console, &manifests, set.as_ref(), options);
        let done = Box::pin(done).await?;
        let mut differs = false;
        for (before, (after, _)) in before.iter().zip(&done.applied) {
            let old = before.as_ref().map_or(&Value::Null, |before| &before.value);
            differs |= print(console, &file_name(after), old, &after.value)?;
        }
        for it in &done.pruned {
            if let Some(live) = session
                .find_in(&it.resource, &it.namespace, &it.name)
                .await?
            {
                differs |= print(console, &file_name(&live), &live.value, &Value::Null)?;
            }
        }
        Ok(if differs { exit::DIFFERENT } else { exit::OK })
    }
}

/// Gives whether there was a difference to print.
fn print(console: &mut Console, name: &str, old: &Value, new: &Value) -> Result<bool, CliError> {
    let difference = changes::unified(old, new);
    if difference.is_empty() {
        return Ok(false);
    }
    console.print(&format!("--- live/{name}\n+++ merged/{name}\n"))?;
    lines::print(console, &difference, "")?;
    Ok(true)
}

/// `apps.v1.Deployment.default.web`, as kubectl calls the two sides.
fn file_name(found: &Found) -> String {
    let version = found.resource.api_version().replace('/', ".");
    let (namespace, name) = (fields::namespace(&found.value), fields::name(&found.value));
    format!("{version}.{}.{namespace}.{name}", found.resource.kind)
}
