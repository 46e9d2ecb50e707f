//! `compose`: the commands of Docker Compose, made of the parts of the other verbs.
//!
//! As in Docker, only answers go to standard output, and progress goes to standard error. Commands
//! that create nothing find a project's objects by their labels, and render no manifests.

mod config;
mod copies;
mod cp;
mod cutoff;
mod down;
mod exec;
mod exit_code;
mod frontend;
pub(super) mod hold;
mod images;
mod in_place;
mod lifecycle;
mod logs;
mod ls;
mod ps;
mod run;
mod scope;
mod startup;
#[cfg(test)]
mod tests;
mod up;

use crate::{compose::ProjectFlags, console::Console, error::CliError, exit};
use futures::future::LocalBoxFuture;
use pontoon_compose::internal::CommandChoices;
use pontoon_compose_client::internal::FileSearch;
use pontoon_operations::internal::Session;

#[derive(Debug, clap::Args)]
pub(crate) struct ComposeOptions {
    #[command(flatten)]
    project: ProjectFlags,
    /// Has no effect: the output is plain.
    #[arg(long = "ansi", alias = "progress", hide = true)]
    _style: Vec<String>,
    /// Has no effect: it changes only the names of Docker's containers.
    #[arg(long = "compatibility", hide = true)]
    _compatibility: bool,
    /// Not supported.
    #[arg(long, hide = true)]
    dry_run: bool,
    #[command(subcommand)]
    command: AnyCommand,
}

#[derive(Debug, clap::Subcommand)]
#[allow(clippy::large_enum_variant, reason = "a process has one")]
enum AnyCommand {
    #[command(flatten)]
    OfProject(ComposeCommand),
    /// List projects.
    Ls(ls::LsArgs),
    /// Print the version of this program.
    Version {
        /// Print only the number.
        #[arg(long)]
        short: bool,
    },
}

#[derive(Debug, clap::Subcommand)]
#[allow(clippy::large_enum_variant, reason = "a process has one")]
enum ComposeCommand {
    /// Create, update and start services.
    Up(up::UpArgs),
    /// Remove services. Their data stays, unless you add --volumes.
    Down(down::DownArgs),
    /// List the pods of services.
    Ps(ps::PsArgs),
    /// Print the logs of services.
    Logs(logs::LogsArgs),
    /// Run a command in a running service.
    Exec(exec::ExecArgs),
    /// Run a command in a new pod with the settings and volumes of a service.
    Run(run::RunArgs),
    /// Download images. The next up uses them.
    Pull(images::PullArgs),
    /// Build images, and load them on the nodes.
    Build(images::BuildArgs),
    /// Restart services, without applying changes of the files.
    Restart(lifecycle::RestartArgs),
    /// Stop services.
    Stop(lifecycle::StopArgs),
    /// Start services that were stopped or have exited.
    Start(lifecycle::StartArgs),
    /// Remove stopped services. Their volumes stay, unless you add --volumes.
    Rm(down::RmArgs),
    /// Copy files and directories to or from a service.
    Cp(cp::CpArgs),
    /// Print the merged files.
    Config(config::ConfigArgs),
}

impl ComposeOptions {
    pub(crate) async fn run(
        self,
        session: Result<&Session, CliError>,
        version: &str,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        let command = match self.command {
            AnyCommand::OfProject(command) => command,
            AnyCommand::Ls(args) => return Box::pin(args.run(session?, console)).await,
            AnyCommand::Version { short } => {
                let prefix = if short { "" } else { "Pontoon version v" };
                console.line(&format!("{prefix}{version}"))?;
                return Ok(exit::OK);
            }
        };
        unsupported(
            self.dry_run,
            "--dry-run",
            "`pontoon plan -f FILE` shows what would change",
        )?;
        let session = session?;
        let sources = FileSearch::from(self.project)
            .sources(session, console, command.choices())
            .await?;
        let running: LocalBoxFuture<'_, Result<u8, CliError>> = match &command {
            ComposeCommand::Up(args) => Box::pin(args.run(session, console, &sources)),
            ComposeCommand::Down(args) => Box::pin(args.run(session, console, &sources)),
            ComposeCommand::Ps(args) => Box::pin(args.run(session, console, &sources)),
            ComposeCommand::Logs(args) => Box::pin(args.run(session, console, &sources)),
            ComposeCommand::Exec(args) => Box::pin(args.run(session, console, &sources)),
            ComposeCommand::Run(args) => Box::pin(args.run(session, console, &sources)),
            ComposeCommand::Pull(args) => Box::pin(args.run(session, console, &sources)),
            ComposeCommand::Build(args) => Box::pin(args.run(session, console, &sources)),
            ComposeCommand::Restart(args) => Box::pin(args.run(session, console, &sources)),
            ComposeCommand::Stop(args) => Box::pin(args.run(session, console, &sources)),
            ComposeCommand::Start(args) => Box::pin(args.run(session, console, &sources)),
            ComposeCommand::Rm(args) => Box::pin(args.run(session, console, &sources)),
            ComposeCommand::Cp(args) => Box::pin(args.run(session, console, &sources)),
            ComposeCommand::Config(args) => return args.run(session, console, &sources),
        };
        running.await
    }
}

impl ComposeCommand {
    fn choices(&self) -> CommandChoices {
        let services = match self {
            Self::Up(args) => args.services.clone(),
            Self::Down(args) => args.stop.services.clone(),
            Self::Run(args) => vec![args.process.service().to_owned()],
            Self::Pull(args) => args.services.clone(),
            Self::Build(args) => args.services.clone(),
            Self::Restart(args) => args.stop.services.clone(),
            Self::Stop(args) => args.services.clone(),
            Self::Start(args) => args.services.clone(),
            Self::Rm(args) => args.services.clone(),
            Self::Cp(_) | Self::Ps(_) | Self::Logs(_) | Self::Exec(_) | Self::Config(_) => {
                Vec::new()
            }
        };
        let scale = match self {
            Self::Up(args) => args.scale.clone(),
            _ => Vec::new(),
        };
        CommandChoices {
            services,
            scale,
            ..CommandChoices::default()
        }
    }
}

/// Refuses a flag of Docker Compose that has no counterpart, if it is given.
fn unsupported(is_given: bool, flag: &str, hint: &str) -> Result<(), CliError> {
    if is_given {
        return Err(CliError::hinted(format!("{flag} is not supported"), hint));
    }
    Ok(())
}
