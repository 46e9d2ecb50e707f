//! Ports whose connections or datagrams go to pods unread: those of TCP and UDP listeners.

use serde::{Deserialize, Serialize};

/// A port with its protocol. `Display` gives `80/TCP`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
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
