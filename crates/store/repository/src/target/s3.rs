//! A target in S3. It speaks only to the endpoint that was given, and follows no redirect.

#[cfg(test)]
mod tests;

use super::{Depth, Listing, Objects, S3Access, is_path, join};
use crate::StoreError;
use crate::limits::{
    FILE_BYTES, S3_PAGES_COUNT, S3_RETRY_PAUSES, S3_SIGNATURE_LIFE, S3_SILENCE,
    S3_SLOWEST_BYTES_PER_SECOND,
};
use base64::Engine as _;
use bytes::Bytes;
use md5::{Digest as _, Md5};
use pontoon_trust::Trust;
use reqwest::{Client, RequestBuilder, StatusCode, Url, header};
use rusty_s3::actions::ListObjectsV2;
use rusty_s3::{Bucket, Credentials, S3Action, UrlStyle};
use std::ops::Range;
use std::sync::{LazyLock, mpsc};
use std::time::{Duration, Instant};
use tokio::runtime::Runtime;
use tokio::time::timeout;

/// Callers are threads of any kind, also those of `rustic_core`. So requests have their own runtime.
static RUNTIME: LazyLock<std::io::Result<Runtime>> = LazyLock::new(|| {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    (builder.worker_threads(1).thread_name("s3").enable_all()).build()
});

pub(super) struct S3 {
    client: Client,
    bucket: Bucket,
    credentials: Credentials,
    prefix: String,
    silence: Duration,
    pauses: &'static [Duration],
}

struct Answer {
    status: StatusCode,
    content_range: String,
    body: Bytes,
}

/// The endpoint with its scheme.
pub(super) fn endpoint(access: &S3Access) -> String {
    let given = access.endpoint.as_deref().unwrap_or_default();
    match given.trim().trim_end_matches('/') {
        given if given.contains("://") => given.to_owned(),
        given => format!("https://{given}"),
    }
}

/// Checks the settings, and gives the bucket and the prefix of `BUCKET[/PREFIX]`.
pub(super) fn bucket(place: &str, access: &S3Access) -> Result<(Bucket, String), String> {
    if !is_path(place) {
        return Err("a bucket and a prefix have only letters, digits and `-_./`".to_owned());
    }
    let is_bare =
        |url: &Url| url.username().is_empty() && url.password().is_none() && url.query().is_none();
    let wrong = "S3 needs an endpoint such as https://s3.eu-west-1.amazonaws.com, without credentials in it";
    let url = (Url::parse(&endpoint(access)).ok().filter(is_bare)).ok_or(wrong)?;
    if access.access_key_id.trim().is_empty() || access.secret_access_key.trim().is_empty() {
        return Err("S3 needs an access key id and a secret access key".to_owned());
    }
    authorities(access)?;
    let in_name = || {
        let host = url.host_str()?.strip_prefix("s3.")?;
        host.strip_suffix(".amazonaws.com")?.rsplit('.').next()
    };
    let region = access.region.as_deref().or_else(in_name);
    let region = region.unwrap_or("us-east-1").trim().to_owned();
    let (name, prefix) = place.split_once('/').unwrap_or((place, ""));
    let bucket = Bucket::new(url, UrlStyle::Path, name.to_owned(), region).map_err(|_| wrong)?;
    Ok((bucket, prefix.to_owned()))
}

fn authorities(access: &S3Access) -> Result<Option<Trust>, String> {
    let pem = access.ca_pem.as_ref();
    let trust = pem.map(|pem| Trust::from_pem(pem.trim_start_matches('\u{feff}').as_bytes()));
    (trust.transpose()).map_err(|error| format!("the authority for S3 cannot be used: {error}"))
}

impl S3 {
    pub(super) fn new(place: &str, access: &S3Access) -> Result<Self, String> {
        let (bucket, prefix) = bucket(place, access)?;
        let trust = authorities(access)?
            .into_iter()
            .fold(Trust::system(), Trust::or);
        let mut client = Client::builder()
            .user_agent(concat!("pontoon/", env!("CARGO_PKG_VERSION")))
            .redirect(reqwest::redirect::Policy::none())
            .connect_timeout(S3_SILENCE / 3)
            .tls_backend_preconfigured(trust.tls().with_no_client_auth());
        let host = bucket.base_url().host_str();
        if matches!(host, Some("localhost" | "127.0.0.1" | "[::1]")) {
            client = client.no_proxy();
        }
        let (id, secret) = (access.access_key_id.trim(), access.secret_access_key.trim());
        let token = access.session_token.as_deref().unwrap_or_default().trim();
        Ok(Self {
            client: client.build().map_err(causes)?,
            bucket,
            credentials: Credentials::new_with_token(id, secret, token),
            prefix,
            silence: S3_SILENCE,
            pauses: &S3_RETRY_PAUSES,
        })
    }

    fn upload(&self, key: &str, body: &Bytes, condition: Option<(&str, &str)>) -> RequestBuilder {
        // Of all checksums, only this one is checked by every server.
        let digest = base64::engine::general_purpose::STANDARD.encode(Md5::digest(body));
        let headers = condition.into_iter().chain([("content-md5", &*digest)]);
        let mut action = self.bucket.put_object(Some(&self.credentials), key);
        for (name, value) in headers.clone() {
            action.headers_mut().insert(name, value);
        }
        let request = self.client.put(action.sign(S3_SIGNATURE_LIFE));
        headers.fold(request.body(body.clone()), |it, (name, value)| {
            it.header(name, value)
        })
    }

    /// Sends a request until `judge` accepts a successful answer, or a refusal is final.
    fn ask<T>(
        &self,
        (verb, key): (&str, &str),
        upload_bytes: usize,
        request: impl Fn() -> RequestBuilder,
        judge: impl Fn(Answer) -> Result<T, String>,
    ) -> Result<T, StoreError> {
        let (began, mut pauses) = (Instant::now(), self.pauses.iter());
        let text = |why: String| format!("{}{key} cannot be {verb}: {why}", self.bucket.base_url());
        loop {
            let why = match self.exchange(request(), upload_bytes as u64) {
                Ok(answer) if answer.status.is_success() => match judge(answer) {
                    Ok(value) => return Ok(value),
                    Err(why) => why,
                },
                Ok(answer) => match refusal(&answer) {
                    (Some(last), why) => return Err(last(text(why))),
                    (None, why) => why,
                },
                Err(why) => why,
            };
            match pauses.next().filter(|_| began.elapsed() < self.silence) {
                Some(pause) => std::thread::sleep(*pause),
                None => return Err(StoreError::Unavailable(text(why))),
            }
        }
    }

    fn exchange(&self, request: RequestBuilder, upload_bytes: u64) -> Result<Answer, String> {
        let runtime = RUNTIME.as_ref().map_err(ToString::to_string)?;
        let ((sender, answer), silence) = (mpsc::sync_channel(1), self.silence);
        runtime.spawn(async move {
            let _ = sender.send(receive(request, upload_bytes, silence).await);
        });
        answer.recv().map_err(|error| error.to_string())?
    }
}

async fn receive(request: RequestBuilder, sent: u64, silence: Duration) -> Result<Answer, String> {
    let allowed = |bytes: u64| silence + Duration::from_secs(bytes / S3_SLOWEST_BYTES_PER_SECOND);
    let late = |_| "the server does not answer in time".to_owned();
    let response = timeout(allowed(sent), request.send()).await.map_err(late)?;
    let (mut response, began) = (response.map_err(causes)?, Instant::now());
    let mut body = Vec::with_capacity(response.content_length().unwrap_or(0).min(FILE_BYTES) as _);
    while let Some(chunk) =
        (timeout(silence, response.chunk()).await.map_err(late)?).map_err(causes)?
    {
        body.extend_from_slice(&chunk);
        if body.len() as u64 > FILE_BYTES {
            return Err("the answer is too long".to_owned());
        }
        if began.elapsed() > allowed(body.len() as u64) {
            return Err("the server answers too slowly".to_owned());
        }
    }
    let content_range = response.headers().get(header::CONTENT_RANGE);
    let content_range = content_range.and_then(|it| it.to_str().ok());
    Ok(Answer {
        status: response.status(),
        content_range: content_range.unwrap_or_default().to_owned(),
        body: body.into(),
    })
}

/// The innermost cause. The URL stays out, because it holds a signature and the session's token.
fn causes(error: reqwest::Error) -> String {
    let error = error.without_url();
    let mut cause: &dyn std::error::Error = &error;
    while let Some(inner) = cause.source() {
        cause = inner;
    }
    cause.to_string()
}

type Final = fn(String) -> StoreError;

/// What an error means, and its kind unless another attempt may succeed. The server's own message
/// stays out, because some repeat the request in it.
fn refusal(answer: &Answer) -> (Option<Final>, String) {
    let (status, body) = (answer.status, String::from_utf8_lossy(&answer.body));
    let code = (body.split_once("<Code>"))
        .and_then(|(_, rest)| rest.split_once("</Code>"))
        .map(|(code, _)| code)
        .filter(|code| code.len() < 64 && is_path(code))
        .unwrap_or_default();
    let (kind, meaning): (Option<Final>, _) = match (status.as_u16(), code) {
        (404, "NoSuchKey") => (Some(StoreError::NotFound), "it does not exist"),
        (_, "NoSuchBucket") => (Some(StoreError::Denied), "the bucket does not exist"),
        (507, _) | (_, "QuotaExceeded" | "XMinioAdminBucketQuotaExceeded") => {
            (Some(StoreError::Full), "there is no room")
        }
        (_, "RequestTimeTooSkewed") => (Some(StoreError::Denied), "the clocks differ too much"),
        (300..=399, _) | (_, "AuthorizationQueryParametersError") => (
            Some(StoreError::Denied),
            "check the endpoint and the region",
        ),
        (401 | 403, _) | (_, "ExpiredToken" | "InvalidToken") => (
            Some(StoreError::Denied),
            "access is denied; check the keys, their rights and the clock",
        ),
        (408 | 429 | 500.., _) | (_, "RequestTimeout" | "BadDigest") => (None, "the server fails"),
        (412, _) => (Some(StoreError::Denied), "it exists already"),
        (416, _) => (Some(StoreError::Unavailable), "it is too short"),
        _ => (Some(StoreError::Unavailable), "the server refuses"),
    };
    let detail = format!("{} {code}", status.as_u16());
    (kind, format!("{meaning} ({})", detail.trim_end()))
}

impl Objects for S3 {
    fn list(&self, directory: &str, depth: Depth) -> Result<Listing, StoreError> {
        let prefix = match join(&self.prefix, directory).trim_end_matches('/') {
            "" => String::new(),
            path => format!("{path}/"),
        };
        let mut action = self.bucket.list_objects_v2(Some(&self.credentials));
        action.with_prefix(prefix.as_str());
        if depth == Depth::Children {
            action.with_delimiter("/");
        }
        let (mut listing, mut tokens) = (Listing::default(), std::collections::HashSet::new());
        let below = |key: &str| Some(key.strip_prefix(&prefix)?.trim_end_matches('/').to_owned());
        while tokens.len() < S3_PAGES_COUNT {
            let request = || self.client.get(action.sign(S3_SIGNATURE_LIFE));
            let page = self.ask(("listed", &prefix), 0, request, |answer| {
                ListObjectsV2::parse_response(&String::from_utf8_lossy(&answer.body))
                    .map_err(|_| "the answer is not a listing of S3".to_owned())
            })?;
            let (files, directories) = (page.contents.iter(), page.common_prefixes.iter());
            (listing.files).extend(files.filter_map(|it| Some((below(&it.key)?, it.size?))));
            (listing.directories).extend(directories.filter_map(|it| below(&it.prefix)));
            match page.next_continuation_token {
                None => return Ok(listing),
                Some(token) if tokens.insert(token.clone()) => {
                    action.with_continuation_token(token)
                }
                Some(_) => break,
            }
        }
        let text = format!(
            "the listing of {}{prefix} does not end",
            self.bucket.base_url()
        );
        Err(StoreError::Unavailable(text))
    }

    fn get(&self, path: &str, range: Option<Range<u64>>) -> Result<Bytes, StoreError> {
        let key = join(&self.prefix, path);
        let action = self.bucket.get_object(Some(&self.credentials), &key);
        let bounds = (range.as_ref()).map(|range| format!("{}-{}", range.start, range.end - 1));
        let request = || {
            let request = self.client.get(action.sign(S3_SIGNATURE_LIFE));
            match &bounds {
                Some(bounds) => request.header(header::RANGE, format!("bytes={bounds}")),
                None => request,
            }
        };
        self.ask(("read", &key), 0, request, |answer| {
            let is_right = match range.as_ref().zip(bounds.as_ref()) {
                None => answer.status == StatusCode::OK,
                Some((range, bounds)) => {
                    answer
                        .content_range
                        .starts_with(&format!("bytes {bounds}/"))
                        && answer.body.len() as u64 == range.end - range.start
                }
            };
            let wrong = || "the server gives other bytes than were asked for".to_owned();
            is_right.then_some(answer.body).ok_or_else(wrong)
        })
    }

    fn put(&self, path: &str, contents: Bytes) -> Result<(), StoreError> {
        let key = join(&self.prefix, path);
        let request = || self.upload(&key, &contents, None);
        self.ask(("written", &key), contents.len(), request, |_| Ok(()))
    }

    fn put_new(&self, path: &str, contents: Bytes) -> Result<(), StoreError> {
        let key = join(&self.prefix, path);
        let request = || self.upload(&key, &contents, Some(("if-none-match", "*")));
        let first = self.exchange(request(), contents.len() as u64);
        match first.map(|answer| answer.status.as_u16()) {
            Ok(200..300) => return Ok(()),
            // The server has no conditional writes.
            Ok(400 | 501) => return self.put(path, contents),
            _ => {}
        }
        match self.ask(("written", &key), contents.len(), request, |_| Ok(())) {
            // An attempt whose answer was lost has made the file.
            Err(_) if self.get(path, None).is_ok_and(|it| it == contents) => Ok(()),
            outcome => outcome,
        }
    }

    fn delete(&self, path: &str) -> Result<(), StoreError> {
        let key = join(&self.prefix, path);
        let action = self.bucket.delete_object(Some(&self.credentials), &key);
        let request = || self.client.delete(action.sign(S3_SIGNATURE_LIFE));
        match self.ask(("removed", &key), 0, request, |_| Ok(())) {
            Err(StoreError::NotFound(_)) => Ok(()),
            outcome => outcome,
        }
    }
}
