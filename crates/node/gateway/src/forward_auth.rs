//! Forwarded authentication: another server is sent the head of a request, and decides.
//!
//! Only a whole answer 2xx that comes in time lets the request pass.

mod question;

use crate::answer::Content;
use crate::exchange::Exchange;
use crate::refusal::Refusal;
use crate::rule::Rule;
use crate::service::Service;
use crate::settings::{contains, ranges};
use crate::{filter, headers, template};
use bytes::Bytes;
use http::header::{CONTENT_LENGTH, SET_COOKIE, WWW_AUTHENTICATE};
use http::{HeaderMap, HeaderName, HeaderValue, Response, StatusCode, request::Parts};
use ipnet::IpNet;
use pontoon_routes::steps;
use std::sync::Arc;

pub(crate) struct ForwardAuth {
    given: steps::ForwardAuth,
    /// The endpoints of its server.
    service: Option<Arc<Service>>,
    response_headers: Vec<HeaderName>,
    exempt: Vec<IpNet>,
}

/// The cookies of authentication servers, each with whether errors get it too. A request has them
/// among its extensions until its answer is there.
#[derive(Clone, Default)]
struct Cookies(Vec<(HeaderValue, bool)>);

impl ForwardAuth {
    pub(crate) fn new(
        given: steps::ForwardAuth,
        service: Option<Arc<Service>>,
    ) -> Result<Self, String> {
        let names = given.response_headers.iter().map(|it| filter::name(it));
        Ok(Self {
            response_headers: names.collect::<Result<_, _>>()?,
            exempt: ranges(&given.exempt)?,
            service,
            given,
        })
    }

    /// `None` lets the request pass.
    pub(crate) async fn check(
        &self,
        rule: &Rule,
        head: &mut Parts,
        exchange: &mut Exchange,
    ) -> Result<Option<Response<Content>>, Refusal> {
        if contains(&self.exempt, exchange.source) {
            headers::reserve(&mut head.headers, &self.response_headers);
            return Ok(None);
        }
        let answer = self.ask(rule, head, exchange).await;
        exchange.pod = None;
        let answer = answer.map_err(|refusal| {
            exchange.cause.get_or_insert_with(|| refusal.to_string());
            Refusal::NO_AUTH
        })?;
        if !answer.status().is_success() {
            return self.deny(answer, rule, head, exchange).map(Some);
        }
        self.keep_cookies(answer.headers(), head);
        headers::reserve(&mut head.headers, &self.response_headers);
        for (name, value) in answer.headers() {
            if self.response_headers.contains(name) {
                head.headers.append(name, value.clone());
            }
        }
        Ok(None)
    }

    fn deny(
        &self,
        mut answer: Response<Bytes>,
        rule: &Rule,
        head: &mut Parts,
        exchange: &mut Exchange,
    ) -> Result<Response<Content>, Refusal> {
        let own = match (answer.status(), &self.given.sign_in) {
            (StatusCode::UNAUTHORIZED, Some(location)) => {
                let location = template::expand(location, rule, head, exchange)?;
                Content::redirect(StatusCode::FOUND, &location)?
            }
            _ if self.given.relays => {
                answer.headers_mut().remove(CONTENT_LENGTH);
                return Ok(answer.map(Content::Own));
            }
            (StatusCode::UNAUTHORIZED, None) => {
                let mut own = exchange.refuse(Refusal::UNAUTHORIZED);
                for challenge in answer.headers().get_all(WWW_AUTHENTICATE) {
                    own.headers_mut()
                        .append(WWW_AUTHENTICATE, challenge.clone());
                }
                own
            }
            (StatusCode::FORBIDDEN, _) => exchange.refuse(Refusal::DENIED),
            (other, _) => {
                exchange.cause = Some(format!("it answers {other}"));
                return Err(Refusal::NO_AUTH);
            }
        };
        self.keep_cookies(answer.headers(), head);
        Ok(own)
    }

    fn keep_cookies(&self, answered: &HeaderMap, head: &mut Parts) {
        for cookie in answered.get_all(SET_COOKIE) {
            let name = cookie.as_bytes().split(|byte| *byte == b'=').next();
            let names = self.given.cookies.as_ref();
            if names.is_none_or(|all| all.iter().any(|it| Some(it.as_bytes()) == name)) {
                let kept = head.extensions.get_or_insert_default::<Cookies>();
                kept.0
                    .push((cookie.clone(), self.given.always_sets_cookies));
            }
        }
    }
}

/// Adds the cookies that authentication servers have set for this request.
pub(crate) fn set_cookies(head: &mut Parts, answer: &mut Response<Content>) {
    let is_error = answer.status().as_u16() >= 400;
    for (cookie, always) in head.extensions.remove::<Cookies>().unwrap_or_default().0 {
        if always || !is_error {
            answer.headers_mut().append(SET_COOKIE, cookie);
        }
    }
}
