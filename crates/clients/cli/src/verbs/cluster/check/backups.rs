//! Whether objects and volumes have a fresh backup in a target.

use super::Findings;
use crate::limits::CLAIMS_NAMED;
use crate::session::Session;
use crate::verbs::backup;
use pontoon_api::kinds::duration::human;
use pontoon_client::messages::{BackupStatus, ClaimBackup};

const SUBJECT: &str = "target";

pub(super) async fn check(session: &Session, findings: &mut Findings) {
    match backup::status(session, "").await {
        Ok(Some(status)) => judge(&status, session.now().as_second(), findings),
        Ok(None) => {}
        Err(error) => findings.warning(SUBJECT, format!("Not checked: {error}")),
    }
}

fn judge(status: &BackupStatus, now: i64, findings: &mut Findings) {
    let Some(target) = &status.target else {
        if let Some(claims) = named(status.claims.iter()) {
            findings.warning(SUBJECT, format!(
                "No backup has the data of {claims}. Name a place for backups with `pontoon backup target`."
            ));
        }
        return;
    };
    for problem in &status.problems {
        let mut words = format!("The backup {}", problem.summary);
        if !problem.next.is_empty() {
            words += &format!(" Next: {}", problem.next);
        }
        findings.problem(SUBJECT, words);
    }
    let ill = status
        .claims
        .iter()
        .filter_map(|it| Some((it, it.problem.as_ref()?)));
    for (claim, problem) in ill.clone().take(CLAIMS_NAMED) {
        let words = format!(
            "Claim {}/{} {}",
            claim.namespace, claim.name, problem.summary
        );
        findings.problem(SUBJECT, words);
    }
    if let more @ 1.. = ill.skip(CLAIMS_NAMED).count() {
        findings.problem(
            SUBJECT,
            format!("`pontoon why` tells of {more} more claims."),
        );
    }
    match &status.last {
        Some(last) => {
            let (age, location) = (human(now - last.time), &target.location);
            findings.otherwise(
                SUBJECT,
                format!("The last backup in {location} is {age} old."),
            );
        }
        None => findings.warning(SUBJECT, format!("{} has no backup yet.", target.location)),
    }
    if let Some(claims) = named(status.claims.iter().filter(|it| !it.is_covered)) {
        findings.warning(SUBJECT, format!("Backups do not cover {claims}."));
    }
}

/// Such as `claim a/b` or `7 claims, such as a/b`.
fn named<'a>(mut claims: impl Iterator<Item = &'a ClaimBackup>) -> Option<String> {
    let first = claims.next()?;
    let first = format!("{}/{}", first.namespace, first.name);
    Some(match claims.count() {
        0 => format!("claim {first}"),
        more => format!("{} claims, such as {first}", more + 1),
    })
}
