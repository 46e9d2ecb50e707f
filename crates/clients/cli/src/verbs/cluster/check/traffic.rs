//! What takes the traffic of others, and still works because it is older than the rules against that.

use super::{Check, Findings};
use k8s_openapi::api::core::v1::ConfigMap;
use pontoon_operations::internal::Session;

const SUBJECT: &str = "traffic";

/// The ConfigMap in which the servers list such uses, one on each line.
const LIST: (&str, &str) = ("kube-system", "pontoon-excused-traffic");

pub(super) async fn check(session: &Session, findings: &mut Findings) {
    let maps = session.builtin("configmaps");
    let found = session.find_in(&maps, LIST.0, LIST.1).await;
    match found.and_then(|it| it.map(|it| it.typed::<ConfigMap>()).transpose()) {
        Ok(Some(list)) => {
            let uses = list.data.and_then(|mut data| data.remove("uses"));
            for line in uses.unwrap_or_default().lines() {
                findings.warning(SUBJECT, Check::excused_traffic(line));
            }
        }
        Ok(None) => {}
        Err(error) => findings.warning(SUBJECT, Check::not_checked(error.to_string())),
    }
}
