//! The headers that a proxy must check, remove or add.

use crate::exchange::Exchange;
use crate::limits::{HEADERS_COUNT, HOPS_COUNT};
use crate::refusal::Refusal;
use crate::settings::contains;
use http::header::{CONNECTION, COOKIE, HOST, TE, TRAILER, TRANSFER_ENCODING, UPGRADE};
use http::{HeaderMap, HeaderName, HeaderValue, Version, request::Parts};
pub(crate) use pontoon_routes::hop_by_hop::{is_hop_by_hop, strip};
use std::borrow::Cow;
use std::net::IpAddr;

const FORWARDED_FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
const FORWARDED_HOST: HeaderName = HeaderName::from_static("x-forwarded-host");
const FORWARDED_PORT: HeaderName = HeaderName::from_static("x-forwarded-port");
const FORWARDED_PROTO: HeaderName = HeaderName::from_static("x-forwarded-proto");
const REAL_IP: HeaderName = HeaderName::from_static("x-real-ip");
const HOPS: HeaderName = HeaderName::from_static("x-pontoon-hops");

/// The host with its port. That of the request's target wins (RFC 9112, 3.2.2).
pub(crate) fn authority(head: &Parts) -> Option<HeaderValue> {
    let mut hosts = head.headers.get_all(HOST).iter();
    match (head.uri.authority(), hosts.next(), hosts.next()) {
        (_, _, Some(_)) => None,
        (Some(authority), ..) => authority.as_str().parse().ok(),
        (None, Some(host), _) => Some(host.clone()),
        (None, None, _) => (head.version == Version::HTTP_10).then(|| HeaderValue::from_static("")),
    }
}

/// The name in lower case without a last dot, and the port.
pub(crate) fn host_and_port(authority: &HeaderValue) -> Option<(Cow<'_, str>, Option<u16>)> {
    let text = authority.to_str().ok()?;
    let (name, port) = match text.rsplit_once(':') {
        Some((name, port)) if !port.ends_with(']') => (name, Some(port.parse().ok()?)),
        _ => (text, None),
    };
    let valid = match name.strip_prefix('[') {
        Some(rest) => rest.strip_suffix(']')?.parse::<IpAddr>().is_ok(),
        None => name
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte)),
    };
    let mut name = Cow::Borrowed(name.strip_suffix('.').unwrap_or(name));
    if name.bytes().any(|byte| byte.is_ascii_uppercase()) {
        name.to_mut().make_ascii_lowercase();
    }
    (valid && name.len() <= 253 && !name.starts_with('.')).then_some((name, port))
}

/// Whether a pod would take a header for the word of a proxy. CGI reads `_` as `-`.
fn is_claim(name: &HeaderName) -> bool {
    let is_forwarding = |name: &str| {
        matches!(
            name.strip_prefix("x-forwarded-"),
            Some("for" | "host" | "port" | "proto" | "scheme" | "ssl" | "prefix" | "client-cert")
        ) || matches!(name, "x-real-ip" | "forwarded" | "proxy")
    };
    let name = name.as_str();
    is_forwarding(name)
        || (name.starts_with('x') && name.contains('_') && is_forwarding(&name.replace('_', "-")))
}

/// Removes headers that the gateway sets, in each spelling. Trailers could bring them back.
pub(crate) fn reserve(headers: &mut HeaderMap, names: &[HeaderName]) {
    fn dashed(name: &HeaderName) -> impl Iterator<Item = u8> {
        (name.as_str().bytes()).map(|byte| if byte == b'_' { b'-' } else { byte })
    }
    remove_all(headers, |found| {
        names
            .iter()
            .any(|name| found == TRAILER || dashed(name).eq(dashed(found)))
    });
}

/// Replaces all claims by those for a request that `source` has sent to the gateway itself.
pub(crate) fn restate(headers: &mut HeaderMap, source: IpAddr, secure: bool, port: u16) {
    remove_all(headers, is_claim);
    let scheme = HeaderValue::from_static(if secure { "https" } else { "http" });
    headers.insert(FORWARDED_FOR, text_of(source));
    headers.insert(REAL_IP, text_of(source));
    headers.insert(FORWARDED_PROTO, scheme);
    headers.insert(FORWARDED_PORT, port.into());
    if let Some(host) = headers.get(HOST).cloned() {
        headers.insert(FORWARDED_HOST, host);
    }
}

fn remove_all(headers: &mut HeaderMap, unwanted: impl Fn(&HeaderName) -> bool) {
    while let Some(name) = headers.keys().find(|name| unwanted(name)).cloned() {
        headers.remove(name);
    }
}

fn items(
    headers: &HeaderMap,
    name: HeaderName,
    separator: u8,
) -> impl DoubleEndedIterator<Item = &[u8]> {
    let values = headers.get_all(name).into_iter();
    let items =
        values.flat_map(move |value| value.as_bytes().split(move |byte| *byte == separator));
    items.map(<[u8]>::trim_ascii)
}

fn has_token(headers: &HeaderMap, name: HeaderName, token: &str) -> bool {
    items(headers, name, b',').any(|item| item.eq_ignore_ascii_case(token.as_bytes()))
}

pub(crate) fn cookie<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a [u8]> {
    items(headers, COOKIE, b';')
        .find_map(|item| item.strip_prefix(name.as_bytes())?.strip_prefix(b"="))
}

/// Makes the headers of a client fit for a pod. `Upgrade` stays only if it is to be passed on.
pub(crate) fn clean(head: &mut Parts) -> Result<(), Refusal> {
    let headers = &mut head.headers;
    // HTTP/2 may send each cookie by itself (RFC 9113, 8.2.3).
    if headers.get_all(COOKIE).iter().nth(1).is_some() {
        let cookies: Vec<&[u8]> = items(headers, COOKIE, b';').collect();
        if let Ok(joined) = HeaderValue::from_bytes(&cookies.join(&b"; "[..])) {
            headers.insert(COOKIE, joined);
        }
    }
    if headers.len() > HEADERS_COUNT {
        return Err(Refusal::MANY_HEADERS);
    }
    if !headers.keys().any(is_hop_by_hop) {
        return Ok(());
    }
    // hyper has checked that the last one is `chunked`.
    if items(headers, TRANSFER_ENCODING, b',').count() > 1 {
        return Err(Refusal::ENCODING);
    }
    let trailers = has_token(headers, TE, "trailers");
    let upgrades = head.version == Version::HTTP_11 && has_token(headers, CONNECTION, "upgrade");
    let upgrade = headers
        .remove(UPGRADE)
        .filter(|to| upgrades && !carries_http(to));
    strip(headers);
    if trailers {
        headers.insert(TE, HeaderValue::from_static("trailers"));
    }
    if let Some(upgrade) = upgrade {
        headers.insert(CONNECTION, HeaderValue::from_static("Upgrade"));
        headers.insert(UPGRADE, upgrade);
    }
    Ok(())
}

/// After such an upgrade, a client could send the pod requests that no rule has seen.
fn carries_http(upgrade: &HeaderValue) -> bool {
    let upgrade = String::from_utf8_lossy(upgrade.as_bytes()).to_ascii_lowercase();
    ["h2", "http/", "tls/"]
        .iter()
        .any(|name| upgrade.contains(name))
}

/// Tells the pod who asked, and how.
pub(crate) fn forwarded(headers: &mut HeaderMap, exchange: &mut Exchange) -> Result<(), Refusal> {
    let trusted = contains(&exchange.client.shared.trusted_proxies, exchange.source);
    let mut address = exchange.client.address_text.clone();
    if headers.keys().any(is_claim) {
        count_hop(headers)?;
        if trusted {
            believe(headers, exchange);
            address = text_of(exchange.source);
        } else {
            remove_all(headers, is_claim);
        }
    }
    let (scheme, port) = match (exchange.secure, &exchange.client.server_name) {
        (true, None) => ("https", HeaderValue::from_static("443")),
        (true, Some(_)) => ("https", exchange.client.port_text.clone()),
        (false, _) => ("http", exchange.client.port_text.clone()),
    };
    headers.insert(FORWARDED_FOR, address.clone());
    headers.insert(REAL_IP, address);
    headers.insert(FORWARDED_PROTO, HeaderValue::from_static(scheme));
    headers.entry(FORWARDED_PORT).or_insert(port);
    headers
        .entry(FORWARDED_HOST)
        .or_insert_with(|| exchange.host.clone());
    Ok(())
}

/// The client is the last address that a trusted proxy has added. Earlier ones are its own claims.
fn believe(headers: &HeaderMap, exchange: &mut Exchange) {
    let chain = items(headers, FORWARDED_FOR, b',').rev();
    for address in chain.map_while(|item| str::from_utf8(item).ok()?.parse::<IpAddr>().ok()) {
        exchange.source = address.to_canonical();
        if !contains(&exchange.client.shared.trusted_proxies, exchange.source) {
            break;
        }
    }
    if let Some(scheme) = items(headers, FORWARDED_PROTO, b',').next_back() {
        exchange.secure = scheme.eq_ignore_ascii_case(b"https");
    }
}

fn count_hop(headers: &mut HeaderMap) -> Result<(), Refusal> {
    let hops = headers
        .get(HOPS)
        .and_then(|hops| hops.to_str().ok()?.parse().ok());
    let hops: u16 = hops.unwrap_or(0);
    if hops >= HOPS_COUNT {
        return Err(Refusal::LOOP);
    }
    headers.insert(HOPS, (hops + 1).into());
    Ok(())
}

pub(crate) fn text_of(address: IpAddr) -> HeaderValue {
    HeaderValue::try_from(address.to_string()).expect("an address is printable")
}
