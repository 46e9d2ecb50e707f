//! Posts the questions of admission and conversion, over connections that are kept for a while.

use super::{Destination, Route, trusting};
use crate::limits::{WEBHOOK_ANSWER_BYTES, WEBHOOK_CONNECTIONS_KEPT, WEBHOOK_IDLE};
use crate::server::ApiServer;
use async_trait::async_trait;
use axum::body::Body;
use http::header::{ACCEPT, CONTENT_TYPE, HOST};
use http::{Request, Response};
use http_body_util::{BodyExt as _, Limited};
use hyper::body::Incoming;
use hyper::client::conn::http1::SendRequest;
use parking_lot::Mutex;
use pontoon_objects::{Answer, Question, Webhooks};
use serde_json::Value;
use std::sync::{Arc, Weak};
use tokio_util::sync::CancellationToken;

/// The part of an error page that a message repeats.
const QUOTED_BYTES: usize = 200;

pub(crate) struct WebhookClient {
    /// The server owns the client.
    server: Weak<ApiServer>,
    idle: Arc<Mutex<Vec<Idle>>>,
}

/// A connection is used again only for the same client configuration and the same pod. So a new
/// `caBundle`, or a pod that is no longer ready, counts at once.
struct Idle {
    client: Value,
    route: Route,
    sender: SendRequest<Body>,
    /// Cancelled when it is taken, when it has waited too long, and when the server stops.
    over: CancellationToken,
}

#[async_trait]
impl Webhooks for WebhookClient {
    async fn ask(&self, question: &Question) -> Answer {
        let server = self.server.upgrade().ok_or("the server is stopping")?;
        let mut destination = Destination::of(&question.client)?;
        destination.path += &format!("?timeout={}s", question.timeout.as_secs());
        let call =
            tokio::time::timeout(question.timeout, self.call(&server, &destination, question));
        // Clients of Kubernetes look for these words.
        let answer = call
            .await
            .unwrap_or_else(|_| Err("context deadline exceeded".to_owned()));
        answer.map_err(|error| {
            tracing::warn!(%destination, %error, "a webhook call failed");
            format!("Post \"{destination}\": {error}")
        })
    }
}

impl WebhookClient {
    pub(crate) fn new(server: Weak<ApiServer>) -> Self {
        Self {
            server,
            idle: Arc::default(),
        }
    }

    async fn call(
        &self,
        server: &ApiServer,
        destination: &Destination,
        question: &Question,
    ) -> Answer {
        let (route, client) = (destination.route(server)?, &question.client);
        // The other side may just have closed a kept connection. Webhooks can be asked twice.
        let (response, sender) = if let Some(kept) = self.take(client, &route)
            && let Ok(answered) = post(kept, destination, question).await
        {
            answered
        } else {
            let tls = trusting(client["caBundle"].as_str().unwrap_or(""))?.with_no_client_auth();
            let sender = destination.connect(server, &route, Arc::new(tls)).await?;
            post(sender, destination, question).await?
        };
        let (status, most) = (
            response.status(),
            WEBHOOK_ANSWER_BYTES + 2 * question.body.len(),
        );
        let body = Limited::new(response.into_body(), most).collect().await;
        let body = body
            .map_err(|error| format!("cannot read its answer: {error}"))?
            .to_bytes();
        self.keep(Idle {
            client: client.clone(),
            route,
            sender,
            over: server.stopping.child_token(),
        });
        if !status.is_success() {
            let start = String::from_utf8_lossy(&body[..body.len().min(QUOTED_BYTES)]);
            return Err(format!("it answered {status}: {:?}", start.trim()));
        }
        Ok(body)
    }

    fn take(&self, client: &Value, route: &Route) -> Option<SendRequest<Body>> {
        let mut idle = self.idle.lock();
        let found = idle
            .iter()
            .rposition(|kept| kept.route == *route && kept.client == *client)?;
        let kept = idle.remove(found);
        kept.over.cancel();
        Some(kept.sender)
    }

    fn keep(&self, connection: Idle) {
        let (over, shared) = (connection.over.clone(), self.idle.clone());
        let mut idle = self.idle.lock();
        if idle.len() >= WEBHOOK_CONNECTIONS_KEPT {
            idle.remove(0).over.cancel();
        }
        idle.push(connection);
        tokio::spawn(async move {
            over.run_until_cancelled(tokio::time::sleep(WEBHOOK_IDLE))
                .await;
            over.cancel();
            shared.lock().retain(|kept| !kept.over.is_cancelled());
        });
    }
}

async fn post(
    mut sender: SendRequest<Body>,
    destination: &Destination,
    question: &Question,
) -> Result<(Response<Incoming>, SendRequest<Body>), String> {
    let request = Request::post(&destination.path)
        .header(HOST, destination.authority())
        .header(CONTENT_TYPE, "application/json")
        .header(ACCEPT, "application/json")
        .body(Body::from(question.body.clone()))
        .map_err(|error| error.to_string())?;
    sender.ready().await.map_err(|error| error.to_string())?;
    let response = sender
        .send_request(request)
        .await
        .map_err(|error| error.to_string())?;
    Ok((response, sender))
}
