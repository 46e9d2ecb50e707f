//! Backups in a target. The servers judge them, and the caller answers queries for [`KIND`] with
//! their judgement: an object for each claim, and always one without a namespace for the cluster.
//! Each has `problems` with a `summary` and a `next`, and `notes`. Without a target there are none.
//! A claim that a restore of its lost node would bring back names that node in `restorableNode`.

use crate::{
    collection::{Collection, Key},
    command::Command,
    finding::{Finding, Level},
    lookup::Lookup,
    object::{Backup, Head},
    verdict::Verdict,
    wording::{Evidence, State},
};
use pontoon_types::internal::suggest;
use serde::Deserialize;

/// The `apiVersion` and `kind` of these queries. The API serves no such kind.
pub const KIND: (&str, &str) = ("pontoon/v1", "Backup");

/// The name of a further object in each namespace with rehearsals. No claim can have it.
#[doc(hidden)]
pub const REHEARSAL: &str = "Rehearsal";

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct BackupStatus {
    problems: Vec<Problem>,
    notes: Vec<String>,
    restorable_node: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Problem {
    is_of_host_path: bool,
    summary: String,
    next: String,
}

/// Whoever may not ask is not told, and the rest of a finding stands without it.
fn statuses<'a>(look: &Lookup<'a>, namespace: &str) -> Option<&'a Collection> {
    look.separate().list(KIND, namespace, "")
}

fn of_cluster(all: &Collection) -> Option<&Backup> {
    all.by(&Key::Within(String::new())).next()
}

fn with_problems(verdict: Verdict, backup: &Backup) -> Verdict {
    backup.spec.problems.iter().fold(verdict, |verdict, it| {
        match verdict.is_unhealthy() {
            true => verdict.because(Evidence::backup_problem(&it.summary)),
            false => verdict.raise(Level::AtRisk, State::backup_failing(&it.summary)),
        }
        .advising(&it.next)
    })
}

/// Adds to the verdict on a claim how its backups stand.
pub(crate) fn of_claim(look: &Lookup<'_>, mut verdict: Verdict, claim: &Head) -> Verdict {
    if let Some(all) = statuses(look, &claim.namespace)
        && let Some(own) = all.named::<Backup>(&claim.namespace, &claim.name)
    {
        let notes = own.spec.notes.iter().map(String::as_str);
        verdict = notes.fold(with_problems(verdict, own), Verdict::quoting);
        let shared = of_cluster(all).into_iter().flat_map(|it| &it.spec.problems);
        for it in shared.filter(|it| !it.is_of_host_path) {
            let evidence = Evidence::cluster_backup_problem(&it.summary);
            verdict = verdict.because(evidence).advising(&it.next);
        }
    }
    verdict
}

/// The command that restores the volumes of a node, if the servers advise it for a claim.
pub(crate) fn node_restore(look: &Lookup<'_>, namespace: &str, node: &str) -> Option<Command> {
    let mut claims = statuses(look, namespace)?.iter::<Backup>();
    let is_advised = !node.is_empty() && claims.any(|it| it.spec.restorable_node == node);
    is_advised.then(|| suggest!("pontoon restore node/{}", node))
}

/// Whether the cluster is known to have no target.
pub(crate) fn lacks_target(look: &Lookup<'_>, namespace: &str) -> bool {
    statuses(look, namespace).is_some_and(|all| all.items.is_empty())
}

/// The finding for the backups of the cluster, if it has a target.
pub(crate) fn finding(look: &Lookup<'_>, namespace: &str) -> Option<Finding> {
    let backup = of_cluster(statuses(look, namespace)?)?;
    Some(with_problems(Verdict::open(), backup).about(backup.subject()))
}

/// A finding for the rehearsals of each namespace, so that their alerts hide no failed backup.
pub(crate) fn rehearsals(look: &Lookup<'_>, namespace: &str) -> Vec<Finding> {
    let all = statuses(look, namespace)
        .into_iter()
        .flat_map(|it| it.iter::<Backup>());
    all.filter(|it| it.name == REHEARSAL)
        .map(|it| with_problems(Verdict::open(), it).about(it.subject()))
        .collect()
}
