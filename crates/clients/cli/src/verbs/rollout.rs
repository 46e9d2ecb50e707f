//! `rollout`: how a workload comes from one version to the next, and back.

pub mod history;
pub(crate) mod standing;
pub mod status;
pub mod undo;

use crate::{
    console::Console,
    error::CliError,
    exit,
    subjects::SubjectArgs,
    verbs::written::{self, DryRun},
};
use pontoon_api::rollout::{PROMOTE, TRIAL};
use pontoon_compose_client::internal::data_loss;
use pontoon_diagnosis::fields;
use pontoon_operations::internal::{Session, Subject};
use serde_json::{Value, json};

/// What to do with a rollout.
#[derive(Debug, clap::Subcommand)]
pub enum Rollout {
    /// Watch a rollout until it is done.
    Status(status::StatusArgs),
    /// List the revisions of a rollout.
    History(history::HistoryArgs),
    /// Go back to an earlier revision.
    Undo(undo::UndoArgs),
    /// Pause a rollout.
    Pause(SteerArgs),
    /// Resume a paused rollout.
    Resume(SteerArgs),
    /// Replace every pod with a new one.
    Restart(SteerArgs),
    /// Let the canary of a Deployment go to all its pods.
    Promote(SteerArgs),
}

/// Arguments of `pause`, `resume`, `restart` and `promote`.
#[derive(Debug, clap::Args)]
pub struct SteerArgs {
    /// Which objects.
    #[command(flatten)]
    pub subjects: SubjectArgs,
}

impl Rollout {
    pub(crate) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        match self {
            Self::Status(args) => args.run(session, console).await,
            Self::History(args) => args.run(session, console).await,
            Self::Undo(args) => args.run(session, console).await,
            Self::Pause(args) => args.steer(session, console, pause).await,
            Self::Resume(args) => args.steer(session, console, resume).await,
            Self::Promote(args) => args.steer(session, console, promote).await,
            Self::Restart(args) => {
                let now = restart_time(session);
                args.steer(session, console, |deployment| restart(deployment, &now))
                    .await
            }
        }
    }

    /// The first workload as it would be afterwards.
    pub(crate) async fn preview(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<Value, CliError> {
        let subjects = match &self {
            Self::Undo(args) => &args.subjects,
            Self::Pause(args) | Self::Resume(args) | Self::Promote(args) | Self::Restart(args) => {
                &args.subjects
            }
            Self::Status(args) => &args.subjects,
            Self::History(args) => &args.subjects,
        };
        let found = workloads(subjects, session, console).await?;
        let subject = found
            .first()
            .ok_or_else(|| CliError::usage("no workload was found"))?;
        let before = subject.get(session).await?;
        let merged = |(patch, _): (Value, &str)| written::merge(&patch);
        let patch = match &self {
            Self::Undo(args) => {
                let (_, patch) = args.plan(session, console, subject, &before.value).await?;
                patch.ok_or("has the template of that revision already")
            }
            Self::Pause(_) => pause(&before.value).map(merged),
            Self::Resume(_) => resume(&before.value).map(merged),
            Self::Promote(_) => promote(&before.value).map(merged),
            Self::Restart(_) => restart(&before.value, &restart_time(session)).map(merged),
            Self::Status(_) | Self::History(_) => return Ok(before.value),
        };
        let patch = patch.map_err(|why| CliError::usage(format!("{} {why}", subject.shown())))?;
        Ok(
            written::patch(session, console, before, patch, DryRun::Server)
                .await?
                .value,
        )
    }
}

fn restart_time(session: &Session) -> String {
    session.now().strftime("%Y-%m-%dT%H:%M:%SZ").to_string()
}

impl SteerArgs {
    async fn steer(
        self,
        session: &Session,
        console: &mut Console,
        change: impl Fn(&Value) -> Result<(Value, &'static str), &'static str>,
    ) -> Result<u8, CliError> {
        let mut code = exit::OK;
        for subject in workloads(&self.subjects, session, console).await? {
            let before = subject.get(session).await?;
            match change(&before.value) {
                Ok((patch, done)) => {
                    // Another template replaces every pod.
                    if patch.pointer("/spec/template").is_some() {
                        data_loss::warn(console, &before);
                    }
                    let patch = written::merge(&patch);
                    let after =
                        written::patch(session, console, before, patch, DryRun::None).await?;
                    written::report(console, None, &[(after, done)], DryRun::None)?;
                }
                Err(why) => {
                    console.note(&format!(
                        "error: {} {:?} {why}",
                        subject.resource.qualified_plural(),
                        subject.name
                    ));
                    code = exit::ERROR;
                }
            }
        }
        Ok(code)
    }
}

fn pause(deployment: &Value) -> Result<(Value, &'static str), &'static str> {
    if matches!(
        fields::text(deployment, "/kind"),
        "StatefulSet" | "DaemonSet"
    ) {
        return Err("cannot be paused: only deployments can");
    }
    if fields::is_true(deployment, "/spec/paused") {
        return Err("is already paused");
    }
    Ok((json!({"spec": {"paused": true}}), "paused"))
}

fn resume(deployment: &Value) -> Result<(Value, &'static str), &'static str> {
    if !fields::is_true(deployment, "/spec/paused") {
        return Err("is not paused");
    }
    Ok((json!({"spec": {"paused": null}}), "resumed"))
}

/// The promotion names its revision, so it cannot reach a later canary.
fn promote(deployment: &Value) -> Result<(Value, &'static str), &'static str> {
    if !fields::condition(deployment, TRIAL).is_some_and(status::is_canary) {
        return Err("has no canary to promote");
    }
    let annotations = json!({PROMOTE: fields::text(deployment, history::REVISION)});
    Ok((
        json!({"metadata": {"annotations": annotations}}),
        "promoted",
    ))
}

fn restart(deployment: &Value, now: &str) -> Result<(Value, &'static str), &'static str> {
    if fields::is_true(deployment, "/spec/paused") {
        return Err("can't restart paused deployment (run rollout resume first)");
    }
    let annotations = json!({"kubectl.kubernetes.io/restartedAt": now});
    Ok((
        json!({"spec": {"template": {"metadata": {"annotations": annotations}}}}),
        "restarted",
    ))
}

/// The objects that are named. Each must be of a kind that rolls out.
async fn workloads(
    subjects: &SubjectArgs,
    session: &Session,
    console: &mut Console,
) -> Result<Vec<Subject>, CliError> {
    let found = subjects
        .find_workloads(session, console, &["Deployment", "DaemonSet"])
        .await?;
    match found.iter().find(|subject| {
        !matches!(
            subject.resource.qualified_plural().as_str(),
            "deployments.apps" | "statefulsets.apps" | "daemonsets.apps"
        )
    }) {
        None => Ok(found),
        Some(other) => Err(CliError::usage(format!(
            "{} {:?} has no rollout: only deployments, statefulsets and daemonsets have one",
            other.resource.qualified_plural(),
            other.name
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_paused_deployment_is_neither_paused_nor_restarted() {
        let paused = json!({"spec": {"paused": true}});
        assert_eq!(pause(&paused), Err("is already paused"));
        assert!(restart(&paused, "").is_err());
        assert_eq!(resume(&json!({})), Err("is not paused"));
        assert_eq!(resume(&paused).map(|(_, done)| done), Ok("resumed"));
    }
}
