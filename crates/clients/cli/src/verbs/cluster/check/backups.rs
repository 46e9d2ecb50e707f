//! Whether objects and volumes have a fresh backup in a target.

use super::{Check, Findings};
use crate::limits::CLAIMS_NAMED;
use crate::verbs::backup;
use pontoon_client::internal::messages::{BackupStatus, ClaimBackup};
use pontoon_operations::internal::{Session, backup_status};

const SUBJECT: &str = "target";

pub(super) async fn check(session: &Session, findings: &mut Findings) {
    match backup_status(session, "").await {
        Ok(Some(status)) => judge(&status, session.now().as_second(), findings),
        Ok(None) => {}
        Err(error) => findings.warning(SUBJECT, Check::not_checked(error.to_string())),
    }
}

fn judge(status: &BackupStatus, now: i64, findings: &mut Findings) {
    for summary in &status.rehearsals {
        if let Some(check) = backup::rehearse::passed(summary, now) {
            findings.ok("rehearsal", check);
        }
        for check in backup::rehearse::problems(summary) {
            findings.problem("rehearsal", check);
        }
    }
    let Some(target) = &status.target else {
        if let Some(claims) = named(status.claims.iter()) {
            findings.warning(SUBJECT, Check::NoBackupTarget { claims });
        }
        return;
    };
    for problem in &status.problems {
        let check = Check::backup_failing(&problem.summary, &problem.next);
        findings.problem(SUBJECT, check);
    }
    let ill = status
        .claims
        .iter()
        .filter_map(|it| Some((it, it.problem.as_ref()?)));
    for (claim, problem) in ill.clone().take(CLAIMS_NAMED) {
        let check = Check::claim_backup_failing(&claim.namespace, &claim.name, &problem.summary);
        findings.problem(SUBJECT, check);
    }
    if let more @ 1.. = ill.skip(CLAIMS_NAMED).count() {
        findings.problem(SUBJECT, Check::more_claims_failing(more));
    }
    match &status.last {
        Some(last) => {
            let check = Check::last_backup(&target.location, now - last.time);
            findings.otherwise(SUBJECT, check);
        }
        None => findings.warning(SUBJECT, Check::no_backup_yet(&target.location)),
    }
    if let Some(claims) = named(status.claims.iter().filter(|it| it.is_pending)) {
        findings.warning(SUBJECT, Check::ClaimsPending { claims });
    }
    if let Some(claims) = named(status.claims.iter().filter(|it| !it.is_covered)) {
        findings.warning(SUBJECT, Check::ClaimsNotCovered { claims });
    }
}

fn named<'a>(claims: impl Iterator<Item = &'a ClaimBackup>) -> Option<Vec<String>> {
    let names = Vec::from_iter(claims.map(|it| format!("{}/{}", it.namespace, it.name)));
    (!names.is_empty()).then_some(names)
}
