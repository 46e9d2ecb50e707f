//! `volume`: replicates local volumes, and chooses their primary. Each request is an annotation of
//! the PersistentVolume, which the servers carry out.

pub(super) mod bound;
mod directory;
mod eviction;
mod primary;
mod replicate;
mod restart;

use crate::{console::Console, error::CliError, exit, globals::duration};
use pontoon_operations::internal::{Session, watching};
use std::time::Duration;
use tokio::time::Instant;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum VolumeCommand {
    /// Keep the data of existing PVCs on several nodes. Their pods restart.
    Replicate(replicate::ReplicateArgs),
    /// Switch replicated PVCs and their pods over to another replica.
    Move(primary::MoveArgs),
    /// Make a replica the primary although it may lack writes. This can lose data.
    ForcePromote(primary::ForcePromoteArgs),
}

#[derive(Debug, clap::Args)]
struct RequestArgs {
    /// Do not ask for confirmation.
    #[arg(short, long)]
    yes: bool,
    /// Stop waiting after this long (0 for never).
    #[arg(long, value_name = "DURATION", value_parser = duration, default_value = "0")]
    timeout: Duration,
}

impl VolumeCommand {
    pub(crate) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        match self {
            Self::Replicate(args) => Box::pin(args.run(session, console)).await?,
            Self::Move(args) => Box::pin(args.run(session, console)).await?,
            Self::ForcePromote(args) => Box::pin(args.run(session, console)).await?,
        }
        Ok(exit::OK)
    }
}

impl RequestArgs {
    async fn confirm(&self, console: &mut Console, question: &str) -> Result<(), CliError> {
        if self.yes || console.confirm(question).await? {
            return Ok(());
        }
        Err(CliError::hinted(
            "nothing was changed",
            "--yes goes on without a question",
        ))
    }

    fn deadline(&self) -> Option<Instant> {
        (!self.timeout.is_zero()).then(|| watching::deadline(self.timeout))
    }
}
