//! What takes the traffic of others, and still works because it is older than the rules against that.

use super::{Check, Findings};
use crate::{fields, session::Session};

const SUBJECT: &str = "traffic";

/// The ConfigMap in which the servers list such uses, one on each line.
const LIST: (&str, &str) = ("kube-system", "pontoon-excused-traffic");

pub(super) async fn check(session: &Session, findings: &mut Findings) {
    let maps = session.builtin("configmaps");
    match session.find_in(&maps, LIST.0, LIST.1).await {
        Ok(Some(list)) => {
            for line in fields::text(&list.value, "/data/uses").lines() {
                findings.warning(SUBJECT, Check::excused_traffic(line));
            }
        }
        Ok(None) => {}
        Err(error) => findings.warning(SUBJECT, Check::not_checked(error.to_string())),
    }
}
