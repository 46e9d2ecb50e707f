//! The settings of alerts, and the request that carries one.

use crate::limits::{ALERT_AFTER, ALERT_CHARS, ALERT_MESSAGE_BYTES, ALERT_TIMEOUT};
use anyhow::{Context as _, anyhow, bail, ensure};
use http::header::{AUTHORIZATION, CONTENT_TYPE, HeaderMap};
use k8s_openapi::api::core::v1::Secret;
use pontoon_diagnosis::{alerts::Key, internal::Finding};
use pontoon_trust::{Trust, offering_http};
use reqwest::{Client, Url, redirect};
use serde_json::{Value, json};
use std::time::Duration;

pub(super) struct Webhook {
    /// It often holds a token, so no error names it.
    url: Url,
    client: Client,
    /// How long a fault, or its end, must last.
    pub(super) after: Duration,
    /// Of the Secret.
    pub(super) version: String,
}

pub(super) struct Message<'a> {
    pub(super) status: &'static str,
    pub(super) about: Option<&'a Key>,
    /// The cause of an alert that fires.
    pub(super) finding: Option<&'a Finding>,
    pub(super) text: String,
}

impl Webhook {
    pub(super) fn read(secret: Value) -> anyhow::Result<Self> {
        let secret: Secret = serde_json::from_value(secret)?;
        let (mut url, mut after) = (None, ALERT_AFTER);
        let (mut headers, mut trust) = (HeaderMap::new(), Trust::system());
        for (key, bytes) in secret.data.iter().flatten() {
            let text = pontoon_api::text::read(&bytes.0).map_err(|why| anyhow!("{key}: {why}"))?;
            let text = text.trim();
            match key.as_str() {
                "url" => url = Url::parse(text).ok(),
                "after" => {
                    after = pontoon_cli::globals::duration(text)
                        .map_err(|why| anyhow!("after: {why}"))?
                }
                "authorization" => {
                    let value = text.parse().context("authorization must be one line")?;
                    headers.insert(AUTHORIZATION, value);
                }
                "ca.crt" => {
                    trust =
                        Trust::from_pem(text.as_bytes()).context("ca.crt holds no certificate")?
                }
                _ => bail!("its key {key:?} is none of url, after, authorization and ca.crt"),
            }
        }
        let url = url.filter(|url| ["http", "https"].contains(&url.scheme()));
        let url =
            url.context("its key url must hold an address that begins with https:// or http://")?;
        let client = Client::builder()
            .user_agent(concat!("pontoon/", env!("CARGO_PKG_VERSION")))
            .timeout(ALERT_TIMEOUT)
            .redirect(redirect::Policy::none())
            .default_headers(headers)
            .tls_backend_preconfigured(offering_http(trust.tls().with_no_client_auth()));
        // Without root, the server has a network of its own.
        let client = pontoon_images::route::follow(client).build()?;
        let version = secret.metadata.resource_version.unwrap_or_default();
        Ok(Self {
            url,
            client,
            after,
            version,
        })
    }

    pub(super) async fn send(&self, message: Message<'_>) -> anyhow::Result<()> {
        let request = self
            .client
            .post(self.url.clone())
            .header(CONTENT_TYPE, "application/json");
        let answer = request.body(message.body().to_string()).send().await;
        let answer = answer.map_err(|error| {
            let error = anyhow!(error.without_url());
            anyhow!("the webhook is not reached: {}", error.root_cause())
        })?;
        let status = answer.status();
        ensure!(status.is_success(), "the webhook answers {status}");
        Ok(())
    }
}

impl Message<'_> {
    fn body(&self) -> Value {
        let message = self.text[..self.text.floor_char_boundary(ALERT_MESSAGE_BYTES)].trim_end();
        // A finding quotes logs. In a code block, chats make no links or mentions of them.
        let quoted: String = message
            .replace('`', "'")
            .chars()
            .take(ALERT_CHARS)
            .collect();
        let quoted = quoted
            .replace('&', "&amp;")
            .replace('<', "&lt;")
            .replace('>', "&gt;");
        json!({
            "status": self.status,
            "object": self.about,
            "code": self.finding.map(|it| it.state.code()),
            "message": message,
            "text": format!("Pontoon, {}:\n```\n{quoted}\n```", self.status),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_of_a_log_cannot_call_a_channel() {
        let text = "``` <!channel>".to_owned();
        let body = Message {
            status: "firing",
            about: None,
            finding: None,
            text,
        }
        .body();
        assert_eq!(
            body["text"],
            "Pontoon, firing:\n```\n''' &lt;!channel&gt;\n```"
        );
        assert_eq!(body["message"], "``` <!channel>");
    }

    #[test]
    fn a_wrong_setting_is_named() {
        for (key, complaint) in [
            ("URL", "\"URL\" is none of"),
            ("url", "https://"),
            ("after", "not a duration"),
        ] {
            let refusal = Webhook::read(json!({"data": {key: "c29vbg=="}})).err();
            assert!(
                refusal.is_some_and(|it| it.to_string().contains(complaint)),
                "{key}"
            );
        }
    }
}
