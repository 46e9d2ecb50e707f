//! The request to an authentication server.

use super::ForwardAuth;
use crate::exchange::Exchange;
use crate::filter::Filter;
use crate::forward::Forward;
use crate::limits::{AUTH_BODY_BYTES, AUTH_TIMEOUT};
use crate::pod_tls::PodTls;
use crate::refusal::Refusal;
use crate::rule::Rule;
use crate::service::Service;
use crate::upload::Upload;
use crate::{headers, path, template};
use bytes::Bytes;
use http::header::{CONTENT_LENGTH, HOST};
use http::{HeaderName, HeaderValue, Request, Response, request::Parts};
use pontoon_routes::{Options, Protocol};
use std::sync::Arc;
use tokio::time::Instant;

/// The server's URL without its target.
struct Origin {
    tls: bool,
    host: String,
    port: u16,
}

impl ForwardAuth {
    pub(super) async fn ask(
        &self,
        rule: &Rule,
        head: &Parts,
        exchange: &mut Exchange,
    ) -> Result<Response<Bytes>, Refusal> {
        let origin = self.origin(exchange)?;
        let mut question = self.question(&origin, rule, head, exchange)?;
        let (route, named);
        let (service, protocol, tls): (&Service, _, _) = match &self.service {
            Some(service) if !service.is_gateway() => {
                named = PodTls::naming(&origin.host);
                let protocol = if origin.tls {
                    Protocol::Https
                } else {
                    Protocol::Http1
                };
                (service, protocol, named.as_ref().filter(|_| origin.tls))
            }
            _ => {
                route = own_route(&origin, rule, &mut question, exchange)?;
                let backend = route.backends.choose().ok_or(Refusal::NO_BACKEND)?;
                for filter in route.filters.iter().chain(&backend.filters) {
                    pass(filter, &route, rule, &mut question, exchange)?;
                }
                let service = backend.service.as_ref().ok_or(Refusal::NO_BACKEND)?;
                (service, backend.protocol, route.pod_tls(service))
            }
        };
        let usual = AUTH_TIMEOUT.as_millis() as u64;
        let own = rule.options.idle_millis.filter(|millis| *millis > 0);
        let options = Options {
            request_millis: Some(own.map_or(usual, |own| own.min(usual))),
            ..Options::default()
        };
        let forward = Forward {
            exchange,
            head: &mut question,
            options: &options,
            service,
            protocol,
            tls,
            upload: Upload::empty(),
            began: Instant::now(),
            named: None,
        };
        let (parts, content) = forward.run().await?.into_parts();
        Ok(Response::from_parts(
            parts,
            content.read(AUTH_BODY_BYTES).await?,
        ))
    }

    fn origin(&self, exchange: &Exchange) -> Result<Origin, Refusal> {
        let (own, _) = headers::host_and_port(&exchange.host).ok_or(Refusal::BAD_HOST)?;
        let tls = self.given.tls.unwrap_or(exchange.secure);
        Ok(Origin {
            tls,
            host: self.given.host.clone().unwrap_or_else(|| own.into_owned()),
            port: self.given.port.unwrap_or(if tls { 443 } else { 80 }),
        })
    }

    /// It has the headers of both ingress-nginx and Traefik. A server may believe either set, so
    /// the client must be able to send neither.
    fn question(
        &self,
        origin: &Origin,
        rule: &Rule,
        head: &Parts,
        exchange: &Exchange,
    ) -> Result<Parts, Refusal> {
        let value = |text: &str| HeaderValue::from_str(text).map_err(|_| Refusal::BAD_ROUTE);
        let (mut question, ()) = Request::new(()).into_parts();
        let method = self.given.method.as_deref().unwrap_or("GET");
        question.method = method.parse().map_err(|_| Refusal::BAD_ROUTE)?;
        let target = template::expand(&self.given.target, rule, head, exchange)?;
        question.uri = target.parse().map_err(|_| Refusal::BAD_PATH)?;
        // A variable must not lead to another path of the server, which may answer 200 to all.
        if path::has_dot_segment(question.uri.path()) || path::climbs(question.uri.path()) {
            return Err(Refusal::BAD_PATH);
        }
        let sent = head.uri.to_string();
        let mut normal = path::normalise(head.uri.path())?.into_owned();
        path::append_query(&mut normal, &head.uri);
        // The server's rules must see the host that the gateway's have seen.
        let (host, port) = headers::host_and_port(&exchange.host).ok_or(Refusal::BAD_HOST)?;
        let authority = with_port(&host, port);
        let url = format!("{}://{authority}{normal}", exchange.scheme());
        let facts = [
            ("x-original-url", url.as_str()),
            ("x-original-uri", &normal),
            ("x-original-method", head.method.as_str()),
            ("x-forwarded-host", &authority),
            ("x-forwarded-uri", &normal),
            ("x-forwarded-method", head.method.as_str()),
            ("x-auth-request-redirect", &sent),
            ("x-scheme", exchange.scheme()),
        ];
        let facts = facts.map(|(name, text)| (HeaderName::from_static(name), text));
        question.headers = head.headers.clone();
        let all = &mut question.headers;
        headers::strip(all);
        all.remove(CONTENT_LENGTH);
        headers::reserve(all, &facts.each_ref().map(|(name, _)| name.clone()));
        for (name, text) in facts {
            all.insert(name, value(text)?);
        }
        for (name, text) in &self.given.headers {
            let name: HeaderName = name.parse().map_err(|_| Refusal::BAD_ROUTE)?;
            headers::reserve(all, std::slice::from_ref(&name));
            match template::expand(text, rule, head, exchange)? {
                text if text.is_empty() => {}
                text => drop(all.insert(name, value(&text)?)),
            }
        }
        all.insert(HOST, value(&with_port(&origin.host, self.given.port))?);
        Ok(question)
    }
}

fn with_port(host: &str, port: Option<u16>) -> String {
    port.map_or_else(|| host.to_owned(), |port| format!("{host}:{port}"))
}

/// The gateway's own rule for the question.
fn own_route(
    origin: &Origin,
    asker: &Rule,
    question: &mut Parts,
    exchange: &Exchange,
) -> Result<Arc<Rule>, Refusal> {
    question.uri = path::replace(
        &question.uri,
        path::normalise(question.uri.path())?.into_owned(),
    )?;
    let table = exchange.client.shared.table.load();
    let site = table.shared_site(origin.port, origin.tls, &origin.host)?;
    let route = site.rule(&origin.host, question)?;
    // The pods of another namespace believe these headers, because the gateway sends them.
    if route.namespace() != asker.namespace() {
        headers::restate(
            &mut question.headers,
            exchange.source,
            origin.tls,
            origin.port,
        );
    }
    Ok(Arc::clone(route))
}

/// Only a pod may consent. And the client's address opens no route to another namespace, which
/// would then read the answer.
fn pass(
    filter: &Filter,
    route: &Rule,
    asker: &Rule,
    question: &mut Parts,
    exchange: &mut Exchange,
) -> Result<(), Refusal> {
    let is_open = !filter.is_guard() || route.namespace() == asker.namespace();
    if is_open && matches!(filter.on_request(route, question, exchange), Ok(None)) {
        return Ok(());
    }
    exchange.cause = Some(format!(
        "its URL leads to {}, which redirects or is restricted",
        route.source
    ));
    Err(Refusal::NO_AUTH)
}
