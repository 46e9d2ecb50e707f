//! One spelling for each path (RFC 3986, 6.2.2), and the other ways in which a pod may read it.

use crate::refusal::Refusal;
use http::Uri;
use percent_encoding::{percent_decode_str, percent_encode_byte};
use std::borrow::Cow;

/// A path as rules see it.
pub(crate) struct Spellings<'a> {
    pub(crate) encoded: &'a str,
    pub(crate) decoded: Cow<'a, str>,
}

impl<'a> Spellings<'a> {
    pub(crate) fn of(encoded: &'a str) -> Self {
        Self {
            encoded,
            decoded: decode_reserved(encoded),
        }
    }

    /// The position in the encoded path that belongs to one in the decoded path.
    pub(crate) fn position(&self, decoded: usize) -> usize {
        let before = self.decoded.as_bytes()[..decoded].iter();
        before.fold(0, |at, byte| match self.encoded.as_bytes()[at] {
            b'%' if *byte != b'%' => at + 3,
            _ => at + 1,
        })
    }
}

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
        if is_unreserved(byte) {
            decoded.push(byte.into());
        } else {
            decoded.push('%');
            decoded.extend(digits.chars().map(|digit| digit.to_ascii_uppercase()));
        }
        decoded.push_str(rest);
    }
    Some(decoded)
}

fn is_unreserved(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"-._~".contains(&byte)
}

/// Decodes what [`normalise`] leaves, but for separators, `%`, control characters and invalid UTF-8.
pub(crate) fn decode_reserved(path: &str) -> Cow<'_, str> {
    if !path.contains('%') {
        return Cow::Borrowed(path);
    }
    let mut parts = path.split('%');
    let mut bytes = Vec::from(parts.next().unwrap_or_default());
    for part in parts {
        let digits = part.get(..2).filter(|it| !it.starts_with('+'));
        let stays =
            |byte: u8| is_unreserved(byte) || byte.is_ascii_control() || b"/\\%".contains(&byte);
        match digits.and_then(|it| u8::from_str_radix(it, 16).ok()) {
            Some(byte) if !stays(byte) => bytes.extend([byte].into_iter().chain(part[2..].bytes())),
            _ => bytes.extend("%".bytes().chain(part.bytes())),
        }
    }
    let mut decoded = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        decoded.push_str(chunk.valid());
        decoded.extend(chunk.invalid().iter().map(|it| percent_encode_byte(*it)));
    }
    Cow::Owned(decoded)
}

/// What a normalised path is for servers that split at `%2F` or a backslash, or drop `;PARAMETERS`.
pub(crate) fn other_readings(normal: &str) -> Vec<String> {
    if !normal.contains(['%', '\\', ';']) {
        return Vec::new();
    }
    let whole = normal.replace("%3B", ";");
    let split = |path: &str| {
        path.replace("%2F", "/")
            .replace("%5C", "/")
            .replace('\\', "/")
    };
    let bare = |path: &str| {
        let names = path
            .split('/')
            .map(|it| it.split_once(';').map_or(it, |(name, _)| name));
        Vec::from_iter(names).join("/")
    };
    let mut readings = vec![
        split(&whole),
        bare(&whole),
        bare(&split(&whole)),
        split(&bare(&whole)),
    ];
    readings.extend(without_authority(&split(&whole)).map(str::to_owned));
    let readings = readings.iter().filter_map(|it| normalise(it).ok());
    readings
        .filter(|it| it != normal)
        .map(Cow::into_owned)
        .collect()
}

/// A parser of URLs takes the first name after `//` for a host.
pub(crate) fn without_authority(path: &str) -> Option<&str> {
    let rest = path.strip_prefix("//")?.trim_start_matches('/');
    Some(rest.find('/').map_or("/", |at| &rest[at..]))
}

pub(crate) fn has_dot_segment(path: &str) -> bool {
    decode_unreserved(path).is_none_or(|it| it.split('/').any(|name| matches!(name, "." | "..")))
}

/// A rewritten path with its first slash. `/files../secret` must not become `/public/../secret`.
pub(crate) fn rooted(mut new: String) -> Result<String, Refusal> {
    if !new.starts_with('/') {
        new.insert(0, '/');
    }
    (!climbs(&new)).then_some(new).ok_or(Refusal::BAD_PATH)
}

/// Another path with the query of `uri`. The path may bring parameters of its own.
pub(crate) fn replace(uri: &Uri, mut path: String) -> Result<Uri, Refusal> {
    append_query(&mut path, uri);
    Uri::try_from(path).map_err(|_| Refusal::BAD_PATH)
}

pub(crate) fn append_query(text: &mut String, uri: &Uri) {
    if let Some(query) = uri.query() {
        text.push(if text.contains('?') { '&' } else { '?' });
        text.push_str(query);
    }
}
