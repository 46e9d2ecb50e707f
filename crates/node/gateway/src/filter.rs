//! Filters: what a rule changes in a request and in its answer.

use crate::answer::Content;
use crate::basic_auth::BasicAuth;
use crate::client_limit::ClientLimit;
use crate::exchange::Exchange;
use crate::forward_auth::ForwardAuth;
use crate::pod_tls::PodTls;
use crate::refusal::Refusal;
use crate::replace::{self, Replace};
use crate::rule::{Rule, Services};
use crate::service::Service;
use crate::settings::{contains, ranges};
use crate::{cors, headers, path, template};
use http::header::{CONTENT_LENGTH, HOST};
use http::{HeaderMap, HeaderName, HeaderValue, Response, StatusCode, request::Parts};
use ipnet::IpNet;
use pontoon_routes::steps::{Step, Template};
use pontoon_routes::{self as routes, Cors, PathChange, Redirect};
use std::sync::Arc;

pub(crate) enum Filter {
    RequestHeaders(Edits),
    ResponseHeaders(Edits),
    Redirect(StatusCode, Redirect),
    RewriteHost(HeaderValue),
    RewritePath(PathChange),
    Allow(Vec<IpNet>),
    Deny(Vec<IpNet>),
    Respond(StatusCode),
    Cors(Cors),
    RedirectTo {
        status: StatusCode,
        location: Template,
        keeps_query: bool,
    },
    BufferBody,
    PodTls(PodTls),
    BackendTls(Arc<Service>, PodTls),
    ReplaceUrl {
        replace: Replace,
        permanent: bool,
    },
    ReplacePath(Replace),
    StripPrefix(Vec<String>),
    Limit(ClientLimit),
    BasicAuth(Box<BasicAuth>),
    ForwardAuth(Box<ForwardAuth>),
    /// It may have been meant to keep somebody out, so nothing passes.
    Invalid,
}

pub(crate) struct Edits {
    set: Vec<(HeaderName, HeaderValue)>,
    add: Vec<(HeaderName, HeaderValue)>,
    remove: Vec<HeaderName>,
}

impl Filter {
    pub(crate) fn new(step: Step, services: &mut Services) -> Result<Self, String> {
        Ok(match step {
            Step::Filter(filter) => Self::of_filter(filter)?,
            Step::Redirect {
                status: code,
                location,
                keeps_query,
            } => Self::RedirectTo {
                status: status(code)?,
                location,
                keeps_query,
            },
            Step::BufferBody => Self::BufferBody,
            Step::PodTls(tls) => Self::PodTls(PodTls::new(&tls)?),
            Step::BackendTls(target, tls) => Self::BackendTls(
                Arc::clone(services.entry(target).or_default()),
                PodTls::new(&tls)?,
            ),
            Step::ReplaceUrl {
                pattern,
                replacement,
                permanent,
            } => Self::ReplaceUrl {
                replace: Replace::new(&pattern, replacement)?,
                permanent,
            },
            Step::ReplacePath {
                pattern,
                replacement,
            } => Self::ReplacePath(Replace::new(&pattern, replacement)?),
            Step::StripPrefix(prefixes) => Self::StripPrefix(prefixes),
            Step::Limit(limit) => Self::Limit(ClientLimit::new(&limit)?),
            Step::BasicAuth(auth) => Self::BasicAuth(BasicAuth::new(auth)?.into()),
            Step::ForwardAuth(auth) => {
                let service = auth
                    .server
                    .clone()
                    .map(|it| services.entry(it).or_default().clone());
                Self::ForwardAuth(ForwardAuth::new(*auth, service)?.into())
            }
            _ => return Err("it has a step that is not known".to_owned()),
        })
    }

    fn of_filter(filter: routes::Filter) -> Result<Self, String> {
        Ok(match filter {
            routes::Filter::RequestHeaders(edits) => Self::RequestHeaders(Edits::new(&edits)?),
            routes::Filter::ResponseHeaders(edits) => Self::ResponseHeaders(Edits::new(&edits)?),
            routes::Filter::Redirect(to) => Self::Redirect(status(to.status)?, to),
            routes::Filter::RewriteHost(host) => Self::RewriteHost(value("Host", &host)?),
            routes::Filter::RewritePath(change) => Self::RewritePath(change),
            routes::Filter::AllowSources(texts) => Self::Allow(ranges(&texts)?),
            routes::Filter::DenySources(texts) => Self::Deny(ranges(&texts)?),
            routes::Filter::Respond(code) => Self::Respond(status(code)?),
            routes::Filter::Cors(cors) => Self::Cors(cors),
        })
    }

    /// Whether it is there to keep clients out.
    pub(crate) fn is_guard(&self) -> bool {
        match self {
            Self::Respond(status) => matches!(status.as_u16(), 403 | 500),
            Self::BasicAuth(_) | Self::ForwardAuth(_) => true,
            _ => matches!(self, Self::Allow(_) | Self::Deny(_) | Self::Invalid),
        }
    }

    /// Changes a request, or answers it. An authentication must be awaited instead, and refuses here.
    /// Limits are not counted here.
    pub(crate) fn on_request(
        &self,
        rule: &Rule,
        head: &mut Parts,
        exchange: &Exchange,
    ) -> Result<Option<Response<Content>>, Refusal> {
        match self {
            Self::RequestHeaders(edits) => edits.apply(&mut head.headers),
            Self::RewriteHost(host) => drop(head.headers.insert(HOST, host.clone())),
            Self::RewritePath(change) => {
                head.uri = path::replace(&head.uri, rule.rewrite(change, head.uri.path())?)?;
            }
            Self::ReplaceUrl { replace, permanent } => {
                return replace.redirect(*permanent, head, exchange);
            }
            Self::ReplacePath(replace) => replace.change_path(head)?,
            Self::StripPrefix(prefixes) => replace::strip_prefix(prefixes, head)?,
            Self::Allow(ranges) if !contains(ranges, exchange.source) => {
                return Err(Refusal::SOURCE);
            }
            Self::Deny(ranges) if contains(ranges, exchange.source) => return Err(Refusal::SOURCE),
            Self::Redirect(_, to)
                if is_done_by_proxy(to, exchange) && !rule.backends.is_empty() => {}
            Self::Redirect(status, to) => {
                return Content::redirect(*status, &location(to, rule, head, exchange)?).map(Some);
            }
            Self::RedirectTo {
                status,
                location,
                keeps_query,
            } => {
                let mut location = template::expand(location, rule, head, exchange)?;
                if *keeps_query {
                    path::append_query(&mut location, &head.uri);
                }
                return Content::redirect(*status, &location).map(Some);
            }
            Self::Respond(status) => return Ok(Some(Content::empty(*status))),
            Self::Cors(_) if cors::is_preflight(head) => {
                return Ok(Some(Content::empty(StatusCode::NO_CONTENT)));
            }
            Self::Invalid | Self::BasicAuth(_) | Self::ForwardAuth(_) => {
                return Err(Refusal::BAD_ROUTE);
            }
            Self::Allow(_)
            | Self::Deny(_)
            | Self::Cors(_)
            | Self::ResponseHeaders(_)
            | Self::Limit(_)
            | Self::BufferBody
            | Self::PodTls(_)
            | Self::BackendTls(..) => {}
        }
        Ok(None)
    }

    pub(crate) fn on_answer(&self, head: &Parts, answer: &mut HeaderMap) {
        match self {
            Self::ResponseHeaders(edits) => edits.apply(answer),
            Self::Cors(allowed) => cors::allow(allowed, head, answer),
            _ => {}
        }
    }
}

/// A redirect to HTTPS would never end behind a proxy that takes TLS off.
fn is_done_by_proxy(to: &Redirect, exchange: &Exchange) -> bool {
    exchange.secure
        && exchange.client.server_name.is_none()
        && to.scheme.as_deref() == Some("https")
        && matches!((&to.url, &to.host, &to.path), (None, None, None))
}

fn location(
    to: &Redirect,
    rule: &Rule,
    head: &Parts,
    exchange: &Exchange,
) -> Result<String, Refusal> {
    if let Some(url) = &to.url {
        return Ok(url.clone());
    }
    let (host, dialled) = headers::host_and_port(&exchange.host).ok_or(Refusal::BAD_HOST)?;
    let host = to.host.as_deref().unwrap_or(&host);
    let direct = exchange.secure == exchange.client.server_name.is_some();
    // A client that names the port to which 80 was moved has nothing in front that maps 443 either.
    let moved = |port: u16| {
        exchange
            .client
            .shared
            .moved_ports
            .get(&port)
            .map(|it| it.port())
    };
    let moved_https =
        moved(443).filter(|_| to.host.is_none() && dialled.is_some() && dialled == moved(80));
    let dialled = dialled.or(direct.then_some(exchange.client.door.port));
    let (scheme, port) = match &to.scheme {
        Some(scheme) if scheme == "https" && matches!(to.port, None | Some(443)) => {
            ("https", moved_https)
        }
        Some(scheme) => (scheme.as_str(), to.port),
        None if exchange.secure => ("https", to.port.or(dialled)),
        None => ("http", to.port.or(dialled)),
    };
    let target = match &to.path {
        Some(change) => path::replace(&head.uri, rule.rewrite(change, head.uri.path())?)?,
        None => head.uri.clone(),
    };
    Ok(match (scheme, port) {
        (_, None) | ("http", Some(80)) | ("https", Some(443)) => {
            format!("{scheme}://{host}{target}")
        }
        (_, Some(port)) => format!("{scheme}://{host}:{port}{target}"),
    })
}

impl Edits {
    fn new(edits: &routes::Headers) -> Result<Self, String> {
        let pairs = |pairs: &[(String, String)]| {
            let mut checked = Vec::new();
            for (key, text) in pairs {
                let name = name(key)?;
                // Only the gateway says where a message ends.
                if name != CONTENT_LENGTH && !headers::is_hop_by_hop(&name) {
                    checked.push((name, value(key, text)?));
                }
            }
            Ok::<_, String>(checked)
        };
        Ok(Self {
            set: pairs(&edits.set)?,
            add: pairs(&edits.add)?,
            remove: edits
                .remove
                .iter()
                .map(|key| name(key))
                .collect::<Result<_, _>>()?,
        })
    }

    fn apply(&self, headers: &mut HeaderMap) {
        for (name, value) in &self.set {
            headers.insert(name, value.clone());
        }
        for (name, value) in &self.add {
            headers.append(name, value.clone());
        }
        for name in &self.remove {
            headers.remove(name);
        }
    }
}

pub(crate) fn status(code: u16) -> Result<StatusCode, String> {
    let status = StatusCode::from_u16(code).ok();
    let status = status.filter(|status| !status.is_informational());
    status.ok_or_else(|| format!("{code} is not the status of an answer"))
}

pub(crate) fn name(text: &str) -> Result<HeaderName, String> {
    text.parse()
        .map_err(|_| format!("{text:?} is not the name of a header"))
}

pub(crate) fn value(name: &str, text: &str) -> Result<HeaderValue, String> {
    text.parse()
        .map_err(|_| format!("the value of the header {name} has a control character"))
}
