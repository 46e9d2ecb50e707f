//! What the operator of a node chooses.

use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

/// The settings of one node. The default is what holds without flags.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Settings {
    /// Where ports of the table are served instead of on all addresses.
    pub ports: BTreeMap<u16, SocketAddr>,
    /// Ranges of the proxies whose `X-Forwarded-` headers are believed.
    pub trusted_proxies: Vec<String>,
    /// Whether requests are logged where their rule does not say.
    pub access_log: bool,
}

impl Settings {
    /// Reads `PORT=[ADDRESS:]PORT`.
    ///
    /// # Errors
    /// A sentence with the right form.
    pub fn parse_port(text: &str) -> Result<(u16, SocketAddr), String> {
        let parsed = text.trim().split_once('=').and_then(|(from, to)| {
            let everywhere = to
                .parse()
                .map(|port: u16| (Ipv4Addr::UNSPECIFIED, port).into());
            let to: SocketAddr = everywhere.or_else(|_| to.parse()).ok()?;
            Some((from.parse().ok()?, to))
        });
        parsed
            .filter(|(from, to)| *from != 0 && to.port() != 0)
            .ok_or_else(|| "use PORT=[ADDRESS:]PORT, such as 80=127.0.0.1:8080".to_owned())
    }

    /// Checks a range of addresses.
    ///
    /// # Errors
    /// A sentence with the right form.
    pub fn parse_range(text: &str) -> Result<String, String> {
        range(text).map(|range| range.to_string())
    }
}

pub(crate) fn range(text: &str) -> Result<IpNet, String> {
    let text = text.trim();
    text.parse()
        .or_else(|_| text.parse::<IpAddr>().map(IpNet::from))
        .map_err(|_| format!("{text:?} is not an IP address or a range such as 10.0.0.0/8"))
}

pub(crate) fn ranges(texts: &[String]) -> Result<Vec<IpNet>, String> {
    texts.iter().map(|text| range(text)).collect()
}

pub(crate) fn contains(ranges: &[IpNet], address: IpAddr) -> bool {
    ranges.iter().any(|range| range.contains(&address))
}
