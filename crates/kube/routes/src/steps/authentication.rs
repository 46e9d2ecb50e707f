//! The steps that ask who a client is.

use super::{Password, Template};
use crate::Target;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Basic authentication (RFC 7617).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct BasicAuth {
    /// What a browser shows when it asks.
    pub realm: String,
    /// By name.
    pub users: BTreeMap<String, Password>,
    /// The header in which the pod gets the name.
    pub user_header: Option<String>,
    /// Clients in these ranges are not asked.
    pub exempt: Vec<String>,
}

/// A server is sent the head of each request. Only its answer 2xx lets the request pass.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct ForwardAuth {
    /// Where the server is. `None` is the gateway's own route for the URL.
    pub server: Option<Target>,
    /// Whether the URL has `https`. `None` is the scheme of the request.
    pub tls: Option<bool>,
    /// The host of the URL. `None` is that of the request.
    pub host: Option<String>,
    /// The port, if the URL names one.
    pub port: Option<u16>,
    /// Path and query.
    pub target: Template,
    /// `None` is `GET`.
    pub method: Option<String>,
    /// Further headers for the server. An empty one is removed.
    pub headers: Vec<(String, Template)>,
    /// The pod gets these headers from the server's answer, and never from the client.
    pub response_headers: Vec<String>,
    /// Where the client is sent after a 401.
    pub sign_in: Option<Template>,
    /// Whether the client gets every other answer of the server whole, as in Traefik.
    pub relays: bool,
    /// The names of the server's cookies that the client gets. `None` is all.
    pub cookies: Option<Vec<String>>,
    /// Whether it gets them with errors too.
    pub always_sets_cookies: bool,
    /// Clients in these ranges are not asked about.
    pub exempt: Vec<String>,
}

impl Target {
    /// The only endpoint of a [host](Self::host) whose name leads to the gateway itself.
    pub const OWN_ADDRESS: std::net::Ipv4Addr = std::net::Ipv4Addr::UNSPECIFIED;

    /// No service has a name with a dot.
    pub(crate) fn of_host(namespace: &str, host: &str, port: u16) -> Self {
        Self {
            namespace: namespace.to_owned(),
            service: format!("{host}."),
            port: port.to_string(),
        }
    }

    /// Name and port, if it is not a service but the host of a URL. Nodes resolve such a name.
    #[must_use]
    pub fn host(&self) -> Option<(&str, u16)> {
        Some((self.service.strip_suffix('.')?, self.port.parse().ok()?))
    }
}
