//! Completes a template with the facts of a request.

use crate::exchange::Exchange;
use crate::limits::BUFFER_BYTES;
use crate::refusal::Refusal;
use crate::rule::Rule;
use crate::{headers, path};
use http::{request::Parts, uri::PathAndQuery};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use pontoon_routes::steps::{Part, Template};

/// All but the unreserved characters of RFC 3986.
const IN_PARAMETER: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');

pub(crate) fn expand(
    template: &Template,
    rule: &Rule,
    head: &Parts,
    exchange: &Exchange,
) -> Result<String, Refusal> {
    let target = head.uri.path_and_query().map_or("/", PathAndQuery::as_str);
    let normal = path::normalise(head.uri.path())?;
    let mut text = String::new();
    for part in template.parts() {
        match part {
            Part::Text(part) => text.push_str(part),
            Part::Scheme => text.push_str(exchange.scheme()),
            Part::Host => {
                let (host, _) = headers::host_and_port(&exchange.host).ok_or(Refusal::BAD_HOST)?;
                text.push_str(&host);
            }
            Part::Authority => {
                text.push_str(exchange.host.to_str().map_err(|_| Refusal::BAD_HOST)?)
            }
            Part::Method => text.extend(utf8_percent_encode(head.method.as_str(), IN_PARAMETER)),
            Part::Source => text.push_str(&exchange.source.to_string()),
            Part::Target => text.push_str(target),
            Part::EscapedTarget => text.extend(utf8_percent_encode(target, IN_PARAMETER)),
            Part::Path => text.push_str(&normal),
            Part::QueryMark => text.extend(head.uri.query().map(|_| '?')),
            Part::Query => text.extend(head.uri.query()),
            Part::Group(number) => {
                text.extend(rule.groups(&normal).get(usize::from(*number)).copied())
            }
            _ => return Err(Refusal::BAD_ROUTE),
        }
        if text.len() > BUFFER_BYTES {
            return Err(Refusal::BAD_PATH);
        }
    }
    Ok(text)
}
