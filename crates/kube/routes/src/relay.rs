//! Ports whose connections or datagrams go to pods unread: those of TCP and UDP listeners.
//!
//! The table keeps its form, so such a port is a [`Site`] that passes everything on, with a host that
//! no client can name. It travels under a tag that older agents do not know. They leave the port
//! closed, and report that it needs a newer agent.

use crate::{Backend, Entry, Site, Tls};
use serde_json::json;
use std::net::IpAddr;

const TCP_HOST: &str = ":TCP";
const UDP_HOST: &str = ":UDP";

/// A port with its protocol. `Display` gives `80/TCP`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Port {
    /// Also for HTTP and TLS.
    Tcp(u16),
    /// For datagrams.
    Udp(u16),
}

impl Port {
    /// The port of the protocol `TCP` or `UDP`.
    #[must_use]
    pub fn of(protocol: &str, number: u16) -> Option<Self> {
        [Self::Tcp(number), Self::Udp(number)]
            .into_iter()
            .find(|port| port.protocol() == protocol)
    }

    /// Its number.
    #[must_use]
    pub const fn number(self) -> u16 {
        match self {
            Self::Tcp(number) | Self::Udp(number) => number,
        }
    }

    pub(crate) const fn protocol(self) -> &'static str {
        match self {
            Self::Tcp(_) => "TCP",
            Self::Udp(_) => "UDP",
        }
    }
}

impl std::fmt::Display for Port {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}", self.number(), self.protocol())
    }
}

impl Site {
    /// The site that gives a whole port to these backends.
    #[must_use]
    pub fn relay(address: Option<IpAddr>, port: Port, backends: Vec<Backend>) -> Self {
        let host = match port {
            Port::Tcp(_) => TCP_HOST,
            Port::Udp(_) => UDP_HOST,
        };
        Self {
            address,
            port: port.number(),
            host: host.to_owned(),
            tls: Tls::Pass(backends),
            ..Self::default()
        }
    }

    /// The port of a [`Site::relay`].
    #[must_use]
    pub fn relayed(&self) -> Option<Port> {
        match &*self.host {
            TCP_HOST => Some(Port::Tcp(self.port)),
            UDP_HOST => Some(Port::Udp(self.port)),
            _ => None,
        }
    }
}

impl Entry {
    /// The JSON that nodes are sent.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        match self {
            Self::Site(site) if site.relayed().is_some() => {
                json!({"Relay": site}).to_string().into_bytes()
            }
            _ => serde_json::to_vec(self).expect("the maps of an entry have text as keys"),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[derive(serde::Deserialize)]
    enum OlderEntry {
        Site {},
    }

    #[test]
    fn an_older_agent_does_not_take_a_relay_for_a_site() {
        let relay = Site::relay(None, Port::Udp(443), Vec::new());
        for (site, is_known) in [(relay, false), (Site::default(), true)] {
            let entry = Entry::Site(site);
            let json = entry.encode();
            assert_eq!(serde_json::from_slice::<Entry>(&json).unwrap(), entry);
            assert_eq!(
                serde_json::from_slice::<OlderEntry>(&json).is_ok(),
                is_known
            );
        }
    }
}
