//! One spelling for each path (RFC 3986, 6.2.2), so that a rule and a pod read it alike.

use crate::refusal::Refusal;
use http::Uri;
use percent_encoding::percent_decode_str;
use std::borrow::Cow;

/// Decodes unreserved characters, merges slashes and resolves dot segments.
pub(crate) fn normalise(path: &str) -> Result<Cow<'_, str>, Refusal> {
    if !path.starts_with('/') {
        return Err(Refusal::BAD_PATH);
    }
    let unusual = |pair: &[u8]| matches!(pair, [b'/', b'/' | b'.'] | [_, b'%' | b'\\']);
    if !path.as_bytes().windows(2).any(unusual) {
        return Ok(Cow::Borrowed(path));
    }
    let decoded = decode_unreserved(path).ok_or(Refusal::BAD_PATH)?;
    let mut normal = String::with_capacity(decoded.len());
    for segment in decoded.split('/') {
        match segment {
            "" | "." => {}
            ".." => normal.truncate(normal.rfind('/').unwrap_or(0)),
            name => normal.extend(["/", name]),
        }
    }
    if matches!(decoded.rsplit('/').next(), Some("" | "." | "..")) {
        normal.push('/');
    }
    if climbs(&normal) {
        return Err(Refusal::BAD_PATH);
    }
    Ok(Cow::Owned(normal))
}

/// Whether some server would find a `..` segment: behind `%2F` or a backslash, or before `;`.
pub(crate) fn climbs(path: &str) -> bool {
    let decoded: Cow<'_, [u8]> = percent_decode_str(path).into();
    let mut segments = decoded.split(|byte| matches!(byte, b'/' | b'\\'));
    segments.any(|segment| segment == b".." || segment.starts_with(b"..;"))
}

/// Also writes the other escapes in upper case. `None` for a broken escape and for NUL.
pub(crate) fn decode_unreserved(path: &str) -> Option<String> {
    let mut parts = path.split('%');
    let mut decoded = parts.next()?.to_owned();
    for part in parts {
        let (digits, rest) = part.split_at_checked(2)?;
        let byte = u8::from_str_radix(digits, 16).ok()?;
        if byte == 0 || digits.starts_with('+') {
            return None;
        }
        if byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) {
            decoded.push(byte.into());
        } else {
            decoded.push('%');
            decoded.extend(digits.chars().map(|digit| digit.to_ascii_uppercase()));
        }
        decoded.push_str(rest);
    }
    Some(decoded)
}

/// Another path with the query of `uri`. The path may bring parameters of its own.
pub(crate) fn replace(uri: &Uri, mut path: String) -> Result<Uri, Refusal> {
    if let Some(query) = uri.query() {
        path.push(if path.contains('?') { '&' } else { '?' });
        path.push_str(query);
    }
    Uri::try_from(path).map_err(|_| Refusal::BAD_PATH)
}
