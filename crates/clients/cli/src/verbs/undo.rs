//! `undo`: shows the inverse of a change as a plan, asks, and has the server write it.

use super::history::{heading, name, printable, revision};
use super::{changes, plan};
use crate::{
    console::Console, error::CliError, exit, globals::duration, progress::Progress,
    session::Session,
};
use pontoon_client::messages::{
    UndoRequest, UndoResponse, UndoStep, undo_request::Conflicts, undo_step::Deed,
};
use serde_json::Value;
use std::time::Duration;
use tokio::time::Instant;

/// Arguments of `undo`.
#[derive(Debug, clap::Args)]
#[non_exhaustive]
pub struct UndoArgs {
    /// The change, as `history` lists it. Without it, the latest change that you may see.
    #[arg(value_parser = revision)]
    pub revision: Option<u64>,
    /// Do not ask.
    #[arg(short, long)]
    pub yes: bool,
    /// Show the plan, and change nothing.
    #[arg(long)]
    pub dry_run: bool,
    /// Print the plan without the differences.
    #[arg(long)]
    pub summary: bool,
    /// Leave objects with a conflict as they are, and undo the rest.
    #[arg(long)]
    pub skip_conflicts: bool,
    /// Take the change back also in objects that people have changed since.
    #[arg(long, conflicts_with = "skip_conflicts")]
    pub force: bool,
    /// How long to wait for objects that are still being deleted.
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = duration)]
    pub timeout: Duration,
}

impl UndoArgs {
    pub(crate) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        let mut request = self.request(session);
        let mut planned = session.client.undo(request.clone()).await?;
        let change = planned.change.clone().unwrap_or_default();
        // Whatever is written from here on, it is this change that is meant.
        request.revision = change.revision;
        console.line(&heading(&change, session.now()))?;
        let may_go_on = self.yes || console.terminal().input;
        if !self.dry_run && may_go_on && !self.is_refused(&planned) {
            planned = self.when_ready(session, console, &request, planned).await?;
        }
        self.show(session, console, &planned)?;
        if self.is_refused(&planned) {
            return Err(refusal(&planned));
        }
        if self.dry_run || count(&planned, Deed::Keep) == planned.steps.len() {
            return Ok(exit::OK);
        }
        if !self.yes
            && !console
                .confirm(&format!("Undo change {}?", change.revision))
                .await?
        {
            let hint = format!(
                "to undo it without a question: pontoon undo {} --yes",
                change.revision
            );
            let why = if may_go_on {
                ""
            } else {
                ": there is no terminal to ask at"
            };
            return Err(CliError::hinted(format!("nothing was undone{why}"), hint));
        }
        (request.dry_run, request.digest) = (false, planned.digest);
        let last = self.write(session, console, request).await?;
        console.line(&format!(
            "Change {} is undone, in revision {last}.",
            change.revision
        ))?;
        Ok(exit::OK)
    }

    fn request(&self, session: &Session) -> UndoRequest {
        let conflicts = match (self.force, self.skip_conflicts) {
            (true, _) => Conflicts::Overwrite,
            (_, true) => Conflicts::Skip,
            _ => Conflicts::Refuse,
        };
        let namespace = session
            .namespace_is_given
            .then(|| session.namespace.clone());
        UndoRequest {
            revision: self.revision.unwrap_or(0),
            namespace: namespace.unwrap_or_default(),
            dry_run: true,
            conflicts: conflicts.into(),
            ..UndoRequest::default()
        }
    }

    fn is_refused(&self, planned: &UndoResponse) -> bool {
        !self.force && !self.skip_conflicts && conflicting(planned).next().is_some()
    }

    /// Asks again until no object must go first. The server does the waiting.
    async fn when_ready(
        &self,
        session: &Session,
        console: &mut Console,
        request: &UndoRequest,
        mut answer: UndoResponse,
    ) -> Result<UndoResponse, CliError> {
        if answer.awaited.is_empty() {
            return Ok(answer);
        }
        console.note(&format!(
            "waiting until the deletion of {} has ended",
            awaited(&answer)
        ));
        let (began, _progress) = (
            Instant::now(),
            Progress::new(console.terminal(), "waiting".into()),
        );
        while !answer.awaited.is_empty() && !self.is_refused(&answer) {
            if began.elapsed() >= self.timeout {
                return Err(CliError::hinted(
                    format!("timed out waiting for the deletion of {}", awaited(&answer)),
                    format!(
                        "a finalizer or a pod holds it: `pontoon why` says which. Then: pontoon undo {}",
                        request.revision
                    ),
                ));
            }
            let waiting = UndoRequest {
                wait: true,
                ..request.clone()
            };
            answer = session.client.undo(waiting).await?;
        }
        Ok(answer)
    }

    /// Writes all transactions of the undo, and gives the revision of the last.
    async fn write(
        &self,
        session: &Session,
        console: &mut Console,
        mut request: UndoRequest,
    ) -> Result<u64, CliError> {
        let mut last = 0;
        loop {
            let written = async {
                let answer = session.client.undo(request.clone()).await?;
                match self.when_ready(session, console, &request, answer).await? {
                    answer if self.is_refused(&answer) => Err(refusal(&answer)),
                    answer if answer.more && answer.revision == 0 => Err(CliError::usage(
                        "the undo gets no further: too many of its objects cannot be changed",
                    )),
                    answer => Ok(answer),
                }
            };
            let answer = match written.await {
                Err(error) if last != 0 => {
                    console.note(&format!(
                        "A part is undone, in revision {last}. `pontoon undo {}` does the rest.",
                        request.revision
                    ));
                    return Err(error);
                }
                answer => answer?,
            };
            last = last.max(answer.revision);
            if !answer.more {
                return Ok(last);
            }
            request.digest.clear();
        }
    }

    fn show(
        &self,
        session: &Session,
        console: &mut Console,
        planned: &UndoResponse,
    ) -> Result<(), CliError> {
        for step in &planned.steps {
            self.show_step(console, step)?;
        }
        let [create, change, delete, replace, keep] = [
            Deed::Create,
            Deed::Change,
            Deed::Delete,
            Deed::Replace,
            Deed::Keep,
        ]
        .map(|it| count(planned, it));
        if keep < planned.steps.len() || conflicting(planned).next().is_some() {
            let (create, delete) = (create + replace, delete + replace);
            console.line(&format!(
                "Plan: {create} to create, {change} to change, {delete} to delete, {keep} unchanged."
            ))?;
        } else {
            console.line("There is nothing to undo.")?;
        }
        if let Some(forecast) = &planned.forecast {
            plan::tell_pods(session, console, forecast, self.summary)?;
        }
        for warning in &planned.warnings {
            console.note(&format!("warning: {}", printable(warning)));
        }
        if planned.more {
            console.note("note: this undo takes several transactions: it replaces objects, or is too large for one.");
        }
        if !planned.awaited.is_empty() {
            console.note(&format!(
                "note: the deletion of {} has not ended. The undo waits for it, and is checked then.",
                awaited(planned)
            ));
        }
        Ok(())
    }

    fn show_step(&self, console: &mut Console, step: &UndoStep) -> Result<(), CliError> {
        let action = match step.deed() {
            Deed::Keep => "would stay as it is",
            Deed::Create => "would be created",
            Deed::Change => "would be changed",
            Deed::Delete => "would be deleted",
            Deed::Replace => "would be deleted and created again",
        };
        console.line(&format!(
            "{} {action}",
            name(&step.object.clone().unwrap_or_default())
        ))?;
        if !step.conflict.is_empty() {
            console.line(&format!("  conflict: {}", printable(&step.conflict)))?;
        }
        for note in &step.notes {
            console.line(&format!("  note: {}", printable(note)))?;
        }
        if !self.summary {
            let [present, planned] = [&step.present, &step.planned]
                .map(|json| serde_json::from_slice::<Value>(json).unwrap_or_default());
            let difference = changes::unified(&present, &planned).unwrap_or_default();
            console.print(&changes::coloured(&difference, "  ", console.colours()))?;
        }
        Ok(())
    }
}

fn count(planned: &UndoResponse, deed: Deed) -> usize {
    planned
        .steps
        .iter()
        .filter(|step| step.deed() == deed)
        .count()
}

fn conflicting(planned: &UndoResponse) -> impl Iterator<Item = &UndoStep> {
    planned
        .steps
        .iter()
        .filter(|step| !step.conflict.is_empty())
}

fn awaited(planned: &UndoResponse) -> String {
    printable(&planned.awaited.join(", "))
}

fn refusal(planned: &UndoResponse) -> CliError {
    let lines = conflicting(planned).map(|step| {
        let object = name(&step.object.clone().unwrap_or_default());
        format!("\n  {object}: {}", printable(&step.conflict))
    });
    CliError::hinted(
        format!(
            "the change cannot be undone because of conflicts:{}",
            lines.collect::<String>()
        ),
        "undo the later changes first, or add --skip-conflicts or --force",
    )
}
