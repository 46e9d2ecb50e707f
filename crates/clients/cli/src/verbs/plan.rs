//! `plan`: what apply would change and where pods would land, without doing it: the server goes
//! through with it and keeps nothing.

pub(crate) mod pods;
pub(crate) mod value;

use super::{apply::transaction, changes};
use crate::{
    compose::MoveInFlags,
    console::Console,
    error::CliError,
    exit,
    manifests::{FileArgs, PullPolicy, VerbFlags, printed},
    output::{json, lines},
};
use pontoon_diagnosis::fields;
use pontoon_operations::internal::Session;
use serde_json::Value;
use value::{Action, Plan, Purpose, Step};

/// Arguments of `plan`.
#[derive(Debug, clap::Args)]
#[command(args(VerbFlags::for_sets()), arg(VerbFlags::for_printing()))]
#[command(args(MoveInFlags::arguments()))]
pub struct PlanArgs {
    /// The files to read.
    #[command(flatten)]
    pub files: FileArgs,
    /// Print only the counts.
    #[arg(long)]
    pub summary: bool,
}

impl PlanArgs {
    pub(crate) async fn run(
        mut self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        self.files.flags.pull.get_or_insert(PullPolicy::Policy);
        let format = self.files.flags.output.as_deref();
        if format == Some("yaml") {
            let files = Box::pin(self.files.open(session, console)).await?;
            files.set(session, &self.files.flags)?;
            console.print(&printed(&files.manifests(session).await?))?;
            return Ok(exit::OK);
        }
        let plan = Box::pin(self.plan(session, console)).await?;
        match format {
            Some(_) => console.print(&json::pretty(&plan.document(self.summary)))?,
            None => lines::print(console, &plan.lines(self.summary), "  ")?,
        }
        Ok(if plan.has_changes() {
            exit::DIFFERENT
        } else {
            exit::OK
        })
    }

    /// It prints only warnings about the files.
    pub(crate) async fn plan(
        &self,
        session: &Session,
        console: &mut Console,
    ) -> Result<Plan, CliError> {
        let files = Box::pin(self.files.open(session, console)).await?;
        let set = files.set(session, &self.files.flags)?;
        let manifests = files.manifests(session).await?;
        if let Some(project) = &files.project {
            Box::pin(project.check(session, console, self.files.flags.prune)).await?;
            Box::pin(project.check_machine(session, console, self.files.flags.move_in.into()))
                .await?;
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
        let applied = before
            .iter()
            .zip(&done.applied)
            .map(|(before, (after, _))| {
                let old = before.as_ref().map_or(&Value::Null, |before| &before.value);
                let diff = changes::unified(old, &after.value);
                Step {
                    kind: after.resource.qualified_kind(),
                    namespace: fields::namespace(&after.value).to_owned(),
                    name: fields::name(&after.value).to_owned(),
                    action: match before {
                        None => Action::Create,
                        Some(_) if diff.is_empty() => Action::Keep,
                        Some(_) => Action::Change,
                    },
                    diff,
                    ..Step::default()
                }
            });
        let pruned = done.pruned.into_iter().map(|it| Step {
            kind: it.resource.qualified_kind(),
            namespace: it.namespace,
            name: it.name,
            action: Action::Prune,
            ..Step::default()
        });
        Ok(Plan {
            purpose: Purpose::Apply {
                prunes: self.files.flags.prune,
            },
            steps: applied.chain(pruned).collect(),
            forecast: Some(done.forecast),
            namespace: session.namespace.clone(),
            notes: Vec::new(),
        })
    }
}
