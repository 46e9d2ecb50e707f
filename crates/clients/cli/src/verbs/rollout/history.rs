//! `rollout history`: the revisions that ReplicaSets and ControllerRevisions keep.

use super::standing::{self, Standing};
use crate::{
    console::Console,
    error::CliError,
    exit,
    output::{
        describe::template,
        or_none,
        sheet::{Sheet, align},
    },
    subjects::SubjectArgs,
};
use pontoon_diagnosis::fields;
use pontoon_operations::internal::{Found, Session};
use serde_json::Value;

/// Where a ReplicaSet says which revision it is.
pub(super) const REVISION: &str = "/metadata/annotations/deployment.kubernetes.io~1revision";

/// Where the user said why.
pub(crate) const CHANGE_CAUSE: &str = "/metadata/annotations/kubernetes.io~1change-cause";

/// Arguments of `rollout history`.
#[derive(Debug, clap::Args)]
pub struct HistoryArgs {
    /// Which objects.
    #[command(flatten)]
    pub subjects: SubjectArgs,
    /// Show the pod template of this revision.
    #[arg(long, value_name = "NUMBER", default_value = "0")]
    pub revision: i64,
}

impl HistoryArgs {
    pub(crate) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        for subject in super::workloads(&self.subjects, session, console).await? {
            let deployment = subject.get(session).await?;
            let revisions = of(session, &deployment.value).await?;
            let shown = subject.shown();
            if self.revision > 0 {
                let wanted = revisions
                    .iter()
                    .find(|(number, _)| *number == self.revision);
                let (number, set) = wanted
                    .ok_or_else(|| CliError::usage("unable to find the specified revision"))?;
                console.line(&format!("{shown} with revision #{number}"))?;
                let mut sheet = Sheet::default();
                sheet.line(0, "Pod Template:");
                template(&mut sheet, 1, &template_of(&set.value));
                console.line(&sheet.finish())?;
                continue;
            }
            if revisions.is_empty() {
                return Err(CliError::usage(format!(
                    "no rollout history found for {shown}"
                )));
            }
            let table = table(&deployment.value, &revisions);
            console.line(&format!("{shown} "))?;
            console.line(&align(&table, 0, 2))?;
        }
        Ok(exit::OK)
    }
}

fn table(workload: &Value, revisions: &[(i64, Found)]) -> String {
    let has_trials = standing::trial_policy(workload).is_some();
    let cell = |text: &str| match has_trials {
        true => format!("\t{}", or_none(text)),
        false => String::new(),
    };
    let mut table = format!("REVISION\tCHANGE-CAUSE{}\n", cell("STATUS"));
    let present = revisions.last().map(|it| it.0);
    for ((number, set), standing) in revisions.iter().zip(standing::of(workload, revisions)) {
        let cause = or_none(fields::text(&set.value, CHANGE_CAUSE));
        let status = match standing {
            Standing::Unfinished if present == Some(*number) => "on trial",
            _ => standing.label(),
        };
        table.push_str(&format!("{number}\t{cause}{}\n", cell(status)));
    }
    table
}

/// The template that a ReplicaSet or ControllerRevision keeps.
pub(crate) fn template_of(revision: &Value) -> Value {
    let mut template = revision.get("data").unwrap_or(revision)["spec"]["template"].clone();
    if let Some(members) = template.as_object_mut() {
        members.remove("$patch");
    }
    template
}

/// A workload's ReplicaSets or ControllerRevisions by revision, the first one first.
pub async fn of(session: &Session, deployment: &Value) -> Result<Vec<(i64, Found)>, CliError> {
    let sets = if deployment["kind"] == "Deployment" {
        "replicasets"
    } else {
        "controllerrevisions"
    };
    let found = session.all(sets, fields::namespace(deployment)).await?;
    Ok(revisions(deployment, found))
}

fn revisions(deployment: &Value, sets: Vec<Found>) -> Vec<(i64, Found)> {
    let uid = fields::text(deployment, "/metadata/uid");
    let mut revisions: Vec<(i64, Found)> = sets
        .into_iter()
        .filter(|set| {
            fields::controller(&set.value).is_some_and(|owner| fields::text(owner, "/uid") == uid)
        })
        .filter_map(|set| {
            let annotated = fields::text(&set.value, REVISION).parse().ok();
            Some((fields::integer(&set.value, "/revision").or(annotated)?, set))
        })
        .collect();
    revisions.sort_by_key(|(number, _)| *number);
    revisions
}
