//! A replacement of the certificate authorities that is under way, or that left nodes behind.

use super::{Check, Findings};
use crate::verbs::cluster::authorities::way_back;
use pontoon_operations::internal::Session;

const SUBJECT: &str = "authority";

pub(super) async fn check(session: &Session, findings: &mut Findings) {
    let status = match session.client.authorities_status().await {
        Ok(status) => status,
        // Older servers replace nothing.
        Err(error) if error.reason() == Some("MethodNotAllowed") => return,
        Err(error) => return findings.warning(SUBJECT, Check::not_checked(error.to_string())),
    };
    if status.step > 0 && status.finished.is_empty() {
        let check = Check::ca_rotation(&status.began, status.step, status.steps);
        findings.warning(SUBJECT, check);
    }
    let left = status.nodes_left_behind.iter();
    for node in left.filter(|node| status.nodes_down.contains(node)) {
        findings.problem(SUBJECT, Check::old_certificate(node, way_back(node)));
    }
}
