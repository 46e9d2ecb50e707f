//! A pod starts also if its node could not give a volume its size. Its Event tells at once, and the
//! PVC's condition follows later.

use crate::error::CliError;
use pontoon_diagnosis::fields;
use pontoon_operations::internal::Session;
use serde_json::Value;
use std::collections::BTreeMap;

/// The message of each such pod of a namespace, by its uid. The pod may be gone.
pub(crate) async fn failures(
    session: &Session,
    namespace: &str,
) -> Result<BTreeMap<String, String>, CliError> {
    let only = "involvedObject.kind=Pod,type=Warning";
    let events = session.visible("events", namespace, "", only).await?;
    let all = events.iter().filter_map(|it| size_failure(&it.value));
    Ok(all.map(|it| (it.0.to_owned(), it.1.to_owned())).collect())
}

/// The messages of those pods that still exist.
pub(crate) async fn present_failures(
    session: &Session,
    namespace: &str,
) -> Result<Vec<String>, CliError> {
    let mut all = failures(session, namespace).await?;
    if all.is_empty() {
        return Ok(Vec::new());
    }
    let pods = session.visible("pods", namespace, "", "").await?;
    let uids = pods
        .iter()
        .map(|it| fields::text(&it.value, "/metadata/uid"));
    Ok(uids.filter_map(|it| all.remove(it)).collect())
}

/// The pod's uid, and the message.
fn size_failure(event: &Value) -> Option<(&str, &str)> {
    (event["reason"] == "SizeNotEnforced").then(|| {
        (
            fields::text(event, "/involvedObject/uid"),
            fields::text(event, "/message"),
        )
    })
}

#[cfg(test)]
mod tests {
    use super::size_failure;
    use serde_json::json;

    #[test]
    fn a_size_that_is_not_enforced_is_told() {
        let event = |reason: &str| json!({"reason": reason, "message": "full", "involvedObject": {"uid": "u"}});
        assert_eq!(size_failure(&event("SizeNotEnforced")), Some(("u", "full")));
        assert_eq!(size_failure(&event("Unhealthy")), None);
    }
}
