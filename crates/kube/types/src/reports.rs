//! What nodes and controllers report to programs, beside their messages for people (ADR 45).

use std::fmt;

/// The annotation that servers put on each warning, and each Event about a PVC, that a client
/// creates or changes. A client can say anything there, so no decision rests on such an Event.
pub const WRITTEN_BY: &str = "pontoon/written-by";

/// The annotation of a Node that lists the nodes of its condition `PodsUnreachable`, separated by
/// commas. An agent sends it as a member of that condition.
pub const UNREACHABLE_NODES: &str = "pontoon/unreachable-nodes";

/// The condition of a pod that is true while its start order needs a person to act.
pub const START_BLOCKED: &str = "pontoon/StartBlocked";

/// The condition of a pod that a trial restore does not start.
pub const HELD_BACK: &str = "pontoon/HeldBack";

/// The reason of Ready for a pod that has stopped until its node is back.
pub const NODE_SHUTDOWN: &str = "NodeShutdown";

/// The reason of Ready for a silent node whose invalid certificate the servers do not renew.
pub const RENEWAL_REFUSED: &str = "RenewalRefused";

/// The namespace and the name of the ConfigMap that tells clients of a trial restore. No server
/// decides from it.
pub const TRIAL_NOTICE: (&str, &str) = ("kube-system", "pontoon-trial");

/// The key in [`TRIAL_NOTICE`] with the id of the cluster that was backed up.
pub const TRIAL_ORIGINAL: &str = "original";

/// The ConfigMap that tells `why` of upgrades and reboots. Its keys `upgrade` and `reboot` say why
/// that run has stopped.
pub const MAINTENANCE_NOTICE: (&str, &str) = ("kube-system", "pontoon-maintenance");

/// The key in [`MAINTENANCE_NOTICE`] with the version of an upgrade that waits for `--finish`.
pub const UPGRADE_UNFINISHED: &str = "unfinished";

/// The key in [`MAINTENANCE_NOTICE`] with the version of an upgrade that was cancelled midway.
pub const UPGRADE_INCOMPLETE: &str = "incomplete";

/// The kind of the findings about upgrades and reboots.
pub const MAINTENANCE_KIND: &str = "ClusterMaintenance";

/// The part of a node's gateway that an Event `GatewayProblem` is about: its `fieldPath`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GatewayPart<'a> {
    /// A TCP port as routes name it, wherever the node has moved it.
    Port(u16),
    /// The namespace and the name of an ExternalName Service.
    ExternalName(&'a str, &'a str),
}

impl<'a> GatewayPart<'a> {
    /// Reads what `Display` writes.
    #[must_use]
    pub fn parse(path: &'a str) -> Option<Self> {
        match path.strip_suffix('}')?.split_once('{')? {
            ("gateway.ports", port) => port.parse().ok().map(Self::Port),
            ("gateway.externalNames", service) => {
                let (namespace, name) = service.split_once('/')?;
                Some(Self::ExternalName(namespace, name))
            }
            _ => None,
        }
    }
}

impl fmt::Display for GatewayPart<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Port(port) => write!(f, "gateway.ports{{{port}}}"),
            Self::ExternalName(namespace, name) => {
                write!(f, "gateway.externalNames{{{namespace}/{name}}}")
            }
        }
    }
}

/// A condition has one text, so its advice follows a marker. The parts are only shown apart.
#[must_use]
pub fn split_advice(message: &str) -> (&str, &str) {
    let (seen, advice) = message.split_once("Next: ").unwrap_or((message, ""));
    (seen.trim(), advice.trim())
}
