//! Has the explicit denials of the machine's firewall hold for published ports.
//!
//! A connection to a published port is translated and forwarded. No input rule sees it, and
//! `openings.rs` accepts it ahead of all forward rules. So the guard gets a copy of those rules.

mod ipset;
mod listing;
mod mirror;
mod reader;
mod rule;
mod set_match;

use self::mirror::Mirror;
use self::reader::Reader;
use super::LinuxDataplane;
use super::openings::{self, Firewall, Legacy};
use crate::dataplane::DataplaneError;

/// The outcome of reading a firewall.
#[derive(Debug)]
pub(super) struct Copied {
    /// Its rules use named sets or ipsets. The journal does not follow their elements.
    pub(super) has_sets: bool,
    /// Which denial or exception does not hold, and what to do about it.
    pub(super) failure: Option<String>,
}

impl LinuxDataplane {
    /// Reads a firewall's denials and puts them in force.
    pub(super) async fn keep_denials(&self, firewall: Firewall) -> Result<Copied, DataplaneError> {
        let copied = self.stage_denials(firewall).await?;
        self.guard.lock().await.change(|_| {}).await?;
        Ok(copied)
    }

    /// Reads them for the guard's next change. After an error it keeps those that it has.
    pub(super) async fn stage_denials(&self, firewall: Firewall) -> Result<Copied, DataplaneError> {
        let prefix = match firewall {
            Firewall::Nftables => "nftables",
            Firewall::Legacy => "legacy",
        };
        let (mut reader, mut mirror) = (Reader::new(prefix), Mirror::default());
        if firewall == Firewall::Nftables {
            for table in openings::tables(&self.nft).await? {
                mirror.add(prefix, &Box::pin(reader.table(&self.nft, &table)).await?);
            }
        } else if let Some(legacy) = Legacy::in_use()? {
            let saved = legacy.saved().await?;
            mirror.add(prefix, &Box::pin(reader.legacy(&saved)).await?);
        }
        let sets = reader.declarations(&mirror.denials.chains);
        mirror.denials.chains.insert_str(0, &sets);
        let mut guard = self.guard.lock().await;
        // One failed read must not lift a ban, or shut the clients of an allowlist out.
        let has_copies =
            (guard.denials(firewall)).is_some_and(|it| reader.has_copies_in(&it.chains));
        if let Some(error) = reader.error.take_if(|_| has_copies) {
            return Err(error);
        }
        guard.stage(firewall, mirror.denials).await?;
        let cause = reader
            .error
            .map(|it| format!(" An ipset cannot be read: {it}."));
        let cause = cause.unwrap_or_default();
        Ok(Copied {
            has_sets: mirror.has_sets || reader.has_ipsets,
            failure: mirror.unsupported.first().map(|rule| {
                format!(
                    "The firewall's rule {rule} is not applied to published ports.{cause} \
                     Next: write it with plain addresses and ports, or move it to a prerouting chain."
                )
            }),
        })
    }
}
