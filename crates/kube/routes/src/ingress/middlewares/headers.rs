//! The Middleware `headers`.

use super::MiddlewareError;
use crate::ingress::authentication::header_name;
use crate::steps::Step;
use crate::{Cors, Filter, Headers};
use http::HeaderValue;
use serde::Deserialize;
use serde::de::IgnoredAny;
use std::collections::BTreeMap;

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct Spec {
    custom_request_headers: BTreeMap<String, String>,
    custom_response_headers: BTreeMap<String, String>,
    access_control_allow_credentials: bool,
    access_control_allow_headers: Vec<String>,
    access_control_allow_methods: Vec<String>,
    access_control_allow_origin_list: Vec<String>,
    access_control_expose_headers: Vec<String>,
    access_control_max_age: u64,
    sts_seconds: u64,
    sts_include_subdomains: bool,
    sts_preload: bool,
    frame_deny: bool,
    custom_frame_options_value: String,
    content_type_nosniff: bool,
    browser_xss_filter: bool,
    content_security_policy: String,
    referrer_policy: String,
    permissions_policy: String,
    /// Both headers are always sent.
    #[serde(rename = "addVaryHeader")]
    _varies: IgnoredAny,
    #[serde(rename = "forceSTSHeader")]
    _forces_sts: IgnoredAny,
}

/// `is_own` if it is in the namespace of the Ingress. Other ones may hold tokens for their own pods.
pub(super) fn steps(mut spec: Spec, is_own: bool) -> Result<Vec<Step>, MiddlewareError> {
    let is_harmless = |(name, value): (&String, &String)| {
        value.is_empty() || name.to_ascii_lowercase().starts_with("x-forwarded-")
    };
    if !is_own && !spec.custom_request_headers.iter().all(is_harmless) {
        return Err(MiddlewareError::ForeignHeaders);
    }
    let mut answered = std::mem::take(&mut spec.custom_response_headers);
    answered.extend(
        spec.protections()
            .map(|(name, value)| (name.to_owned(), value)),
    );
    let mut filters = vec![
        Filter::RequestHeaders(edits(spec.custom_request_headers)?),
        Filter::ResponseHeaders(edits(answered)?),
    ];
    if !spec.access_control_allow_origin_list.is_empty() {
        filters.push(Filter::Cors(Cors {
            origins: spec.access_control_allow_origin_list,
            methods: spec.access_control_allow_methods,
            headers: spec.access_control_allow_headers,
            expose: spec.access_control_expose_headers,
            credentials: spec.access_control_allow_credentials,
            max_age_seconds: spec.access_control_max_age,
        }));
    }
    Ok(filters.into_iter().map(Step::Filter).collect())
}

impl Spec {
    fn protections(&self) -> impl Iterator<Item = (&'static str, String)> {
        let when = |is_on: bool, text: &str| {
            if is_on {
                text.to_owned()
            } else {
                String::new()
            }
        };
        let sts = format!(
            "max-age={}{}{}",
            self.sts_seconds,
            when(self.sts_include_subdomains, "; includeSubDomains"),
            when(self.sts_preload, "; preload")
        );
        let frames = match &*self.custom_frame_options_value {
            "" => when(self.frame_deny, "DENY"),
            own => own.to_owned(),
        };
        let all = [
            (
                "strict-transport-security",
                when(self.sts_seconds > 0, &sts),
            ),
            ("x-frame-options", frames),
            (
                "x-content-type-options",
                when(self.content_type_nosniff, "nosniff"),
            ),
            (
                "x-xss-protection",
                when(self.browser_xss_filter, "1; mode=block"),
            ),
            (
                "content-security-policy",
                self.content_security_policy.clone(),
            ),
            ("referrer-policy", self.referrer_policy.clone()),
            ("permissions-policy", self.permissions_policy.clone()),
        ];
        all.into_iter().filter(|(_, value)| !value.is_empty())
    }
}

/// An empty value removes a header.
fn edits(given: BTreeMap<String, String>) -> Result<Headers, MiddlewareError> {
    let mut edits = Headers::default();
    for (written, value) in given {
        let value = value.trim().replace('\n', " ");
        let is_host = written.eq_ignore_ascii_case("host") && !value.is_empty();
        let name = header_name(&written).or_else(|| is_host.then(|| "host".to_owned()));
        match name.filter(|_| HeaderValue::from_str(&value).is_ok()) {
            Some(name) if value.is_empty() => edits.remove.push(name),
            Some(name) => edits.set.push((name, value)),
            // The gateway passes upgrades on by itself.
            None if ["connection", "upgrade"]
                .iter()
                .any(|it| written.eq_ignore_ascii_case(it)) => {}
            None => return Err(MiddlewareError::Header { written }),
        }
    }
    Ok(edits)
}
