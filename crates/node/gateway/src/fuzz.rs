//! What must hold for the head of every request. `make fuzz` searches for one that breaks it.

use crate::{headers, path};
use http::header::{CONNECTION, CONTENT_LENGTH, TE, TRANSFER_ENCODING, UPGRADE};
use http::request::Parts;

/// Whether the gateway would look for a rule.
///
/// # Panics
/// If a pod could read the request in another way than the rules do.
#[must_use]
pub fn request(mut head: Parts) -> bool {
    let Some(authority) = headers::authority(&head) else {
        return false;
    };
    let Some((host, _)) = headers::host_and_port(&authority) else {
        return false;
    };
    assert!(!host.contains(|c: char| c.is_ascii_uppercase() || "/@*\\ ".contains(c)));
    let Ok(normal) = path::normalise(head.uri.path()) else {
        return false;
    };
    assert_eq!(path::normalise(&normal).as_deref(), Ok(&*normal));
    assert!(normal.starts_with('/') && !normal.contains("//") && !path::climbs(&normal));
    assert!(normal.split('/').all(|segment| segment != "."));
    if let Ok(uri) = path::replace(&head.uri, normal.to_string()) {
        assert_eq!((uri.path(), uri.query()), (&*normal, head.uri.query()));
    }
    let was_chunked = head.headers.contains_key(TRANSFER_ENCODING);
    if headers::clean(&mut head).is_err() {
        return false;
    }
    assert!(!(was_chunked && head.headers.contains_key(CONTENT_LENGTH)));
    for (name, value) in &head.headers {
        let stays = match *name {
            TE => value == "trailers",
            CONNECTION => value == "Upgrade" && head.headers.contains_key(UPGRADE),
            UPGRADE => !value.as_bytes().eq_ignore_ascii_case(b"h2c"),
            _ => !headers::is_hop_by_hop(name),
        };
        assert!(stays, "{name} reaches the pod");
    }
    let _ = headers::cookie(&head.headers, "route");
    true
}
