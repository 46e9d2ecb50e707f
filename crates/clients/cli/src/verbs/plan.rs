//! `plan`: what apply would change and where pods would land, without doing it: the server goes
//! through with it and keeps nothing.

mod pods;

use super::{apply::transaction, changes};
use crate::{
    console::Console,
    error::CliError,
    exit, fields,
    manifests::{FileArgs, VerbFlags, printed},
    session::Session,
};
use pontoon_client::messages::PlanResponse;
use serde_json::Value;

/// Arguments of `plan`.
#[derive(Debug, clap::Args)]
#[command(args(VerbFlags::for_sets()), arg(VerbFlags::for_printing()))]
pub struct PlanArgs {
    #[command(flatten)]
    #[allow(
        missing_docs,
        reason = "clap shows the documentation of the fields within"
    )]
    pub files: FileArgs,
    /// Print only the counts.
    #[arg(long)]
    pub summary: bool,
}

impl PlanArgs {
    pub(crate) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        let files = Box::pin(self.files.open(session, console)).await?;
        let set = files.set(session, &self.files.flags)?;
        let manifests = files.manifests(session).await?;
        if self.files.flags.print {
            console.print(&printed(&manifests))?;
            return Ok(exit::OK);
        }
        if let Some(project) = &files.project {
            Box::pin(project.check(session, console, self.files.flags.prune)).await?;
            project.skip_builds(console);
        }
        let before = changes::present(session, &manifests).await?;
        let done = Box::pin(transaction::plan(
            session,
            console,
            &manifests,
            set.as_ref(),
        ))
        .await?;
        let (mut created, mut changed, mut unchanged) = (0, 0, 0);
        for (before, (after, _)) in before.iter().zip(&done.applied) {
            let old = before.as_ref().map_or(&Value::Null, |before| &before.value);
            let difference = changes::unified(old, &after.value);
            let (count, action) = match (before, &difference) {
                (None, _) => (&mut created, "would be created"),
                (Some(_), Some(_)) => (&mut changed, "would be changed"),
                (Some(_), None) => (&mut unchanged, "would stay as it is"),
            };
            *count += 1;
            console.line(&format!(
                "{}/{} {action}",
                after.resource.qualified_kind(),
                fields::name(&after.value)
            ))?;
            if let Some(difference) = difference.filter(|_| !self.summary) {
                console.print(&changes::coloured(&difference, "  ", console.colours()))?;
            }
        }
        for pruned in &done.pruned {
            console.line(&format!("{} would be pruned", pruned.shown()))?;
        }
        let to_prune = if self.files.flags.prune || !done.pruned.is_empty() {
            format!("{} to prune, ", done.pruned.len())
        } else {
            String::new()
        };
        console.line(&format!(
            "Plan: {created} to create, {changed} to change, {to_prune}{unchanged} unchanged."
        ))?;
        tell_pods(session, console, &done.forecast, self.summary)?;
        Ok(if created + changed + done.pruned.len() > 0 {
            exit::DIFFERENT
        } else {
            exit::OK
        })
    }
}

/// Prints what would become of pods; with `only_counts`, in one line.
pub(super) fn tell_pods(
    session: &Session,
    console: &mut Console,
    planned: &PlanResponse,
    only_counts: bool,
) -> Result<(), CliError> {
    let (table, summary) = pods::table(&planned.pods, &session.namespace);
    if !table.is_empty() {
        if !only_counts {
            console.print(&table)?;
        }
        console.line(&summary)?;
    }
    for warning in &planned.warnings {
        console.note(&format!("warning: {warning}"));
    }
    if !planned.complete {
        console.note("note: the forecast of pods is not complete. More pods may change.");
    }
    Ok(())
}
