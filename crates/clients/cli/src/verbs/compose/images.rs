//! `compose pull` and `compose build`. They change no workload.

use super::scope::Scope;
use crate::{console::Console, error::CliError, exit};
use pontoon_compose::internal::Rerun;
use pontoon_compose_client::internal::{ImageLookup, Sources};
use pontoon_operations::internal::Session;
use std::io::sink;

#[derive(Debug, clap::Args)]
pub(super) struct PullArgs {
    /// The services; all by default.
    #[arg(value_name = "SERVICE")]
    pub services: Vec<String>,
    /// Also pull the services that these depend on.
    #[arg(long)]
    include_deps: bool,
    /// Pull what can be pulled, and only warn of the rest.
    #[arg(long)]
    ignore_pull_failures: bool,
    /// Skip the services that have `build`.
    #[arg(long)]
    ignore_buildable: bool,
    /// Print only errors.
    #[arg(short, long)]
    quiet: bool,
    /// Let the pods of the namespace pull with Docker's logins for these images.
    #[arg(long)]
    with_registry_auth: bool,
}

#[derive(Debug, clap::Args)]
pub(super) struct BuildArgs {
    /// The services; all by default.
    #[arg(value_name = "SERVICE")]
    pub services: Vec<String>,
    /// Use no cached layers.
    #[arg(long)]
    no_cache: bool,
    /// Ask registries for newer base images.
    #[arg(long)]
    pull: bool,
}

impl PullArgs {
    pub async fn run(
        &self,
        session: &Session,
        console: &mut Console,
        sources: &Sources,
    ) -> Result<u8, CliError> {
        let mut silent = Console::new(
            Box::new(sink()),
            Box::new(sink()),
            Box::new(tokio::io::empty()),
            console.terminal(),
        );
        let console = if self.quiet { &mut silent } else { console };
        if self.with_registry_auth {
            Box::pin(sources.pass_on_logins(session, console)).await?;
        }
        let project = sources
            .project(session, console, ImageLookup::Recorded, Rerun::Nothing)
            .await?;
        let scope = Scope::of(session, &project);
        let mut services = scope.choose(&self.services)?;
        if self.include_deps {
            scope.graph.add_dependencies(&mut services);
        }
        let services = Vec::from_iter(services);
        if !self.ignore_pull_failures {
            Box::pin(project.pull(session, console, &services, self.ignore_buildable)).await?;
            return Ok(exit::OK);
        }
        for one in services.chunks(1) {
            if let Err(error) =
                Box::pin(project.pull(session, console, one, self.ignore_buildable)).await
            {
                console.note(&format!("Warning: {error}"));
            }
        }
        Ok(exit::OK)
    }
}

impl BuildArgs {
    pub async fn run(
        &self,
        session: &Session,
        console: &mut Console,
        sources: &Sources,
    ) -> Result<u8, CliError> {
        let mut project = sources
            .project(session, console, ImageLookup::Recorded, Rerun::Nothing)
            .await?;
        let services = Scope::of(session, &project).choose(&self.services)?;
        let flags = [("--no-cache", self.no_cache), ("--pull", self.pull)];
        let flags = Vec::from_iter(flags.iter().filter(|it| it.1).map(|it| it.0.to_owned()));
        project.choose_builds(&services, &flags);
        Box::pin(project.build(session, console)).await?;
        Ok(exit::OK)
    }
}
