//! The way of one request: checks, the rule, its filters, a backend.

use crate::answer::{Answer, Content};
use crate::client::Client;
use crate::exchange::Exchange;
use crate::filter::Filter;
use crate::forward::Forward;
use crate::refusal::Refusal;
use crate::rule::{Backend, Rule};
use crate::upload::Upload;
use crate::{forward_auth, headers, path, traffic};
use http::header::{CONNECTION, HOST};
use http::{HeaderValue, Method, Request, Response, StatusCode, Version, request::Parts};
use hyper::body::Incoming;
use pontoon_routes::Protocol;
use std::convert::Infallible;
use std::sync::Arc;
use tokio::time::Instant;

enum Found {
    Rule(Arc<Rule>),
    /// The answer to an ACME challenge.
    Proof(String),
}

pub(crate) async fn serve(
    client: Arc<Client>,
    request: Request<Incoming>,
) -> Result<Response<Answer>, Infallible> {
    let (mut head, body) = request.into_parts();
    let mut exchange = Exchange::begin(client, &head);
    let mut answer = match find(&mut head, &mut exchange) {
        Err(refusal) => exchange.refuse(refusal),
        Ok(Found::Proof(proof)) => Content::text(StatusCode::OK, proof),
        Ok(Found::Rule(rule)) => {
            exchange.rule = Some(Arc::clone(&rule));
            let mut backend = None;
            let answer = follow(&rule, &mut backend, &mut head, body, &mut exchange).await;
            let mut answer = answer.unwrap_or_else(|refusal| exchange.refuse(refusal));
            forward_auth::set_cookies(&mut head, &mut answer);
            let own = backend.into_iter().flat_map(|backend| &backend.filters);
            for filter in rule.filters.iter().chain(own) {
                filter.on_answer(&head, answer.headers_mut());
            }
            answer
        }
    };
    exchange.status = answer.status().as_u16();
    let status = traffic::effective_status(head.version, &answer);
    let has_body = head.method != Method::HEAD && !matches!(status, 101 | 204 | 304);
    if status < 400 && has_body && matches!(answer.body(), Content::Pod(_)) {
        exchange.observation.end_wait();
    } else {
        exchange.count_traffic(status);
    }
    exchange.wait_for_pod(false);
    // Only an answer can close a connection of HTTP/1 without a race against the next request.
    if exchange.client.door.is_closed() && head.version < Version::HTTP_2 {
        answer
            .headers_mut()
            .entry(CONNECTION)
            .or_insert(HeaderValue::from_static("close"));
    }
    if let (&Method::HEAD, Content::Own(text)) = (&head.method, answer.body_mut()) {
        text.clear();
    }
    Ok(answer.map(|content| Answer::new(content, exchange)))
}

/// Checks and normalises a request, and looks it up.
fn find(head: &mut Parts, exchange: &mut Exchange) -> Result<Found, Refusal> {
    if !exchange.admitted {
        return Err(Refusal::FULL);
    }
    if head.method == Method::CONNECT {
        return Err(Refusal::CONNECT);
    }
    exchange.host = headers::authority(head).ok_or(Refusal::BAD_HOST)?;
    let path = path::normalise(head.uri.path())?;
    let sent = (path != head.uri.path()).then(|| head.uri.path().to_owned());
    if sent.is_some() || head.uri.authority().is_some() {
        head.uri = path::replace(&head.uri, path.into_owned())?;
    }
    headers::clean(head)?;
    head.headers.insert(HOST, exchange.host.clone());
    headers::forwarded(&mut head.headers, exchange)?;
    let (host, _) = headers::host_and_port(&exchange.host).ok_or(Refusal::BAD_HOST)?;
    let table = exchange.client.shared.table.load();
    if let Some(proof) = table.proof(&host, head.uri.path()) {
        return Ok(Found::Proof(proof.to_owned()));
    }
    let found = match table.site(&exchange.client, &host) {
        Ok((site, greeted)) => site.rule(&host, head).map(|rule| (site, greeted, rule)),
        Err(refusal) => Err(refusal),
    };
    if found.as_ref().is_err_and(|it| *it == Refusal::NO_ROUTE) {
        let former = exchange.client.shared.former_rules.load();
        if let Some(rule) = former.find(&table, &exchange.client, &host, head) {
            exchange.observation.since = None;
            exchange
                .observation
                .count(rule, None, StatusCode::NOT_FOUND.as_u16(), None);
        }
    }
    let (site, greeted_another, rule) = found?;
    // Gateway API asks for this. nginx and Traefik go by the host alone.
    if greeted_another && !rule.is_of_ingress() {
        return Err(Refusal::MISDIRECTED);
    }
    if let Some(sent) = sent.filter(|sent| site.allows_spelling(&host, head, sent, rule)) {
        head.uri = path::replace(&head.uri, sent)?;
    }
    Ok(Found::Rule(Arc::clone(rule)))
}

async fn follow<'a>(
    rule: &'a Rule,
    chosen: &mut Option<&'a Backend>,
    head: &mut Parts,
    body: Incoming,
    exchange: &mut Exchange,
) -> Result<Response<Content>, Refusal> {
    let sticky = rule.options.sticky.as_ref();
    let cookie = sticky.and_then(|sticky| headers::cookie(&head.headers, &sticky.cookie));
    let (backend, named) = cookie
        .and_then(|cookie| rule.backends.named(cookie))
        .unzip();
    *chosen = backend.or_else(|| rule.backends.choose());
    let own = chosen.iter().flat_map(|backend| &backend.filters);
    let mut began = exchange.began;
    for filter in rule.filters.iter().chain(own) {
        let answer = match filter {
            Filter::BasicAuth(auth) => Box::pin(auth.check(&rule.usage, head, exchange)).await,
            Filter::ForwardAuth(auth) => Box::pin(auth.check(rule, head, exchange)).await,
            Filter::Limit(limit) => limit.admit(&rule.usage, exchange).map(|()| None),
            _ => filter.on_request(rule, head, exchange),
        };
        if let Err(refusal) = &answer {
            exchange.observation.is_limited =
                matches!(filter, Filter::Limit(_)) || *refusal == Refusal::MANY_PASSWORDS;
        }
        if let Some(answer) = answer? {
            return Ok(answer);
        }
        if matches!(filter, Filter::BasicAuth(_) | Filter::ForwardAuth(_)) {
            began = Instant::now();
        }
    }
    let backend = chosen.ok_or(Refusal::NO_BACKEND)?;
    let service = backend.service.as_ref().ok_or(Refusal::NO_BACKEND)?;
    service.count_request();
    exchange.observation.backend = Some(backend.position);
    let mut upload = Upload::new(body, rule.options.body_bytes)?;
    // HTTP/2 needs no length, and its streams may flow both ways.
    let needs_length = matches!(backend.protocol, Protocol::Http1 | Protocol::Https);
    if upload.length.is_none() && needs_length && rule.buffers_body() {
        exchange.observation.since = None;
        Box::pin(upload.gather(&exchange.client.shared.gathering)).await?;
        began = Instant::now();
    }
    exchange.observation.since = Some(began);
    exchange.observation.upload = upload.clone();
    let forward = Forward {
        began,
        tls: rule.pod_tls(service),
        exchange,
        head,
        options: &rule.options,
        service,
        protocol: backend.protocol,
        upload,
        named,
    };
    forward.run().await
}
