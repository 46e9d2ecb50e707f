//! What a server says besides the thing that was asked for: why it refuses, how long to wait, and
//! where to ask instead.

use bytes::BytesMut;
use reqwest::header::{DATE, HeaderMap, LOCATION, RETRY_AFTER};
use reqwest::{Response, Url};
use serde_json::Value;
use std::fmt;
use std::time::{Duration, SystemTime};
use tokio::time::timeout;

use crate::limits::{REASON_BYTES, REASON_CHARS, REASON_TIME};

/// The words of a server or a program: one short line that is safe to print. It may be empty.
/// `Display` puts a colon before it, so that it continues a message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reason(String);

impl Reason {
    pub fn new(text: &str) -> Self {
        // These turn the direction of text, or are invisible.
        let misleads = |c: char| matches!(c, '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        let words = text.split(|c: char| c.is_whitespace() || c.is_control() || misleads(c));
        let mut line: String = Vec::from_iter(words.filter(|word| !word.is_empty())).join(" ");
        if let Some((end, _)) = line.char_indices().nth(REASON_CHARS) {
            line.replace_range(end.., "...");
        }
        Self(line)
    }

    /// Reads the beginning of the body of a refusal.
    pub async fn read(mut response: Response) -> Self {
        let mut body = BytesMut::new();
        let reading = async {
            while body.len() < REASON_BYTES
                && let Ok(Some(piece)) = response.chunk().await
            {
                body.extend_from_slice(&piece);
            }
        };
        // The status is known, so a body that hangs is no further error.
        let _ = timeout(REASON_TIME, reading).await;
        body.truncate(REASON_BYTES);
        Self::of_body(&body)
    }

    /// Registries send JSON, object stores XML, and proxies HTML or plain text.
    fn of_body(body: &[u8]) -> Self {
        if let Ok(json @ Value::Object(_)) = serde_json::from_slice(body) {
            return Self::new(&of_json(&json));
        }
        let text = String::from_utf8_lossy(body);
        if !text.trim_start().starts_with('<') {
            return Self::new(&text);
        }
        let inside = |tag: &str| Some(text.split_once(tag)?.1.split_once('<')?.0);
        let found = inside("<Message>").or_else(|| inside("<title>"));
        Self::new(found.unwrap_or_default())
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.is_empty() {
            true => Ok(()),
            false => write!(f, ": {}", self.0),
        }
    }
}

/// The errors of the distribution specification, or the one message of a token server.
fn of_json(json: &Value) -> String {
    let first = |object: &Value, fields: &[&str]| {
        let mut texts = fields.iter().filter_map(|field| object[field].as_str());
        texts.find(|text| !text.is_empty()).map(str::to_owned)
    };
    let one = |error: &Value| {
        let message: String = first(error, &["message", "code"])?;
        Some(match first(error, &["detail"]) {
            Some(detail) if !message.contains(&detail) => format!("{message} ({detail})"),
            _ => message,
        })
    };
    match json["errors"].as_array() {
        Some(errors) => Vec::from_iter(errors.iter().filter_map(one)).join("; "),
        None => {
            let fields = ["details", "error_description", "message", "error"];
            first(json, &fields).unwrap_or_default()
        }
    }
}

/// The wait that `Retry-After` asks for (RFC 9110, 10.2.3). A date is compared with the server's
/// own `Date`, because the clocks may differ.
pub fn retry_after(headers: &HeaderMap, now: SystemTime) -> Option<Duration> {
    let text = |name| Some(headers.get(name)?.to_str().ok()?.trim());
    let asked: &str = text(RETRY_AFTER).filter(|text| !text.is_empty())?;
    if asked.bytes().all(|byte| byte.is_ascii_digit()) {
        return Some(Duration::from_secs(asked.parse().unwrap_or(u64::MAX)));
    }
    let until: SystemTime = httpdate::parse_http_date(asked).ok()?;
    let sent = text(DATE).and_then(|date| httpdate::parse_http_date(date).ok());
    let wait = until.duration_since(sent.unwrap_or(now));
    Some(wait.unwrap_or_default())
}

/// Where a redirect leads.
pub fn redirect(response: &Response) -> Option<Url> {
    matches!(response.status().as_u16(), 301..=303 | 307 | 308).then_some(())?;
    let location = std::str::from_utf8(response.headers().get(LOCATION)?.as_bytes());
    response.url().join(location.ok()?).ok()
}

/// The host of an address with its port. The rest of an address can have secrets.
pub fn host(url: &Url) -> String {
    let name: &str = url.host_str().unwrap_or_default();
    match url.port() {
        Some(port) => format!("{name}:{port}"),
        None => name.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reason_is_found_in_each_form_and_is_one_short_line() {
        for (body, expected) in [
            (
                r#"{"errors": [{"code": "DENIED", "message": "no", "detail": "quota"},
                    {"code": "UNKNOWN", "detail": {"a": 1}}]}"#,
                "no (quota); UNKNOWN",
            ),
            (r#"{"details": "wrong password"}"#, "wrong password"),
            (r#"{"token": "secret"}"#, ""),
            ("<Error><Message>expired</Message></Error>", "expired"),
            ("<html><title>Blocked</title><body>x</body>", "Blocked"),
            ("<html>", ""),
            ("a\r\n\u{1b}[2Jb\u{202e}c\0\u{9b}", "a [2Jb c"),
        ] {
            assert_eq!(Reason::of_body(body.as_bytes()).0, expected);
        }
        let long = Reason::new(&"ä".repeat(10_000));
        assert_eq!(long.0.chars().count(), REASON_CHARS + 3);
    }

    #[test]
    fn a_wait_is_seconds_or_a_date() {
        let now = httpdate::parse_http_date("Wed, 21 Oct 2026 07:28:00 GMT").expect("a date");
        let wait = |asked: &str, date: &str| {
            let mut headers = HeaderMap::new();
            headers.insert(RETRY_AFTER, asked.parse().expect("a value"));
            headers.insert(DATE, date.parse().expect("a value"));
            retry_after(&headers, now).map(|wait| wait.as_secs())
        };
        let soon = "Wed, 21 Oct 2026 07:28:30 GMT";
        assert_eq!(wait("2", ""), Some(2));
        assert_eq!(wait(&"9".repeat(30), ""), Some(u64::MAX));
        assert_eq!(wait(soon, ""), Some(30));
        assert_eq!(wait(soon, "Wed, 21 Oct 2026 07:28:25 GMT"), Some(5));
        assert_eq!(wait("Sun Nov  6 08:49:37 1994", ""), Some(0));
        for nonsense in ["", "-1", "soon"] {
            assert_eq!(wait(nonsense, ""), None);
        }
    }
}
