//! What agents and servers up to 0.2.0 report only in words. Newer ones have a field for each.

use crate::reports::GatewayPart;

/// The nodes that the condition `PodsUnreachable` names.
pub(crate) fn unreached(message: &str) -> Vec<&str> {
    let listed = message.split_once(" does not reach the pod network of ");
    let listed = listed.and_then(|(_, rest)| rest.split_once(". "));
    listed.iter().flat_map(|it| it.0.split(", ")).collect()
}

/// What an Event `GatewayProblem` is about, and the target of an ExternalName.
pub(crate) fn gateway_part(message: &str) -> Option<(GatewayPart<'_>, &str)> {
    let message = message.trim_start_matches("(combined from similar events): ");
    if let Some(rest) = message.strip_prefix("Service ") {
        let (service, problem) = rest.split_once(": externalName ")?;
        let (namespace, name) = service.split_once('/')?;
        let target = problem.split([' ', ':', ',']).next()?;
        return Some((GatewayPart::ExternalName(namespace, name), target));
    }
    let (tried, _) = message
        .strip_prefix("port ")?
        .split_once(" cannot be opened")?;
    // A node may have moved the port, and then names the one that was meant in its advice.
    let meant = message.rsplit_once("--gateway-ports ");
    let meant = meant.and_then(|(_, advice)| advice.strip_suffix("=PORT"));
    Some((GatewayPart::Port(meant.unwrap_or(tried).parse().ok()?), ""))
}

/// Whether `PodScheduled` says that the start order needs a person to act.
pub(crate) fn is_start_blocked(message: &str) -> bool {
    let faults = ["does not exist", "has failed", "has a cycle", "is wrong"];
    faults.iter().any(|fault| message.contains(fault))
}

/// Whether the problem of an Ingress is only a setting that is left out.
pub(crate) fn is_ignored_setting(problem: &str) -> bool {
    problem.ends_with("has no effect")
}
