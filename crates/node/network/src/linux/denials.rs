//! Has the explicit denials of the machine's firewall hold for published ports.
//!
//! A connection to a published port is translated and forwarded. No input rule sees it, and
//! `openings.rs` accepts it ahead of all forward rules. So the guard gets a copy of those rules.

mod listing;
mod mirror;
mod rule;

use self::listing::Listing;
use self::mirror::Mirror;
use super::LinuxDataplane;
use super::openings::{self, Firewall, Legacy};
use crate::dataplane::DataplaneError;

/// The outcome of reading a firewall.
#[derive(Debug)]
pub(super) struct Copied {
    /// Its rules use named sets. The journal does not follow their elements.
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
        let mut listings = Vec::new();
        let prefix = match firewall {
            Firewall::Nftables => {
                for table in openings::tables(&self.nft).await? {
                    listings.push(Listing::of_nft(&self.nft.table_text(&table).await?));
                }
                "nftables"
            }
            Firewall::Legacy => {
                if let Some(legacy) = Legacy::in_use()? {
                    listings.push(Listing::of_translation(&legacy.translation().await?));
                }
                "legacy"
            }
        };
        let mut mirror = Mirror::default();
        for listing in &listings {
            mirror.add(prefix, listing);
        }
        let mut guard = self.guard.lock().await;
        guard.stage(firewall, mirror.denials).await?;
        Ok(Copied {
            has_sets: mirror.has_sets,
            failure: mirror.unsupported.first().map(|rule| {
                format!(
                    "The firewall's rule {rule} is not applied to published ports. \
                     Next: write it with plain addresses and ports, or move it to a prerouting chain."
                )
            }),
        })
    }
}
