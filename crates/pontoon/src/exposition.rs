//! What a node tells those who watch over it: `/metrics`, `/livez` and `/readyz`, over plain HTTP, where an agent was told to
//! listen for them. A server, and `pontoon dev`, answer the same on their API's port.
//!
//! Nobody is asked who they are, so that nothing secret is told; and nothing can be changed here.

use crate::limits::{WATCHER_CONNECTIONS, WATCHER_HEADER_BYTES, WATCHER_PATIENCE};
use bytes::Bytes;
use http::{Method, Request, Response, StatusCode, header};
use http_body_util::Full;
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use pontoon_identity::strangers::Strangers;
use pontoon_telemetry::{Health, Metrics, health::Probe, metrics::CONTENT_TYPE};
use std::{convert::Infallible, time::Duration};
use tokio::net::TcpListener;

/// What is told.
#[derive(Debug, Clone)]
pub(crate) struct Exposition {
    pub(crate) metrics: Metrics,
    pub(crate) health: Health,
}

impl Exposition {
    /// Answers until it is dropped.
    pub(crate) async fn serve(self, listener: TcpListener) {
        let strangers = Strangers::new(WATCHER_CONNECTIONS);
        loop {
            let Ok((stream, from)) = listener.accept().await else {
                // Out of file descriptors, most likely: it passes.
                tokio::time::sleep(Duration::from_millis(50)).await;
                continue;
            };
            let (stranger, evicted) = strangers.enter(from.ip());
            let told = self.clone();
            let service = service_fn(move |request: Request<Incoming>| {
                let answer = told.answer(&request);
                async move { Ok::<_, Infallible>(answer) }
            });
            tokio::spawn(async move {
                let _stranger = stranger;
                let connection = http1::Builder::new()
                    .timer(TokioTimer::new())
                    .header_read_timeout(WATCHER_PATIENCE)
                    .max_buf_size(WATCHER_HEADER_BYTES)
                    .serve_connection(TokioIo::new(stream), service);
                let ended = tokio::select! {
                    ended = connection => ended,
                    () = evicted => return,
                };
                if let Err(error) = ended {
                    tracing::debug!(%error, "a connection for metrics ended with an error");
                }
            });
        }
    }

    fn answer<B>(&self, request: &Request<B>) -> Response<Full<Bytes>> {
        if !matches!(*request.method(), Method::GET | Method::HEAD) {
            return text(StatusCode::METHOD_NOT_ALLOWED, "only GET\n".to_owned());
        }
        let verbose = request
            .uri()
            .query()
            .is_some_and(|query| query.contains("verbose"));
        let report = |probe| {
            let report = self.health.report(probe, &[], verbose);
            let code = if report.healthy {
                StatusCode::OK
            } else {
                StatusCode::INTERNAL_SERVER_ERROR
            };
            text(code, report.text)
        };
        match request.uri().path() {
            "/metrics" => text(StatusCode::OK, self.metrics.render()),
            "/livez" => report(Probe::Live),
            "/readyz" => report(Probe::Ready),
            _ => text(
                StatusCode::NOT_FOUND,
                "there are /metrics, /livez and /readyz\n".to_owned(),
            ),
        }
    }
}

fn text(code: StatusCode, body: String) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(Bytes::from(body)));
    *response.status_mut() = code;
    let kind = header::HeaderValue::from_static(CONTENT_TYPE);
    response.headers_mut().insert(header::CONTENT_TYPE, kind);
    response
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    async fn ask(address: std::net::SocketAddr, request: &str) -> String {
        let mut stream = tokio::net::TcpStream::connect(address).await.unwrap();
        let sent = format!("{request} HTTP/1.1\r\nHost: node\r\nConnection: close\r\n\r\n");
        stream.write_all(sent.as_bytes()).await.unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.unwrap();
        answer
    }

    #[tokio::test]
    async fn a_node_tells_its_metrics_and_whether_it_is_ready() {
        let health = Health::with_ping();
        #[allow(deprecated)]
        let session = health.add_switch(Probe::Ready, "session", "no server answers");
        let exposition = Exposition {
            metrics: Metrics::install(),
            health,
        };
        metrics::counter!("pontoon_test_exposed_total").increment(1);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let serving = tokio::spawn(exposition.serve(listener));
        let metrics = ask(address, "GET /metrics").await;
        assert!(
            metrics.starts_with("HTTP/1.1 200") && metrics.contains("version=0.0.4"),
            "{metrics}"
        );
        assert!(
            metrics.contains("pontoon_test_exposed_total 1"),
            "{metrics}"
        );
        assert!(ask(address, "GET /livez").await.ends_with("\r\n\r\nok"));
        let waiting = ask(address, "GET /readyz").await;
        assert!(
            waiting.starts_with("HTTP/1.1 500") && waiting.contains("[-]session failed"),
            "{waiting}"
        );
        session.pass();
        assert!(
            ask(address, "GET /readyz")
                .await
                .starts_with("HTTP/1.1 200")
        );
        assert!(
            ask(address, "GET /secrets")
                .await
                .starts_with("HTTP/1.1 404")
        );
        assert!(
            ask(address, "POST /metrics")
                .await
                .starts_with("HTTP/1.1 405")
        );
        serving.abort();
    }
}
