//! The annotations `auth-*` of ingress-nginx. One that is wrong or incomplete closes the Ingress.

use super::annotations::{Annotations, list, made_of};
use super::{IngressError, redirects, url};
use crate::compile::Compiler;
use crate::hop_by_hop::is_hop_by_hop;
use crate::limits::{BCRYPT_COST, SECRET_BYTES};
use crate::object::Name;
use crate::secrets::SecretError;
use crate::steps::{BasicAuth, ForwardAuth, Password, Step, Template};
use crate::tenancy::OwnHosts;
use crate::{Filter, Headers};
use http::header::{CONTENT_LENGTH, HOST};
use http::{HeaderName, Method};
use std::collections::BTreeMap;

/// What the annotations ask for, before Secrets and services are looked up.
#[derive(Default)]
pub(super) struct Authentication {
    basic: Option<Basic>,
    forward: Option<ForwardAuth>,
    /// The ranges that `satisfy: any` lets in without authentication.
    exempt: Vec<String>,
}

struct Basic {
    secret: String,
    /// Each key of the Secret is a user.
    is_map: bool,
    realm: String,
}

impl Authentication {
    /// With `satisfy: any`, it takes the allowed ranges out of `guards`.
    pub(super) fn read(given: &mut Annotations<'_>, guards: &mut Vec<Filter>) -> Self {
        let mut read = Self {
            basic: basic(given),
            forward: forward(given),
            exempt: Vec::new(),
        };
        let is_one = read.basic.is_some() != read.forward.is_some();
        let is_any = given.take(
            "satisfy",
            "all, or any with one kind of authentication",
            |text| (text == "all" || (text == "any" && is_one)).then_some(text == "any"),
        );
        let allowed = guards
            .iter()
            .filter(|it| matches!(it, Filter::AllowSources(_)));
        if is_any == Some(true)
            && allowed.count() == 1
            && let Some(Filter::AllowSources(ranges)) = guards.last()
        {
            read.exempt = ranges.clone();
            guards.pop();
        }
        read
    }

    pub(super) fn is_asked(&self) -> bool {
        self.basic.is_some() || self.forward.is_some()
    }

    pub(super) fn resolve(
        &self,
        compiler: &mut Compiler<'_>,
        by: &Name,
        own_hosts: &OwnHosts,
    ) -> Result<Vec<Step>, IngressError> {
        let mut steps = Vec::new();
        if let Some(basic) = &self.basic {
            let lines = basic.lines(compiler, &by.namespace)?;
            steps.push(Step::BasicAuth(BasicAuth {
                realm: basic.realm.clone(),
                users: users(compiler, by, &basic.secret, &lines)?,
                user_header: None,
                exempt: self.exempt.clone(),
            }));
        }
        if let Some(forward) = &self.forward {
            steps.push(Step::ForwardAuth(Box::new(ForwardAuth {
                server: compiler.authentication_server(by, forward, own_hosts)?,
                exempt: self.exempt.clone(),
                ..forward.clone()
            })));
        }
        let mut answered = self.forward.iter().flat_map(|it| &it.response_headers);
        if self.basic.is_some() && !answered.any(|name| name == "authorization") {
            steps.push(without_credentials());
        }
        Ok(steps)
    }
}

impl Basic {
    fn lines(&self, compiler: &mut Compiler<'_>, namespace: &str) -> Result<String, IngressError> {
        let secret = compiler.own_secret(namespace, &self.secret)?;
        if self.is_map {
            let line = |user: &String| Some(format!("{user}:{}\n", secret.text(user)?.trim()));
            return Ok(secret.data.keys().filter_map(line).collect());
        }
        (secret.text("auth")).ok_or_else(|| IngressError::NoAuthKey {
            secret: self.secret.clone(),
        })
    }
}

/// Keeps the password from the pod.
pub(super) fn without_credentials() -> Step {
    Step::Filter(Filter::RequestHeaders(Headers {
        remove: vec!["authorization".to_owned()],
        ..Headers::default()
    }))
}

/// The users in a file of `htpasswd`. A problem names the line, because its text may be a password.
pub(super) fn users(
    compiler: &mut Compiler<'_>,
    by: &Name,
    secret: &str,
    lines: &str,
) -> Result<BTreeMap<String, Password>, SecretError> {
    if lines.len() > SECRET_BYTES {
        return Err(SecretError::TooLarge {
            secret: secret.to_owned(),
        });
    }
    let mut users = BTreeMap::new();
    let lines = (1..).zip(lines.lines().map(str::trim));
    for (number, line) in lines.filter(|(_, it)| !it.is_empty() && !it.starts_with('#')) {
        let mut fields = line.split(':');
        match fields.next().zip(fields.next().and_then(Password::parse)) {
            Some((user, password)) => drop(users.entry(user.to_owned()).or_insert(password)),
            None => compiler.complain(
                by,
                format!(
                    "user {number} of Secret {secret} cannot log in: use `htpasswd -B` with a cost of at most {BCRYPT_COST}"
                ),
            ),
        }
    }
    Ok(users)
}

/// The name in lower case, if a route may set this header.
pub(super) fn header_name(text: &str) -> Option<String> {
    let name: HeaderName = text.parse().ok()?;
    (name != HOST && name != CONTENT_LENGTH && !is_hop_by_hop(&name)).then(|| name.to_string())
}

pub(super) fn realm(text: &str) -> Option<String> {
    (!text.contains(char::is_control)).then(|| text.to_owned())
}

/// Without its type, the other annotations stay, and close the Ingress.
fn basic(given: &mut Annotations<'_>) -> Option<Basic> {
    let has_secret = given.has("auth-secret");
    given.take("auth-type", "basic, with an auth-secret", |text| {
        (text == "basic" && has_secret).then_some(())
    })?;
    let is_map = given.take("auth-secret-type", "auth-file or auth-map", |text| {
        matches!(text, "auth-file" | "auth-map").then_some(text == "auth-map")
    });
    Some(Basic {
        secret: given.text("auth-secret")?,
        is_map: is_map == Some(true),
        realm: given
            .take("auth-realm", "one line", realm)
            .unwrap_or_default(),
    })
}

fn forward(given: &mut Annotations<'_>) -> Option<ForwardAuth> {
    let expected = "an HTTP URL with known variables, whose host is a name or $host";
    let mut auth = given.take("auth-url", expected, url::parse)?;
    auth.method = given.take("auth-method", "a method", |text| {
        let method = text.to_ascii_uppercase();
        (method
            .parse::<Method>()
            .is_ok_and(|it| it != Method::CONNECT))
        .then_some(method)
    });
    let answered = given.take("auth-response-headers", "names of headers", |text| {
        list(text).map(header_name).collect()
    });
    auth.response_headers = answered.unwrap_or_default();
    let parameter = given.token("auth-signin-redirect-param");
    auth.sign_in = given.take("auth-signin", "a URL with known variables", |text| {
        sign_in(text, parameter.as_deref().unwrap_or("rd"))
    });
    let expected = "only lines `proxy_set_header NAME VALUE;` with known variables";
    auth.headers = given
        .take("auth-snippet", expected, snippet)
        .unwrap_or_default();
    let after = given.take(
        "auth-request-redirect",
        "a URL with known variables",
        Template::parse,
    );
    auth.headers
        .extend(after.map(|it| ("x-auth-request-redirect".to_owned(), it)));
    auth.always_sets_cookies = given.is_on("auth-always-set-cookie");
    // Connections always stay open, and the server is asked about every request.
    for name in [
        "keepalive",
        "keepalive-requests",
        "keepalive-timeout",
        "cache-key",
        "cache-duration",
    ] {
        given.text(&format!("auth-{name}"));
    }
    Some(auth)
}

/// ingress-nginx adds the URL of the request, unless the parameter is there.
fn sign_in(text: &str, parameter: &str) -> Option<Template> {
    let query = text.split_once('?').map(|(_, query)| query);
    let mut pairs = query.iter().flat_map(|it| it.split('&'));
    if !redirects::is_url(text) && !text.starts_with('/') {
        return None;
    }
    if pairs.any(|it| {
        it.split_once('=')
            .is_some_and(|(key, value)| key == parameter && !value.is_empty())
    }) {
        return Template::parse(text);
    }
    let mark = if query.is_some() { '&' } else { '?' };
    Template::parse(&format!(
        "{text}{mark}{parameter}=$scheme://$http_host$escaped_request_uri"
    ))
}

/// The manuals of Authelia and authentik have such lines.
fn snippet(text: &str) -> Option<Vec<(String, Template)>> {
    let statements = text.strip_suffix(';')?.split(';');
    let header = |statement: &str| {
        let ["proxy_set_header", name, value] =
            statement.split_whitespace().collect::<Vec<_>>()[..]
        else {
            return None;
        };
        let name = header_name(&made_of(name, "-_")?)?;
        Some((name, Template::parse(value.trim_matches(['"', '\'']))?))
    };
    statements.map(header).collect()
}
