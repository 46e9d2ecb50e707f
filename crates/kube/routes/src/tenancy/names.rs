//! The names of claims.
//!
//! | claim | stands for |
//! |---|---|
//! | `shop.example.com` | this name |
//! | `*.example.com` | the pattern itself, and names with one more label |
//! | `**.example.com` | names with two or more labels, which only Gateway API's `*` matches |
//! | `_:80` | the requests at this port that no name matches |
//! | `_:5432:TCP:` | the whole port at the nodes; at a Gateway's own address, its uid follows |

use crate::Port;
use crate::limits::NAME_BYTES;
use std::net::IpAddr;

/// The claim that a host needs at a port. Clients that dial an address send no name.
pub(crate) fn claim_of(host: &str, port: u16) -> String {
    let host = host.trim_end_matches('.');
    if host.is_empty() || host.parse::<IpAddr>().is_ok() {
        return format!("_:{port}");
    }
    host.to_ascii_lowercase()
}

/// The claim that a TCP or UDP listener needs.
pub(crate) fn port_claim(port: Port, scope: &str) -> String {
    format!("_:{}:{}:{scope}", port.number(), port.protocol())
}

/// The claim on the deeper names of a pattern.
pub(super) fn deep(claim: &str) -> Option<String> {
    claim.starts_with("*.").then(|| format!("*{claim}"))
}

pub(super) fn is_nameless(claim: &str) -> bool {
    claim.starts_with("_:")
}

/// Whether a site can have the claim as its host.
pub(super) fn is_host(claim: &str) -> bool {
    !is_nameless(claim) && !claim.starts_with("**")
}

/// The wildcard claims that contain a claim, the narrowest first. Nobody owns a top-level domain.
pub(super) fn covering(claim: &str) -> impl Iterator<Item = String> {
    let suffixes = claim.match_indices('.').map(|(at, _)| &claim[at..]);
    suffixes
        .take_while(|suffix| suffix[1..].contains('.'))
        .enumerate()
        .map(|(depth, suffix)| format!("{}{suffix}", if depth == 0 { "*" } else { "**" }))
        .filter(move |wider| wider != claim)
}

/// The hosts of the sites that can get requests for a host, the most specific first.
pub(crate) fn matching(host: &str) -> Vec<String> {
    let wild = host
        .match_indices('.')
        .map(|(at, _)| format!("*{}", &host[at..]));
    let mut all: Vec<String> = std::iter::once(host.to_owned()).chain(wild).collect();
    all.push(String::new());
    all.dedup();
    all
}

/// A claim as an administrator writes it in a grant.
pub(super) fn written(claim: &str) -> &str {
    match claim.strip_prefix('*') {
        Some(pattern) if pattern.starts_with('*') => pattern,
        _ if is_nameless(claim) => "_",
        _ => claim,
    }
}

/// A claim in a sentence.
pub(super) fn shown(claim: &str) -> String {
    match claim.strip_prefix("_:") {
        Some(port) if let Some((whole, _)) = port.rsplit_once(':') => {
            format!("port {}", whole.replace(':', "/"))
        }
        Some(port) => format!("the default host of port {port}"),
        None => format!("host {}", written(claim)),
    }
}

/// Whether a text is a host name, with or without `*.` before it.
pub(super) fn is_pattern(text: &str) -> bool {
    let is_label = |label: &str| {
        !label.is_empty() && label.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')
    };
    let name = text.strip_prefix("*.").unwrap_or(text);
    text.len() <= NAME_BYTES && name.split('.').all(is_label)
}

/// Whether a text is a value of [`GRANT_ANNOTATION`](super::GRANT_ANNOTATION).
#[must_use]
pub fn is_grant(text: &str) -> bool {
    list(text).all(|item| matches!(item, "*" | "_") || is_pattern(item.trim_end_matches('.')))
}

/// The items of an annotation.
pub(super) fn list(text: &str) -> impl Iterator<Item = &str> {
    text.split([',', ' ', '\n']).filter(|item| !item.is_empty())
}
