//! The port to programs outside the server that have a say in writes.

use async_trait::async_trait;
use bytes::Bytes;
use serde_json::Value;
use std::time::Duration;

/// One call of a webhook. An answer is used again only for an equal question.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Question {
    /// Kubernetes' `WebhookClientConfig`: `url` or `service`, and `caBundle`.
    pub client: Value,
    /// How long the call may take.
    pub timeout: Duration,
    /// The JSON to post.
    pub body: Bytes,
}

/// The body of a successful reply, or why there is none.
pub type Answer = Result<Bytes, String>;

/// Calls webhooks.
#[async_trait]
pub trait Webhooks: Send + Sync + 'static {
    /// Posts a question. Returns within the question's time-out.
    async fn ask(&self, question: &Question) -> Answer;
}

/// For parts without a network: every call fails.
#[derive(Debug, Clone, Copy)]
pub struct NoWebhooks;

#[async_trait]
impl Webhooks for NoWebhooks {
    async fn ask(&self, _question: &Question) -> Answer {
        Err("this server cannot call webhooks".into())
    }
}
