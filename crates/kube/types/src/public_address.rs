//! The names by which visitors are led to healthy gateways.

use crate::pool::Announcers;
use serde::{Deserialize, Serialize};

/// The namespace and name of the Secret that asks for DNS records, and of the leader's ConfigMap
/// about them.
pub const DNS_RECORDS: (&str, &str) = ("kube-system", "pontoon-public-dns");

/// In that ConfigMap: what is wrong, one sentence on each line.
pub const PROBLEMS: &str = "problems";

/// The annotation of a Node with the addresses at which visitors reach it.
pub const PUBLIC_ADDRESSES: &str = "pontoon/public-addresses";

/// The label that the leader keeps on one gateway while an address pool selects by it.
pub const ACTIVE_GATEWAY: &str = "pontoon/active-gateway";

/// The label of a former active gateway that serves until the provider routes to its successor.
pub const OUTGOING_GATEWAY: &str = "pontoon/outgoing-gateway";

/// The condition of a Node whose address hook fails. Only a node with a hook reports it.
pub const HOOK_FAILED: &str = "AddressHookFailed";

/// The condition of a Node whose gateway does not run, or lacks one of the [`WEB_PORTS`].
pub const GATEWAY_UNAVAILABLE: &str = "GatewayUnavailable";

/// The ports without which a gateway is unavailable.
pub const WEB_PORTS: [u16; 2] = [80, 443];

/// The reason of a Node's Events about its gateway.
pub const GATEWAY_PROBLEM: &str = "GatewayProblem";

/// An entry of the topic of pools. Older agents read it as [`Announcers`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolOffer {
    /// The nodes that may take its addresses.
    #[serde(flatten)]
    pub announcers: Announcers,
    /// The nodes that may keep those that they have.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub outgoing: Vec<String>,
}

/// The reason of [`HOOK_FAILED`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HookReason {
    /// The agent has no hook.
    Absent,
    /// The node holds no address.
    Idle,
    /// The node holds no address, and its hook could not start.
    Unusable,
    /// The node holds no address, and its hook failed when it last did.
    FailedBefore,
    /// The hook must not run, because other nodes may hold the address too.
    Contested,
    /// The first run for an address has not ended.
    Running,
    /// The last run for each address has succeeded.
    Succeeded,
    /// The last run for an address has failed.
    Failed,
    /// The node serves an address for which its successor runs the hook.
    HandingOver,
}

impl HookReason {
    /// As the condition has it.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Absent => "NotRun",
            Self::Idle => "NoFailure",
            Self::Unusable => "HookUnusable",
            Self::FailedBefore => "LastRunFailed",
            Self::Contested => "PoolSelectsSeveralNodes",
            Self::Running => "HookRunning",
            Self::Succeeded => "HookSucceeded",
            Self::Failed => "HookFailed",
            Self::HandingOver => "HandingOver",
        }
    }

    /// `None` for a reason that this version does not know.
    #[must_use]
    pub fn parse(reason: &str) -> Option<Self> {
        let all = [
            Self::Absent,
            Self::Idle,
            Self::Unusable,
            Self::FailedBefore,
            Self::Contested,
            Self::Running,
            Self::Succeeded,
            Self::Failed,
            Self::HandingOver,
        ];
        all.into_iter().find(|it| it.as_str() == reason)
    }

    /// Of a node's condition, which may be missing. An unknown reason counts as idle.
    #[must_use]
    pub fn of(reason: Option<&str>) -> Self {
        reason.map_or(Self::Absent, |it| Self::parse(it).unwrap_or(Self::Idle))
    }

    /// Whether the condition is true.
    #[must_use]
    pub const fn is_fault(self) -> bool {
        matches!(
            self,
            Self::Unusable | Self::FailedBefore | Self::Contested | Self::Failed
        )
    }

    /// Whether the node has an address that its hook may have routed to it.
    #[must_use]
    pub const fn may_have_visitors(self) -> bool {
        matches!(
            self,
            Self::Running | Self::Succeeded | Self::Failed | Self::HandingOver
        )
    }
}

/// The reason of [`GATEWAY_UNAVAILABLE`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GatewayReason {
    /// The agent has not checked a gateway since it started.
    NotChecked,
    /// The last check found no problem.
    NoFailure,
    /// The last check found a problem, but none with the [`WEB_PORTS`].
    OtherProblem,
    /// The gateway is unavailable.
    CannotServe,
}

impl GatewayReason {
    /// As the condition has it.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::NotChecked => "NotChecked",
            Self::NoFailure => "NoFailure",
            Self::OtherProblem => "OtherProblem",
            Self::CannotServe => "CannotServe",
        }
    }

    /// `None` for a reason that this version does not know.
    #[must_use]
    pub fn parse(reason: &str) -> Option<Self> {
        let all = [
            Self::NotChecked,
            Self::NoFailure,
            Self::OtherProblem,
            Self::CannotServe,
        ];
        all.into_iter().find(|it| it.as_str() == reason)
    }
}
