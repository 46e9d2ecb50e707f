//! The URL of a server for forwarded authentication.

use super::annotations::made_of;
use crate::limits::NAME_BYTES;
use crate::steps::{ForwardAuth, Template};

/// The part of a [`ForwardAuth`] that its URL gives. The client cannot choose the host: the only
/// variable there is the host of the request, and that is looked up in the gateway's own table.
pub(super) fn parse(text: &str) -> Option<ForwardAuth> {
    let (scheme, rest) = text.split_once("://")?;
    let (authority, target) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
    let (host, port) = match authority.split_once(':') {
        Some((host, port)) => (host, Some(port.parse().ok().filter(|port| *port > 0)?)),
        None => (authority, None),
    };
    let host = match host {
        "$host" | "$http_host" | "$best_http_host" => None,
        name => {
            let name = made_of(name.strip_suffix('.').unwrap_or(name), "-.")?;
            let is_valid = name.len() <= NAME_BYTES && !name.split('.').any(str::is_empty);
            Some(is_valid.then(|| name.to_ascii_lowercase())?)
        }
    };
    let tls = match scheme {
        "http" | "https" => Some(scheme == "https"),
        "$scheme" if host.is_none() => None,
        _ => return None,
    };
    Some(ForwardAuth {
        tls,
        host,
        port,
        target: Template::parse(&format!("/{}", target.strip_prefix('/').unwrap_or(target)))?,
        ..ForwardAuth::default()
    })
}
