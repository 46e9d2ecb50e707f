//! A replacement of the certificate authorities that is under way, or that left nodes behind.

use super::Findings;
use crate::session::Session;
use crate::verbs::cluster::authorities::way_back;

const SUBJECT: &str = "authority";

pub(super) async fn check(session: &Session, findings: &mut Findings) {
    let status = match session.client.authorities_status().await {
        Ok(status) => status,
        // Older servers replace nothing.
        Err(error) if error.reason() == Some("MethodNotAllowed") => return,
        Err(error) => return findings.warning(SUBJECT, format!("Not checked: {error}")),
    };
    if status.step > 0 && status.finished.is_empty() {
        findings.warning(SUBJECT, format!(
            "The authorities are being replaced since {}, at step {} of {}. Until the end the old keys work, nothing joins, and no \
             backup goes to the target. `pontoon cluster replace-authorities` shows what it waits for.",
            status.began, status.step, status.steps
        ));
    }
    let left = status.nodes_left_behind.iter();
    for node in left.filter(|node| status.nodes_down.contains(node)) {
        let next = way_back(node);
        findings.problem(
            SUBJECT,
            format!("Node {node} has a certificate of the old authority. Next: {next}"),
        );
    }
}
