//! What the errors of providers mean, and their words in a form that is safe to show. Pure.

use super::address::is_region;
use crate::limits::{S3_MESSAGE_BYTES, S3_OPAQUE_BYTES, S3_SHORTEST_SECRET_BYTES};
use std::error::Error;

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum Kind {
    #[error("the server cannot be reached")]
    Unreachable,
    #[error("the server fails")]
    Outage,
    #[error("the server gives a wrong answer")]
    WrongAnswer,
    #[error("it does not exist")]
    NoKey,
    #[error("it is too short")]
    TooShort,
    #[error("it exists already")]
    Exists,
    #[error("the bucket does not exist")]
    NoBucket,
    #[error("the target is full")]
    Full,
    #[error("the environment gives no credentials")]
    NoCredentials,
    #[error(
        "the credentials have expired; run `pontoon backup target` with new ones, or with --from-server-environment"
    )]
    Expired,
    #[error("the keys are wrong or have expired")]
    WrongKeys,
    #[error("access is denied")]
    Forbidden,
    #[error("the bucket forbids deletion")]
    Locked,
    #[error("the clocks differ too much")]
    WrongClock,
    #[error("check --endpoint and --region")]
    WrongRegion,
    #[error("the server needs --address-style virtual")]
    WrongStyle,
    #[error("the server refuses")]
    Refused,
}

/// Why one request failed.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{kind} ({detail})")]
pub(super) struct Failure {
    pub(super) kind: Kind,
    pub(super) detail: String,
    /// The bucket's, if the server named it.
    pub(super) region: Option<String>,
}

impl Failure {
    pub(super) fn new(kind: Kind, detail: &str) -> Self {
        Self {
            kind,
            detail: printable(detail),
            region: None,
        }
    }

    /// Only the innermost cause is told. The others hold the URL, which can have a token.
    pub(super) fn caused_by(kind: Kind, mut cause: &(dyn Error + 'static)) -> Self {
        while let Some(inner) = cause.source() {
            cause = inner;
        }
        let own = cause.downcast_ref::<Self>().cloned();
        own.unwrap_or_else(|| Self::new(kind, &cause.to_string()))
    }

    /// `region` is from the answer's header. Some servers repeat the request with its `secrets`.
    pub(super) fn of_answer(
        status: u16,
        region: Option<&str>,
        body: &str,
        secrets: &[&str],
    ) -> Self {
        let text = |name| element(body, name).unwrap_or_default();
        let message = match body.contains('<') {
            // Google gives the reason in `Details`.
            true => unescaped(&format!("{} {}", text("Message"), text("Details"))),
            false => body.to_owned(),
        };
        let (code, message) = (text("Code"), message.trim());
        let mut detail = format!("{status} {code}").trim_end().to_owned();
        if !message.is_empty() {
            detail = format!("{detail}: {message}");
        }
        for secret in secrets {
            if secret.len() >= S3_SHORTEST_SECRET_BYTES {
                detail = detail.replace(*secret, "...");
            }
        }
        let expected = message.split_once("expecting '");
        let expected = expected.and_then(|(_, rest)| rest.split('\'').next());
        let mut regions = [region, element(body, "Region"), expected]
            .into_iter()
            .flatten();
        Self {
            region: regions.find(|it| is_region(it)).map(str::to_owned),
            ..Self::new(kind(status, code, message), &detail)
        }
    }

    /// Whether the same request may succeed in a moment.
    pub(super) const fn may_pass(&self) -> bool {
        matches!(
            self.kind,
            Kind::Unreachable | Kind::Outage | Kind::WrongAnswer
        )
    }
}

impl From<object_store::Error> for Failure {
    fn from(error: object_store::Error) -> Self {
        Self::caused_by(Kind::WrongAnswer, &error)
    }
}

fn kind(status: u16, code: &str, message: &str) -> Kind {
    // The caps of B2 and the locks of MinIO have no codes of their own.
    let words = format!("{code} {message}").to_lowercase().replace('_', " ");
    let says = |phrase: &str| words.contains(phrase);
    match (status, code) {
        (408 | 429, _) => Kind::Outage,
        (404, "NoSuchKey") => Kind::NoKey,
        (_, "NoSuchBucket") => Kind::NoBucket,
        (507, _) | (_, "QuotaExceeded" | "XMinioAdminBucketQuotaExceeded") => Kind::Full,
        _ if says("cap exceeded") && (says("download") || says("transaction")) => Kind::Refused,
        _ if says("cap exceeded") => Kind::Full,
        (_, "RequestTimeTooSkewed") => Kind::WrongClock,
        (_, "ExpiredToken" | "TokenRefreshRequired") => Kind::Expired,
        (401, _)
        | (_, "InvalidAccessKeyId" | "SignatureDoesNotMatch" | "InvalidToken" | "InvalidTokenId") => {
            Kind::WrongKeys
        }
        (_, "VirtualHostDomainRequired" | "SecondLevelDomainForbidden") => Kind::WrongStyle,
        (304 | 412, _) => Kind::Exists,
        (300..=399, _) | (_, "AuthorizationHeaderMalformed") => Kind::WrongRegion,
        // R2 documents 403 for a lock, and also answers 409.
        (403 | 405, _) | (_, "ObjectLocked" | "ObjectLockedByBucketPolicy") => Kind::Forbidden,
        (400, _) if says("worm protected") => Kind::Forbidden,
        (416, _) => Kind::TooShort,
        (501, _) => Kind::Refused,
        // 409 is a conflict with another request for the same key.
        (409 | 500.., _)
        | (_, "RequestTimeout" | "BadDigest" | "IncompleteBody" | "ClientDisconnect") => {
            Kind::Outage
        }
        // A reverse proxy says so while its S3 server restarts.
        (404, "") => Kind::WrongAnswer,
        _ => Kind::Refused,
    }
}

/// The text of the first element with this name.
pub(super) fn element<'a>(xml: &'a str, name: &str) -> Option<&'a str> {
    let (_, rest) = xml.split_once(&format!("<{name}>"))?;
    Some(rest.split_once("</")?.0.trim())
}

fn unescaped(text: &str) -> String {
    let entities = [
        ("&#39;", "'"),
        ("&apos;", "'"),
        ("&#34;", "\""),
        ("&quot;", "\""),
        ("&lt;", "<"),
        ("&gt;", ">"),
        ("&amp;", "&"),
    ];
    (entities.into_iter()).fold(text.to_owned(), |text, (from, to)| text.replace(from, to))
}

/// One short line, without the words that look like a signature or a token.
fn printable(text: &str) -> String {
    let is_opaque = |word: &str| {
        let mut runs = word.split(|it: char| !it.is_ascii_alphanumeric() && !"%+".contains(it));
        runs.any(|run| run.len() >= S3_OPAQUE_BYTES)
    };
    let text = text.replace(char::is_control, " ");
    let words = (text.split_whitespace()).map(|it| if is_opaque(it) { "..." } else { it });
    let mut line = words.collect::<Vec<_>>().join(" ");
    line.truncate(line.floor_char_boundary(S3_MESSAGE_BYTES));
    line
}
