//! `apply`: every object of the command in one transaction: all or none.

use super::{
    changes,
    written::{self, DryRun, DryRunArgs},
};
use crate::{
    compose::MoveInFlags,
    console::Console,
    error::CliError,
    exit,
    globals::duration,
    manifests::{FileArgs, Files, Manifest, PullPolicy, VerbFlags, printed},
    output::{Format, OutputArgs},
};
use pontoon_client::messages::{WriteOptions, applied::Action};
use pontoon_operations::internal::{Found, Session};
use std::time::Duration;

mod compat;
mod readiness;
pub(super) mod transaction;

/// How unknown and duplicate fields are taken.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Validate {
    /// They are refused.
    #[value(alias = "true")]
    Strict,
    /// They are told.
    Warn,
    /// They are dropped.
    #[value(alias = "false")]
    Ignore,
}

impl Validate {
    /// As the API says it.
    pub const fn field_validation(self) -> &'static str {
        match self {
            Self::Strict => "Strict",
            Self::Warn => "Warn",
            Self::Ignore => "Ignore",
        }
    }
}

/// Arguments of `apply`.
#[derive(Debug, clap::Args)]
#[command(args(VerbFlags::for_sets()), args(MoveInFlags::arguments()))]
pub struct ApplyArgs {
    /// The files to read.
    #[command(flatten)]
    pub files: FileArgs,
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
    /// Wait until what was applied is ready.
    #[arg(long)]
    pub wait: bool,
    /// With --wait: give up after this long (0 to check once).
    #[arg(long, value_name = "DURATION", value_parser = duration, default_value = "5m")]
    pub timeout: Duration,
}

impl ApplyArgs {
    pub(crate) async fn run(
        mut self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        let dry_run = self.dry_run.dry_run;
        // A program that builds these arguments whole has no default from the flag.
        self.files.flags.pull.get_or_insert(PullPolicy::Policy);
        let mut files = Box::pin(self.files.open(session, console)).await?;
        let set = files.set(session, &self.files.flags)?;
        let move_in = self.files.flags.move_in;
        if move_in.take_over && files.project.is_none() {
            return Err(CliError::usage("--take-over needs a compose file"));
        }
        if dry_run == DryRun::Client {
            return Box::pin(self.preview(session, console, &files)).await;
        }
        if let Some(project) = &mut files.project {
            Box::pin(project.check(session, console, self.files.flags.prune)).await?;
            Box::pin(project.check_machine(session, console, move_in.into())).await?;
            if dry_run != DryRun::None {
                project.skip_builds(console);
            } else if move_in.take_over {
                Box::pin(project.take_over(session, console, move_in.into())).await?;
            } else {
                Box::pin(project.build(session, console)).await?;
            }
        }
        let manifests = files.manifests(session).await?;
        let options = WriteOptions {
            dry_run: dry_run != DryRun::None,
            field_validation: self.validate.field_validation().to_owned(),
            field_manager: self.field_manager.clone(),
        };
        let held = match &files.project {
            Some(project) if dry_run == DryRun::None => {
                Some(Box::pin(super::compose::hold::IdleWorkloads::read(session, project)).await?)
            }
            _ => None,
        };
        let done = transaction::apply(session, console, &manifests, set.as_ref(), options);
        let done = Box::pin(done).await?;
        self.report(console, &done)?;
        if dry_run != DryRun::None {
            return Ok(exit::OK);
        }
        if let Some((project, held)) = files.project.as_ref().zip(held) {
            Box::pin(held.start_all(session, console, project)).await?;
            project.tell(console);
            if matches!(self.output.output, Some(Format::Yaml | Format::Json)) {
                console.note("note: the project was applied, and these are the stored objects. `pontoon plan -o yaml` only prints its manifests.");
            }
        }
        if self.wait {
            return readiness::wait(session, console, &done.applied, self.timeout).await;
        }
        Ok(exit::OK)
    }

    /// `--dry-run=client`.
    async fn preview(
        &self,
        session: &Session,
        console: &mut Console,
        files: &Files,
    ) -> Result<u8, CliError> {
        if self.files.flags.prune {
            return Err(CliError::hinted(
                "only the server knows what --prune would delete",
                "use `pontoon plan --prune`, or --dry-run=server",
            ));
        }
        let (manifests, format) = (files.manifests(session).await?, self.output.output.as_ref());
        if files.project.is_some() && matches!(format, Some(Format::Yaml)) {
            console.print(&printed(&manifests))?;
        } else {
            let guessed = guess(session, &manifests).await?;
            written::report_applied(console, format, &guessed, DryRun::Client)?;
        }
        Ok(exit::OK)
    }

    fn report(&self, console: &mut Console, done: &transaction::Outcome) -> Result<(), CliError> {
        let (format, dry_run) = (self.output.output.as_ref(), self.dry_run.dry_run);
        written::report_applied(console, format, &done.applied, dry_run)?;
        for pruned in &done.pruned {
            let line = format!("{} pruned{}", pruned.shown(), dry_run.suffix());
            match format {
                None => console.line(&line)?,
                Some(_) => console.note(&line),
            }
        }
        Ok(())
    }
}

/// What would be made and what changed, judged by what exists alone.
async fn guess(
    session: &Session,
    manifests: &[Manifest],
) -> Result<Vec<(Found, Action)>, CliError> {
    let present = changes::present(session, manifests).await?;
    let guess = |(manifest, present): (&Manifest, &Option<Found>)| {
        let action = match present {
            Some(_) => Action::Configured,
            None => Action::Created,
        };
        let sent = Found {
            resource: manifest.resource.clone(),
            value: manifest.value.clone(),
            revision: 0,
        };
        (sent, action)
    };
    Ok(manifests.iter().zip(&present).map(guess).collect())
}
