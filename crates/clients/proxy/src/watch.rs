//! A watch that outlives the server it began at.

use crate::body::{self, BoxError, Outgoing};
use crate::forward::{Forwarder, Repeated, Tries};
use crate::limits::EVENT_BYTES;
use crate::request::{pairs, with};
use crate::resume::{Resume, Verdict};
use bytes::{Bytes, BytesMut};
use http::{Response, StatusCode, header};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// How a piece of a watch ended.
enum Broken {
    /// Its server is gone or going: another may go on.
    Left,
    /// The client was told the last event.
    Over,
}

/// A watch being passed on.
struct Watching {
    asked: Repeated,
    resume: Resume,
    /// When the client wants it to end.
    until: Option<Instant>,
}

impl Watching {
    fn new(mut asked: Repeated) -> Self {
        let value = |name: &str| {
            let mut found = pairs(&asked.query).filter(|(key, _)| *key == name);
            found.next().map(|(_, value)| value.to_owned())
        };
        let flag = |name: &str| value(name).is_some_and(|value| !matches!(&*value, "0" | "false"));
        let number = |name: &str| value(name).and_then(|value| value.parse::<u64>().ok());
        // Zero, and a streaming list, begin with the present objects.
        let start =
            number("resourceVersion").filter(|start| *start > 0 && !flag("sendInitialEvents"));
        let mut resume = Resume::new(start, flag("allowWatchBookmarks"));
        // As kubectl watches an object by its name: without a revision to begin behind.
        let named = value("fieldSelector").is_some_and(|selector| {
            let selector = selector.replace("%3D", "=").replace("%2C", ",");
            selector.starts_with("metadata.name=") && !selector.contains(',')
        });
        if named && asked.path.contains("/namespaces/") {
            resume = resume.of_one();
        }
        let until = number("timeoutSeconds")
            .filter(|seconds| *seconds > 0)
            .map(|seconds| Instant::now() + Duration::from_secs(seconds));
        // Bookmarks say where a quiet watch may go on; compression would hide where an event ends.
        asked.query = with(
            &asked.query,
            &["allowWatchBookmarks"],
            &[("allowWatchBookmarks", "true")],
        );
        asked.headers.remove(header::ACCEPT_ENCODING);
        Self {
            asked,
            resume,
            until,
        }
    }

    /// What another server is to be asked; `None` when nobody can go on. A stream that was cut may lack
    /// the rest of a transaction, so it gets another second even after its timeout.
    fn again(&mut self, is_cut: bool) -> Option<Repeated> {
        let revision = self.resume.again()?.to_string();
        let mut more = vec![("resourceVersion", revision.as_str())];
        let left = self
            .until
            .map(|until| until.saturating_duration_since(Instant::now()));
        let left = left.map(|left| left.as_secs().max(u64::from(is_cut)));
        if left == Some(0) {
            return None;
        }
        let left = left.map(|left| left.to_string());
        if let Some(left) = &left {
            more.push(("timeoutSeconds", left));
        }
        let without = [
            "resourceVersion",
            "resourceVersionMatch",
            "sendInitialEvents",
            "timeoutSeconds",
        ];
        let mut asked = self.asked.clone();
        asked.query = with(&asked.query, &without, &more);
        Some(asked)
    }
}

/// The lines of a watch's body.
struct Lines {
    body: Incoming,
    begun: BytesMut,
    /// Up to here there is no line's end.
    searched: usize,
    /// Whether the body was given up before its server had ended it.
    is_cut: bool,
}

impl Lines {
    fn new(body: Incoming) -> Self {
        Self {
            body,
            begun: BytesMut::new(),
            searched: 0,
            is_cut: false,
        }
    }

    /// The next whole line, with its line end. `None` when the body ends or breaks; a partial line
    /// is dropped.
    async fn next(&mut self) -> Option<Bytes> {
        loop {
            let end = self.begun[self.searched..]
                .iter()
                .position(|byte| *byte == b'\n');
            if let Some(end) = end {
                let line = self.begun.split_to(self.searched + end + 1);
                self.searched = 0;
                return Some(line.freeze());
            }
            self.searched = self.begun.len();
            if self.begun.len() > EVENT_BYTES {
                tracing::warn!("an event of a watch is too large");
                return None;
            }
            let frame = self.body.frame().await?;
            self.is_cut = frame.is_err();
            if let Ok(data) = frame.ok()?.into_data() {
                self.begun.extend_from_slice(&data);
            }
        }
    }
}

impl Forwarder {
    /// Passes a watch on, and goes on with it at another server when this one goes.
    pub(crate) async fn watch(self: Arc<Self>, asked: Repeated) -> Response<Outgoing> {
        let mut watching = Watching::new(asked);
        let (server, answer) = match self.begun(&watching.asked, &mut Tries::new()).await {
            Ok(begun) => begun,
            Err(answer) => return answer,
        };
        if !is_events(&answer) {
            return answer.map(body::passed);
        }
        let (parts, incoming) = answer.into_parts();
        let mut left = server.left();
        let mut lines = Lines::new(incoming);
        let stopping = self.stopping.clone();
        let told = async_stream::stream! {
            'servers: loop {
                let broken = loop {
                    let line = tokio::select! {
                        biased;
                        line = lines.next() => line,
                        () = left.cancelled() => {
                            lines.is_cut = true;
                            None
                        }
                        () = stopping.cancelled() => return,
                    };
                    let Some(line) = line else { break Broken::Left };
                    match watching.resume.line(&line) {
                        Verdict::Pass => yield Ok::<Bytes, BoxError>(line),
                        Verdict::Drop => {}
                        Verdict::End => {
                            yield Ok(line);
                            break Broken::Over;
                        }
                    }
                };
                if matches!(broken, Broken::Over) {
                    return;
                }
                let Some(asked) = watching.again(lines.is_cut) else { break };
                match self.go_on(&asked, &stopping).await {
                    Ok((next, body)) => {
                        left = next;
                        lines = Lines::new(body);
                        continue 'servers;
                    }
                    Err(Some(line)) => {
                        yield Ok(line);
                        return;
                    }
                    Err(None) => break,
                }
            }
            // After a clean end, a client would take a part of the initial objects, or of a transaction, for all.
            if lines.is_cut {
                yield Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
            }
        };
        Response::from_parts(parts, body::streamed(told))
    }

    /// Begins a watch anew; the error is the last line for the client, if there is one.
    async fn go_on(
        &self,
        asked: &Repeated,
        stopping: &CancellationToken,
    ) -> Result<(CancellationToken, Incoming), Option<Bytes>> {
        let mut tries = Tries::new();
        let begun = tokio::select! {
            () = stopping.cancelled() => return Err(None),
            begun = self.begun(asked, &mut tries) => begun,
        };
        // A client that is told nothing begins anew by itself.
        let (server, answer) = begun.map_err(|_| None)?;
        if is_events(&answer) {
            tracing::debug!(server = server.authority, "a watch goes on");
            return Ok((server.left(), answer.into_body()));
        }
        let refusal = answer.into_body().collect().await.map_err(|_| None)?;
        let mut line = BytesMut::from(&br#"{"type":"ERROR","object":"#[..]);
        line.extend_from_slice(refusal.to_bytes().trim_ascii());
        line.extend_from_slice(b"}\n");
        Err(Some(line.freeze()))
    }
}

/// Whether an answer is events, one a line.
fn is_events(answer: &Response<Incoming>) -> bool {
    let media = answer.headers().get(header::CONTENT_TYPE);
    let json = media.is_some_and(|media| media.as_bytes().starts_with(b"application/json"));
    answer.status() == StatusCode::OK && json
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn after_its_timeout_a_watch_goes_on_only_if_it_was_cut() {
        let mut watching = Watching::new(Repeated {
            method: http::Method::GET,
            path: "/api/v1/pods".into(),
            query: "watch=1&resourceVersion=7&timeoutSeconds=5".into(),
            headers: http::HeaderMap::new(),
            body: Bytes::new(),
        });
        watching.until = Some(Instant::now());
        assert!(watching.again(false).is_none());
        assert_eq!(
            watching.again(true).map(|asked| asked.query).as_deref(),
            Some("watch=1&allowWatchBookmarks=true&resourceVersion=7&timeoutSeconds=1")
        );
    }
}
