//! `compose cp`.

use super::{exec::running_pod, scope::Scope};
use crate::{console::Console, error::CliError, verbs::cp};
use pontoon_compose_client::internal::Sources;
use pontoon_operations::internal::Session;
use std::num::NonZeroUsize;

#[derive(Debug, clap::Args)]
pub(super) struct CpArgs {
    /// What to copy.
    #[arg(value_name = "FILE | SERVICE:FILE")]
    source: String,
    /// The name of the copy, or a directory to put it in.
    #[arg(value_name = "SERVICE:FILE | FILE")]
    target: String,
    /// Which replica, counted from the oldest.
    #[arg(long, value_name = "NUMBER", default_value = "1")]
    index: NonZeroUsize,
}

impl CpArgs {
    pub async fn run(
        &self,
        session: &Session,
        console: &mut Console,
        sources: &Sources,
    ) -> Result<u8, CliError> {
        let scope = Scope::open(session, console, sources).await?;
        let args = cp::CpArgs {
            source: self.place(&scope, &self.source).await?,
            target: self.place(&scope, &self.target).await?,
            container: None,
        };
        Box::pin(args.run(session, console)).await
    }

    /// As in Docker, a container's paths count from its root.
    async fn place(&self, scope: &Scope<'_>, text: &str) -> Result<String, CliError> {
        match text.split_once(':') {
            Some((key, path)) if !key.starts_with(['.', '/']) => {
                let pod = running_pod(scope, key, self.index).await?;
                Ok(format!(
                    "{}/{pod}:/{}",
                    scope.namespace,
                    path.trim_start_matches('/')
                ))
            }
            _ if text == "-" => Err(CliError::hinted(
                "cp takes no archive",
                "use `pontoon compose exec -T SERVICE tar`",
            )),
            _ => Ok(text.to_owned()),
        }
    }
}
