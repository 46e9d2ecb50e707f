//! Where the records for DNS-01 are written.

use crate::cloudflare::Cloudflare;
use crate::failure::Failure;
use crate::name_server::NameServer;
use jiff::Timestamp;
use std::time::Duration;

pub(crate) struct Dns {
    pub(crate) provider: Provider,
    /// How long all name servers need to get a change.
    pub(crate) wait: Duration,
}

pub(crate) enum Provider {
    NameServer(NameServer),
    Cloudflare(Cloudflare),
}

#[derive(Clone, Copy)]
pub(crate) enum Update {
    Add,
    Remove,
}

impl Dns {
    /// Adds or removes one value. Other values of the name stay.
    pub(crate) async fn update(
        &self,
        update: Update,
        host: &str,
        value: &str,
        now: Timestamp,
    ) -> Result<(), Failure> {
        match &self.provider {
            Provider::NameServer(server) => server.update(update, host, value, now).await,
            Provider::Cloudflare(api) => Box::pin(api.update(update, host, value)).await,
        }
    }
}
