//! `diff`: how files differ from the cluster, for eyes and for programs that read differences.

use super::{apply, changes};
use crate::{
    console::Console,
    error::CliError,
    exit, fields,
    manifests::FileArgs,
    session::{Found, Session},
};
use serde_json::Value;

/// Arguments of `diff`.
#[derive(Debug, clap::Args)]
pub struct DiffArgs {
    #[command(flatten)]
    #[allow(
        missing_docs,
        reason = "clap shows the documentation of the fields within"
    )]
    pub files: FileArgs,
}

impl DiffArgs {
    pub(crate) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        let manifests = self.files.read(session, console).await?;
        let before = changes::present(session, &manifests).await?;
        // The server merges and defaults, as it would, and keeps nothing.
        let options = session.write_options(true);
        let merged = apply::send(session, console, &manifests, options).await?;
        let mut code = exit::OK;
        for (before, (after, _)) in before.iter().zip(&merged) {
            let old = before.as_ref().map_or(&Value::Null, |before| &before.value);
            let Some(difference) = changes::unified(old, &after.value) else {
                continue;
            };
            code = exit::DIFFERENT;
            let name = file_name(after);
            console.print(&format!("--- live/{name}\n+++ merged/{name}\n"))?;
            console.print(&changes::coloured(&difference, "", console.colours()))?;
        }
        Ok(code)
    }
}

/// `apps.v1.Deployment.default.web`, as kubectl calls the two sides.
fn file_name(found: &Found) -> String {
    let version = found.resource.api_version().replace('/', ".");
    let (namespace, name) = (fields::namespace(&found.value), fields::name(&found.value));
    format!("{version}.{}.{namespace}.{name}", found.resource.kind)
}
