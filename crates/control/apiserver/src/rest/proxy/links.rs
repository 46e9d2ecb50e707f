//! Links of a page that begin with a slash stay behind the proxy.

use crate::error::VerbError;
use crate::limits::PROXY_PAGE_BYTES;
use axum::body::{Body, HttpBody as _};
use http::header::{CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE};
use http::{Response, StatusCode};
use regex::bytes::{Captures, Regex};
use std::sync::LazyLock;

/// A tag up to the value of its link, and the beginning of an absolute path.
static LINK: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r#"(?i-u)(<[a-z][^<>]*?\s(?:href|src|action|formaction)\s*=\s*["']?)(/[^/])"#)
        .expect("the pattern is valid")
});

/// Rewrites an uncompressed HTML page of a known length. Other answers may be streams, and pass.
///
/// # Errors
/// 503 when the page breaks off.
pub(super) async fn rewrite(
    response: Response<Body>,
    prefix: &str,
) -> Result<Response<Body>, VerbError> {
    let (mut parts, body) = response.into_parts();
    let (kind, length) = (parts.headers.get(CONTENT_TYPE), body.size_hint().exact());
    let is_page = parts.status != StatusCode::PARTIAL_CONTENT
        && kind.is_some_and(|kind| kind.as_bytes().starts_with(b"text/html"))
        && !parts.headers.contains_key(CONTENT_ENCODING)
        && length.is_some_and(|length| (1..=PROXY_PAGE_BYTES as u64).contains(&length));
    if !is_page {
        return Ok(Response::from_parts(parts, body));
    }
    let page = axum::body::to_bytes(body, PROXY_PAGE_BYTES).await;
    let page =
        page.map_err(|error| VerbError::Unavailable(format!("the page broke off: {error}")))?;
    // The prefix comes from the request: it must not end an attribute, nor more than double the limit.
    let prefix = prefix.replace('"', "%22").replace('\'', "%27");
    let most = (PROXY_PAGE_BYTES / prefix.len()).max(1);
    let page = LINK.replacen(&page, most, |link: &Captures<'_>| {
        let is_inside = link
            .get(2)
            .is_some_and(|path| page[path.start()..].starts_with(prefix.as_bytes()));
        let added = if is_inside { "" } else { &prefix };
        [&link[1], added.as_bytes(), &link[2]].concat()
    });
    parts.headers.remove(CONTENT_LENGTH);
    Ok(Response::from_parts(parts, Body::from(page.into_owned())))
}
