//! What a verb would do that has no plan of its own. The server checks it, and changes nothing.

use super::confined::{Failure, capture, parse};
use super::{Cluster, Error};
use crate::verbs::rollout::history;
use crate::verbs::rollout::standing::{self, Standing, created};
use crate::{command::Subcommand, error::CliError, exit, output::lines::Style};
use pontoon_diagnosis::fields;
use serde_json::Value;

/// The result of a dry run.
#[derive(Debug)]
pub struct Preview {
    /// The workload after a verb of `rollout`.
    pub workload: Option<Value>,
    /// Standard output.
    pub report: String,
    /// Standard error.
    pub warnings: String,
}

/// A template that a workload has had.
#[derive(Debug)]
pub struct Revision {
    /// As `rollout history` counts.
    pub number: i64,
    /// Of its containers.
    pub images: Vec<String>,
    /// The annotation `kubernetes.io/change-cause`.
    pub cause: String,
    /// When it was first rolled out.
    pub created: Option<jiff::Timestamp>,
    /// How its rollout ended.
    pub standing: Standing,
}

/// Tries a verb of `rollout`, or one that takes `--dry-run`.
///
/// # Errors
/// When the verb would fail.
pub async fn preview(
    cluster: &Cluster,
    words: &[String],
    input: Vec<u8>,
) -> Result<Preview, Failure> {
    let (verb, invocation) = match parse(words)? {
        parsed @ (Subcommand::Rollout(_), _) => parsed,
        _ => parse(&[words.to_vec(), vec!["--dry-run=server".to_owned()]].concat())?,
    };
    let session = || cluster.session_with(&invocation.globals);
    let (mut console, printed) = capture(input);
    let trying = async {
        match verb {
            Subcommand::Rollout(it) => Box::pin(it.preview(&session(), &mut console))
                .await
                .map(Some),
            Subcommand::Drain(it) => Box::pin(it.preview(&session(), &mut console))
                .await
                .map(|()| None),
            verb => match verb
                .dispatch(&|| Ok(session()), &invocation, &mut console)
                .await?
            {
                exit::OK => Ok(None),
                code => Err(CliError::Told(code)),
            },
        }
    };
    let result = Box::pin(trying).await;
    let [report, warnings] = printed();
    // Hints are left out, because they take it that a part of the work was done.
    let failure = |error: &CliError| Failure::new(Style::Note.lines(&warnings).collect(), error);
    match result {
        Ok(workload) => Ok(Preview {
            workload,
            report,
            warnings,
        }),
        Err(CliError::Usage { message, .. }) => Err(failure(&CliError::usage(message))),
        Err(error) => {
            let mut failure = failure(&error);
            if let CliError::DrainBlocked { blocked, .. } = error {
                let pods = blocked.iter().map(|(pod, why)| format!("pod {pod} {why}"));
                failure.lines = pods.map(|it| Style::Note.line(it)).collect();
            }
            Err(failure)
        }
    }
}

/// The revisions of a workload. The last is the present one.
///
/// # Errors
/// When they cannot be listed.
pub async fn revisions(cluster: &Cluster, workload: &Value) -> Result<Vec<Revision>, Error> {
    let sets = Box::pin(history::of(&cluster.session(), workload)).await?;
    let mut revisions = Vec::new();
    for ((number, set), standing) in sets.iter().zip(standing::of(workload, &sets)) {
        let (number, set) = (*number, &set.value);
        let template = history::template_of(set);
        let containers = fields::list(&template, "/spec/containers").iter();
        revisions.push(Revision {
            number,
            images: containers
                .map(|it| fields::text(it, "/image").to_owned())
                .collect(),
            cause: fields::text(set, history::CHANGE_CAUSE).to_owned(),
            created: created(set),
            standing,
        });
    }
    Ok(revisions)
}
