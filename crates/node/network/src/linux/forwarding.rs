//! The machine's switch for forwarding: on while the node runs, and as it was afterwards.

use super::LinuxDataplane;
use super::names::TABLE_PREFIX;
use super::plumbing::{failed, write_sysctl};
use super::table::Table;
use crate::dataplane::DataplaneError;

/// How a file in the state directory remembers that forwarding was off before us, and in which
/// kernel instance that was.
const FORWARDING_MARK: &str = "forwarding-was-off";
pub(super) const FORWARDING: &str = "/proc/sys/net/ipv4/ip_forward";
const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";

impl LinuxDataplane {
    /// Turns forwarding on and remembers it. What is remembered from before the machine was
    /// restarted is forgotten: forwarding that is on since then is somebody else's, and stays on at
    /// the end. Returns whether it was off.
    pub(super) fn turn_forwarding_on(&self) -> Result<bool, DataplaneError> {
        let forwarding = std::fs::read_to_string(FORWARDING)
            .map_err(|error| failed("read the forwarding setting", error))?;
        let boot = std::fs::read_to_string(BOOT_ID)
            .map_err(|error| failed("read the kernel's boot id", error))?;
        let mark = self.config.state_dir.join(FORWARDING_MARK);
        if forwarding.trim() == "0" {
            // A full disk must not keep pods apart.
            if let Err(error) = std::fs::write(mark, boot) {
                tracing::warn!(%error, "forwarding cannot be noted as ours; it stays on at the end");
            }
            return write_sysctl(FORWARDING, "1").map(|()| true);
        }
        match std::fs::read_to_string(&mark) {
            Ok(marked) if marked != boot => std::fs::remove_file(mark)
                .map(|()| false)
                .map_err(|error| failed("forget the forwarding setting", error)),
            _ => Ok(false),
        }
    }

    /// Turns forwarding off again if we turned it on and no other instance on this machine relies
    /// on it.
    pub(super) async fn restore_forwarding(&self, table: &Table) -> Result<(), DataplaneError> {
        let mark = self.config.state_dir.join(FORWARDING_MARK);
        if !mark.exists() {
            return Ok(());
        }
        let others = table
            .all()
            .await?
            .iter()
            .any(|name| name.starts_with(TABLE_PREFIX));
        if !others {
            write_sysctl(FORWARDING, "0")?;
        }
        std::fs::remove_file(mark).map_err(|error| failed("forget the forwarding setting", error))
    }
}
