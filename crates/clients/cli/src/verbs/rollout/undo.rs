//! `rollout undo`: the template of an earlier revision becomes the workload's again.

use super::history;
use super::standing::{self, Standing};
use crate::{
    console::Console,
    error::CliError,
    exit,
    subjects::SubjectArgs,
    verbs::written::{self, DryRun, DryRunArgs},
};
use pontoon_api::rollout::{PREFIX, PROMOTE};
use pontoon_client::api::Patch;
use pontoon_diagnosis::fields;
use pontoon_operations::internal::{Found, Session, Subject};
use serde_json::{Map, Value, json};

/// Annotations of a ReplicaSet that say something of it alone.
const OWN_ANNOTATIONS: [&str; 7] = [
    pontoon_types::internal::ACKNOWLEDGED,
    "kubectl.kubernetes.io/last-applied-configuration",
    "deployment.kubernetes.io/revision",
    "deployment.kubernetes.io/revision-history",
    "deployment.kubernetes.io/desired-replicas",
    "deployment.kubernetes.io/max-replicas",
    "deprecated.deployment.rollback.to",
];

/// The label by which a Deployment tells its ReplicaSets apart.
const TEMPLATE_HASH: &str = "pod-template-hash";

/// Arguments of `rollout undo`.
#[derive(Debug, clap::Args)]
pub struct UndoArgs {
    /// Which objects.
    #[command(flatten)]
    pub subjects: SubjectArgs,
    /// Go back to this revision (0 for the previous one).
    #[arg(long, value_name = "NUMBER", default_value = "0")]
    pub to_revision: i64,
    /// `--dry-run`.
    #[command(flatten)]
    pub dry_run: DryRunArgs,
}

impl UndoArgs {
    pub(crate) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        for subject in super::workloads(&self.subjects, session, console).await? {
            let deployment = subject.get(session).await?;
            let (number, patch) = self
                .plan(session, console, &subject, &deployment.value)
                .await?;
            let Some(patch) = patch else {
                let action = format!(
                    "skipped rollback (current template already matches revision {number})"
                );
                written::report(console, None, &[(deployment, &action)], DryRun::None)?;
                continue;
            };
            let dry_run = self.dry_run.dry_run;
            let after = written::patch(session, console, deployment, patch, dry_run).await?;
            written::report(console, None, &[(after, "rolled back")], dry_run)?;
        }
        Ok(exit::OK)
    }

    /// The chosen revision, and the patch that leads to it unless the workload has its template.
    pub(super) async fn plan(
        &self,
        session: &Session,
        console: &mut Console,
        subject: &Subject,
        workload: &Value,
    ) -> Result<(i64, Option<Patch>), CliError> {
        let revisions = history::of(session, workload).await?;
        let (number, set) = choose(subject, workload, &revisions, self.to_revision)?;
        let policy = standing::trial_policy(workload);
        let is_retry = policy.is_some() && was_rolled_back(workload, &revisions, *number);
        if is_retry {
            let message = format!("revision {number} of {} was rolled back", subject.shown());
            if self.to_revision != *number {
                return Err(CliError::hinted(
                    format!("{message}, and an undo would deploy it again"),
                    format!(
                        "choose a revision from `pontoon rollout history`, or retry this one with --to-revision={number}"
                    ),
                ));
            }
            console.note(&format!(
                "Warning: {message}. It goes on trial like a new revision."
            ));
        }
        let skips_canary = !is_retry && policy.is_some_and(|it| it.canary.is_some());
        // A set that returns gets the number after all others. Promoting that skips the canary.
        let others = revisions.iter().map(|it| it.0).filter(|it| it != number);
        let next = others.max().unwrap_or(0).saturating_add(1).max(*number);
        let patch = patch(workload, &set.value, skips_canary.then_some(next));
        Ok((*number, patch.map(|it| Patch::Json(it.to_string().into()))))
    }
}

/// A person's own rollback does not count until it has replaced the pods: they may abort it.
fn was_rolled_back(workload: &Value, revisions: &[(i64, Found)], wanted: i64) -> bool {
    let is_automatic = standing::automatic_rollback(workload).is_some();
    let mut all = revisions.iter().zip(standing::of(workload, revisions));
    all.any(|((number, set), standing)| {
        let serves = fields::integer(&set.value, "/status/readyReplicas") > Some(0);
        *number == wanted && standing == Standing::RolledBack && (is_automatic || !serves)
    })
}

/// The revision to go back to.
fn choose<'r>(
    subject: &Subject,
    deployment: &Value,
    revisions: &'r [(i64, Found)],
    wanted: i64,
) -> Result<&'r (i64, Found), CliError> {
    if fields::is_true(deployment, "/spec/paused") {
        return Err(CliError::usage(
            "cannot rollback a paused deployment; resume it first with 'pontoon rollout resume' and try again",
        ));
    }
    if let Some((present, _)) = revisions
        .last()
        .filter(|it| standing::has_failed(&it.1.value))
    {
        if wanted == *present {
            return Err(CliError::hinted(
                format!(
                    "revision {wanted} of {} was rolled back, and its template is still in the spec",
                    subject.shown()
                ),
                "`pontoon rollout restart` tries it again",
            ));
        }
        let good = revisions.iter().find(|it| standing::is_good(&it.1.value));
        if let Some(good) = good.filter(|_| wanted <= 0) {
            return Ok(good);
        }
    }
    if wanted > 0 {
        return revisions
            .iter()
            .find(|(number, _)| *number == wanted)
            .ok_or_else(|| {
                CliError::usage(format!(
                    "unable to find specified revision {wanted} in history"
                ))
            });
    }
    // The last is the present one.
    match revisions.len().checked_sub(2) {
        Some(index) => Ok(&revisions[index]),
        None => Err(CliError::usage(format!(
            "no rollout history found for {} {:?}",
            subject.resource.kind.to_lowercase(),
            subject.name
        ))),
    }
}

/// What makes the Deployment's template that of the ReplicaSet; none when it is so.
fn patch(deployment: &Value, set: &Value, promoted: Option<i64>) -> Option<Value> {
    let mut template = history::template_of(set);
    if let Some(labels) = template
        .pointer_mut("/metadata/labels")
        .and_then(Value::as_object_mut)
    {
        labels.remove(TEMPLATE_HASH);
    }
    if deployment.pointer("/spec/template") == Some(&template) {
        return None;
    }
    // Only a Deployment's annotations are part of its revisions, and not those that steer rollouts.
    let is_own = |key: &str| {
        set.get("data").is_some() || key.starts_with(PREFIX) || OWN_ANNOTATIONS.contains(&key)
    };
    let kept = |object: &Value, own: bool| -> Map<String, Value> {
        fields::entries(object, "/metadata/annotations")
            .into_iter()
            .filter(|(key, _)| is_own(key) == own)
            .map(|(key, value)| (key.to_owned(), value.clone()))
            .collect()
    };
    let mut annotations = kept(deployment, true);
    annotations.extend(kept(set, false));
    annotations.extend(promoted.map(|it| (PROMOTE.to_owned(), it.to_string().into())));
    Some(json!([
        {"op": "test", "path": "/metadata/uid", "value": fields::text(deployment, "/metadata/uid")},
        {"op": "replace", "path": "/spec/template", "value": template},
        {"op": "add", "path": "/metadata/annotations", "value": annotations},
    ]))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn the_template_comes_back_without_its_hash() {
        let set = json!({
            "metadata": {"annotations": {"deployment.kubernetes.io/revision": "1", "kubernetes.io/change-cause": "first"}},
            "spec": {"template": {"metadata": {"labels": {"app": "web", "pod-template-hash": "abc"}}, "spec": {"n": 1}}},
        });
        let deployment = json!({
            "metadata": {"uid": "u", "annotations": {"deployment.kubernetes.io/revision": "2", "kubernetes.io/change-cause": "second"}},
            "spec": {"template": {"metadata": {"labels": {"app": "web"}}, "spec": {"n": 2}}},
        });
        let patch = patch(&deployment, &set, None).unwrap();
        assert_eq!(
            patch[1]["value"],
            json!({"metadata": {"labels": {"app": "web"}}, "spec": {"n": 1}})
        );
        assert_eq!(
            patch[2]["value"],
            json!({"deployment.kubernetes.io/revision": "2", "kubernetes.io/change-cause": "first"})
        );
        let mut same = deployment;
        same["spec"]["template"]["spec"]["n"] = json!(1);
        assert_eq!(super::patch(&same, &set, None), None);
    }
}
