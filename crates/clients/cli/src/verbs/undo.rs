//! `undo`: shows the inverse of a change as a plan, asks, and has the server write it.

use super::changes;
use super::history::{heading, name, printable, revision};
use super::plan::value::{Action, NOTHING_TO_UNDO, Plan, Purpose, Step};
use crate::{
    console::Console, error::CliError, exit, globals::duration, output::lines, progress::Progress,
};
use pontoon_client::internal::History;
use pontoon_client::internal::messages::{
    UndoRequest, UndoResponse, UndoStep, VolumeReturn, undo_request::Conflicts, undo_step::Deed,
};
use pontoon_operations::internal::Session;
use pontoon_types::internal::suggest;
use serde_json::Value;
use std::{fmt, time::Duration};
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
    /// How long to wait for objects that are still being deleted, or for the pods of a PVC to end.
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = duration)]
    pub timeout: Duration,
}

/// An undo that was written.
pub(crate) struct UndoResult {
    change: u64,
    /// Of its last transaction. Zero if there was nothing to write.
    revision: u64,
}

impl fmt::Display for UndoResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.revision {
            0 => f.write_str(NOTHING_TO_UNDO),
            last => write!(f, "Change {} is undone, in revision {last}.", self.change),
        }
    }
}

impl UndoArgs {
    pub(crate) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        let (request, mut planned) = self.begin(session).await?;
        let change = planned.change.clone().unwrap_or_default();
        console.line(&heading(&change, session.now()))?;
        let may_go_on = self.yes || console.terminal().input;
        if !self.dry_run && may_go_on && !self.is_refused(&planned) {
            planned = self.when_ready(session, console, &request, planned).await?;
        }
        let plan = plan(session, &planned);
        lines::print(console, &plan.lines(self.summary), "  ")?;
        if self.is_refused(&planned) {
            return Err(refusal(&planned));
        }
        if self.dry_run || !plan.has_changes() {
            return Ok(exit::OK);
        }
        if !self.yes
            && !console
                .confirm(&format!("Undo change {}?", change.revision))
                .await?
        {
            let hint = format!(
                "to undo it without a question: {command}",
                command = suggest!(session.program() => "undo {} --yes", change.revision)
            );
            let why = if may_go_on {
                ""
            } else {
                ": there is no terminal to ask at"
            };
            return Err(CliError::hinted(format!("nothing was undone{why}"), hint));
        }
        let result = self.write(session, console, request, planned).await?;
        console.line(&result.to_string())?;
        Ok(exit::OK)
    }

    /// What `--dry-run` shows, and the refusal if conflicts forbid the undo.
    pub(crate) async fn plan(
        &self,
        session: &Session,
    ) -> Result<(Plan, Option<CliError>), CliError> {
        let (_, planned) = self.begin(session).await?;
        let refusal = self.is_refused(&planned).then(|| refusal(&planned));
        Ok((plan(session, &planned), refusal))
    }

    /// Undoes the change without showing the plan or asking.
    pub(crate) async fn perform(
        &self,
        session: &Session,
        console: &mut Console,
    ) -> Result<UndoResult, CliError> {
        let (request, planned) = self.begin(session).await?;
        match self.when_ready(session, console, &request, planned).await? {
            planned if self.is_refused(&planned) => Err(refusal(&planned)),
            planned => self.write(session, console, request, planned).await,
        }
    }

    /// The first plan, and a request for the same change whatever is written from here on.
    async fn begin(&self, session: &Session) -> Result<(UndoRequest, UndoResponse), CliError> {
        let mut request = self.request(session);
        let planned = History(&session.client).undo(request.clone()).await?;
        request.revision = planned.change.as_ref().map_or(0, |it| it.revision);
        Ok((request, planned))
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
        let (began, _progress) = (Instant::now(), Progress::new(console, "waiting".into()));
        while !answer.awaited.is_empty() && !self.is_refused(&answer) {
            if began.elapsed() >= self.timeout {
                return Err(CliError::hinted(
                    format!("timed out waiting for the deletion of {}", awaited(&answer)),
                    format!(
                        "a finalizer or a pod holds it: `{why}` says which. Then: {undo}",
                        why = suggest!(session.program() => "why"),
                        undo = suggest!(session.program() => "undo {}", request.revision)
                    ),
                ));
            }
            let waiting = UndoRequest {
                wait: true,
                ..request.clone()
            };
            answer = History(&session.client).undo(waiting).await?;
        }
        Ok(answer)
    }

    /// Writes all transactions of the undo, unless the plan has changed.
    async fn write(
        &self,
        session: &Session,
        console: &mut Console,
        mut request: UndoRequest,
        planned: UndoResponse,
    ) -> Result<UndoResult, CliError> {
        (request.dry_run, request.digest) = (false, planned.digest);
        let (mut last, steps) = (0, planned.steps);
        loop {
            let written = async {
                let answer = History(&session.client).undo(request.clone()).await?;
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
                        "A part is undone, in revision {last}. `{command}` does the rest.",
                        command = suggest!(session.program() => "undo {}", request.revision)
                    ));
                    return Err(error);
                }
                answer => answer?,
            };
            last = last.max(answer.revision);
            if !answer.more {
                for step in steps.iter().filter(|it| !it.volume.is_empty()) {
                    let claim = step.object.clone().unwrap_or_default();
                    let returning = VolumeReturn {
                        namespace: claim.namespace,
                        claim: claim.name,
                        volume: step.volume.clone(),
                        former_volume: String::new(),
                    };
                    super::returned::await_bound(session, console, &returning, Some(self.timeout))
                        .await?;
                }
                return Ok(UndoResult {
                    change: request.revision,
                    revision: last,
                });
            }
            request.digest.clear();
        }
    }
}

fn plan(session: &Session, planned: &UndoResponse) -> Plan {
    let warnings = planned.warnings.iter();
    let mut notes: Vec<_> = warnings
        .map(|it| format!("warning: {}", printable(it)))
        .collect();
    if planned.more {
        notes.push("note: this undo takes several transactions: it replaces objects, or is too large for one.".into());
    }
    if !planned.awaited.is_empty() {
        notes.push(format!(
            "note: the deletion of {} has not ended. The undo waits for it, and is checked then.",
            awaited(planned)
        ));
    }
    let heading = heading(&planned.change.clone().unwrap_or_default(), session.now());
    Plan {
        purpose: Purpose::Undo { heading },
        steps: planned.steps.iter().map(step).collect(),
        forecast: planned.forecast.clone(),
        namespace: session.namespace.clone(),
        notes,
    }
}

fn step(step: &UndoStep) -> Step {
    let object = step.object.clone().unwrap_or_default();
    let [present, planned] = [&step.present, &step.planned]
        .map(|json| serde_json::from_slice::<Value>(json).unwrap_or_default());
    Step {
        kind: object.r#type,
        namespace: object.namespace,
        name: object.name,
        action: match step.deed() {
            Deed::Keep => Action::Keep,
            Deed::Create => Action::Create,
            Deed::Change => Action::Change,
            Deed::Delete => Action::Delete,
            Deed::Replace => Action::Replace,
        },
        conflict: Some(step.conflict.clone()).filter(|it| !it.is_empty()),
        notes: step.notes.clone(),
        diff: changes::unified(&present, &planned),
    }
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
