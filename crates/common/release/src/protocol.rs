//! Orders and the status, as JSON in the mailbox.
//!
//! During an upgrade the updater is older than the server and the agent. So names here never change,
//! and a field that is added needs a default.

use crate::failure::Failure;
use crate::format::Manifest;
use serde::{Deserialize, Serialize};

/// One thing for the updater to do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Order {
    /// An order with an id that was answered is ignored. A retry needs another id.
    pub id: String,
    /// What to do.
    pub action: Action,
}

/// What an order asks for. `digest` is the [`Manifest::digest`] of a release. An action whose result
/// already holds succeeds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "verb")]
#[allow(missing_docs, reason = "the variants describe their fields")]
pub enum Action {
    /// Verify the delivered release, and let its program check the settings. Nothing restarts.
    Stage { digest: String },
    /// Switch to the staged release and restart. Roll back unless it is confirmed in time.
    Install {
        digest: String,
        confirm_seconds: u64,
    },
    /// The machine is healthy: stop the watchdog.
    Confirm { digest: String },
    /// Return to the old program and restart, or discard the staged release.
    Undo { digest: String },
    /// Delete the old program, and install the release's other files. This also confirms.
    Finish { digest: String },
    /// Reboot, if the machine is still in the boot with this id.
    Reboot { boot_id: String },
    /// An action of a later version.
    #[serde(other)]
    Unknown,
}

/// How far a machine's upgrade is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Phase {
    /// No upgrade is open.
    Idle,
    /// The release is verified and checked. The old program runs.
    Staged,
    /// The program is being switched, and the services restarted.
    Installing,
    /// The services were restarted with the new program, and the watchdog runs.
    Trial,
    /// The new program is healthy. The old one is kept.
    Confirmed,
    /// The old program is being put back, and the services restarted.
    Reverting,
}

/// The answer to an order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcome {
    /// The order's id.
    pub id: String,
    /// `None` if it succeeded.
    pub failure: Option<Failure>,
}

/// What the updater says of its machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    /// A random id. A server and an agent that report the same one share a program.
    pub machine: String,
    /// The kernel's id of this boot.
    pub boot_id: String,
    /// `amd64` or `arm64`.
    pub architecture: String,
    /// The version of the installed program.
    pub version: String,
    /// The digest of its release. `None` if the updater did not install it.
    pub installed: Option<String>,
    /// How far the upgrade is.
    pub phase: Phase,
    /// The release of the open upgrade. `None` when idle.
    pub release: Option<Manifest>,
    /// The answer to the last order that has ended.
    pub outcome: Option<Outcome>,
    /// Why the machine returned to its old version by itself. The next `Stage` or `Undo` clears it.
    pub rolled_back: Option<Failure>,
    /// What the updater keeps failing at, or why it would refuse every release.
    pub obstacle: Option<Failure>,
    /// A random id of the process that has read the status, so its restarts show.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reader: Option<u32>,
}
