//! The Middlewares that keep clients out.

use super::{Chain, MiddlewareError};
use crate::Filter;
use crate::ingress::annotations::ranges;
use crate::ingress::authentication::{header_name, realm, users, without_credentials};
use crate::ingress::url;
use crate::steps::{BasicAuth, Limit, Password, Step};
use pontoon_types::internal::duration::{GO_UNITS, parse_go};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;
use std::time::Duration;

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct AllowListSpec {
    source_range: Vec<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct BasicSpec {
    secret: String,
    realm: Option<String>,
    remove_header: bool,
    header_field: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct ForwardSpec {
    address: String,
    auth_response_headers: Vec<String>,
    add_auth_cookies_to_response: Vec<String>,
    tls: TlsSpec,
    /// The node's trusted proxies decide that.
    #[serde(rename = "trustForwardHeader")]
    _trusts: IgnoredAny,
    /// The gateway has a limit of its own.
    #[serde(rename = "maxResponseBodySize")]
    _limit: IgnoredAny,
    /// It is always preserved.
    #[serde(rename = "preserveLocationHeader")]
    _preserves: IgnoredAny,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
struct TlsSpec {
    insecure_skip_verify: bool,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct RateSpec {
    average: u32,
    burst: u32,
    period: Value,
}

pub(super) fn allow_list(spec: &AllowListSpec) -> Result<Step, MiddlewareError> {
    let ranges = ranges(&spec.source_range.join(",")).ok_or(MiddlewareError::SourceRange)?;
    Ok(Step::Filter(Filter::AllowSources(ranges)))
}

pub(super) fn basic_auth(
    chain: &mut Chain<'_, '_>,
    spec: BasicSpec,
    namespace: &str,
) -> Result<Vec<Step>, MiddlewareError> {
    let secret = chain.compiler.own_secret(namespace, &spec.secret)?;
    let users = match (
        secret.text("username").zip(secret.text("password")),
        &Vec::from_iter(secret.data.keys())[..],
    ) {
        (Some((user, password)), _) => [(user, Password::Plain(password))].into(),
        (None, [only]) => users(
            chain.compiler,
            chain.by,
            &spec.secret,
            &secret.text(only).unwrap_or_default(),
        )?,
        _ => {
            return Err(MiddlewareError::SecretKeys {
                secret: spec.secret,
            });
        }
    };
    let user_header = spec
        .header_field
        .map(|it| header_name(&it).ok_or(MiddlewareError::HeaderField));
    let step = Step::BasicAuth(BasicAuth {
        realm: realm(spec.realm.as_deref().unwrap_or("traefik")).ok_or(MiddlewareError::Realm)?,
        users,
        user_header: user_header.transpose()?,
        exempt: Vec::new(),
    });
    Ok([step]
        .into_iter()
        .chain(spec.remove_header.then(without_credentials))
        .collect())
}

/// The address is judged for the namespace of the Ingress, whose pods get what the server tells.
pub(super) fn forward_auth(
    chain: &mut Chain<'_, '_>,
    spec: ForwardSpec,
) -> Result<Step, MiddlewareError> {
    let mut auth = url::parse(&spec.address).ok_or(MiddlewareError::Address)?;
    auth.server = (chain.compiler).authentication_server(chain.by, &auth, chain.own_hosts)?;
    if auth.server.is_some() && auth.tls == Some(true) && !spec.tls.insecure_skip_verify {
        return Err(MiddlewareError::UncheckedCertificate);
    }
    let names: Option<_> = spec
        .auth_response_headers
        .iter()
        .map(|it| header_name(it))
        .collect();
    auth.response_headers = names.ok_or(MiddlewareError::ResponseHeaders)?;
    auth.cookies = Some(spec.add_auth_cookies_to_response);
    (auth.relays, auth.always_sets_cookies) = (true, true);
    Ok(Step::ForwardAuth(Box::new(auth)))
}

/// An average of 0 is no limit.
pub(super) fn rate_limit(spec: &RateSpec) -> Result<Vec<Step>, MiddlewareError> {
    let period = micros(&spec.period).ok_or(MiddlewareError::Period)?;
    let limit = period
        .checked_div(spec.average.into())
        .map(|interval| Limit {
            at_once: spec.burst.max(1),
            interval_micros: Some(interval),
            status: 429,
            exempt: Vec::new(),
        });
    Ok(Vec::from_iter(limit.map(Step::Limit)))
}

/// A duration of Go. A number without a unit is seconds, and the default is one.
fn micros(period: &Value) -> Option<u64> {
    let text = match period {
        Value::Null => "1".to_owned(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    };
    let seconds = text.parse().ok().map(Duration::from_secs);
    let period = seconds.or_else(|| parse_go(text.trim_start_matches('+'), GO_UNITS));
    period?.as_micros().try_into().ok()
}
