//! Asks a server for its readiness and its clock, without a credential.

use crate::limits::{CHECK_TIMEOUT, CLOCK_PROBE_TIMEOUT};
use reqwest::{Client, Response, Url, header, redirect};

/// The time of a server in Unix seconds, even if its certificate is not valid here.
pub(super) async fn clock(api: &str) -> Option<i64> {
    let url = Url::parse(api).ok().filter(|it| it.scheme() == "https")?;
    let name = url.origin().ascii_serialization();
    let answer = tokio::time::timeout(CLOCK_PROBE_TIMEOUT, ask(&name)).await;
    date(&answer.ok()?.ok()?)
}

/// The certificate is not verified, because a wrong clock would fail that. No credential is sent.
pub async fn ask(server: &str) -> reqwest::Result<Response> {
    #[expect(deprecated, reason = "ring has no post-quantum key exchange")]
    let _ = rustls::crypto::ring::default_provider().install_default();
    let client = Client::builder()
        .tls_danger_accept_invalid_certs(true)
        .no_proxy();
    let client = client
        .redirect(redirect::Policy::none())
        .timeout(CHECK_TIMEOUT)
        .build()?;
    client.get(format!("{server}/readyz?verbose")).send().await
}

/// The time of an answer in Unix seconds.
pub fn date(answer: &Response) -> Option<i64> {
    let text = answer.headers().get(header::DATE)?.to_str().ok()?;
    Some(
        jiff::fmt::rfc2822::parse(text)
            .ok()?
            .timestamp()
            .as_second(),
    )
}
